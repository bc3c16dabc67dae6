package clock

import (
	"testing"
	"time"
)

func TestSlewFilter_RemovesFastNTPSlewing(t *testing.T) {
	const lease, step = 2 * time.Second, 3 * time.Millisecond
	for name, c := range map[string]struct {
		slew float64
		want time.Duration // corrected time that passes during one lease
		gate time.Duration // the kernel's timeout for a lease
	}{
		"chrony speeds the clock up":  {1.0 / 12, lease, lease},
		"chrony slows the clock down": {-1.0 / 12, lease, lease * 11 / 12},
		"frequency correction":        {0.0005, lease + time.Millisecond, lease},
	} {
		t.Run(name, func(t *testing.T) {
			var f slewFilter
			s := clockSample{slewed: time.Hour, raw: time.Minute}
			read := func() time.Duration { return f.removeSlewFromReading(s.slewed, func() clockSample { return s }) }
			began := read()
			last := began
			for range lease / step {
				s.raw += step
				s.slewed += time.Duration(float64(step) * (1 + c.slew))
				now := read()
				if now < last {
					t.Fatalf("the clock went back by %v", last-now)
				}
				last = now
			}
			if got := last - began + lease%step; (got - c.want).Abs() > time.Millisecond {
				t.Errorf("%v passed, want %v", got, c.want)
			}
			if got := f.toKernelDuration(lease); (got - c.gate).Abs() > time.Millisecond {
				t.Errorf("the kernel's timeout is %v, want %v", got, c.gate)
			}
		})
	}
}

func TestSlewFilter_CountsTimeWhileHostIsSuspended(t *testing.T) {
	var f slewFilter
	s := clockSample{slewed: time.Minute, raw: time.Minute}
	take := func() clockSample { return s }
	began := f.removeSlewFromReading(time.Minute, take)
	if got := f.removeSlewFromReading(time.Minute+time.Hour, take) - began; got != time.Hour {
		t.Errorf("a suspension of an hour counts as %v", got)
	}
}
