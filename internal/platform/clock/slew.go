package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// normalSlew is the largest rate deviation that is left uncorrected: twice the frequency
	// adjustment that adjtimex(2) allows. Only an NTP daemon that corrects a large offset exceeds
	// it.
	normalSlew = 0.001
	// sampleInterval is the shortest interval over which the rate is measured.
	sampleInterval = 10 * time.Millisecond
	// maxSampleSpread is the longest time that the clock readings of one sample may take.
	maxSampleSpread = 5 * time.Microsecond
)

// clockSample holds a reading of CLOCK_MONOTONIC, which NTP slews like CLOCK_BOOTTIME, and one of
// CLOCK_MONOTONIC_RAW, which NTP does not slew. spread is an upper bound for the time between the
// two readings.
type clockSample struct{ slewed, raw, spread time.Duration }

// slewFilter removes fast slewing from readings of CLOCK_BOOTTIME.
type slewFilter struct {
	nextSampleAt atomic.Int64 // clock reading at which the next sample is due
	gained       atomic.Int64 // time gained by fast slewing; negative if time was lost
	rate         atomic.Int64 // slew rate in the last interval, in parts per million
	latest       atomic.Int64 // the highest corrected reading

	mu   sync.Mutex
	last clockSample
}

// correct returns the reading boot without the effect of fast slewing. Its results never decrease.
func (f *slewFilter) correct(boot time.Duration, take func() clockSample) time.Duration {
	if int64(boot) >= f.nextSampleAt.Load() {
		f.measure(boot, take)
	}
	now := int64(boot) - f.gained.Load()
	for {
		latest := f.latest.Load()
		if now <= latest || f.latest.CompareAndSwap(latest, now) {
			return time.Duration(max(now, latest))
		}
	}
}

func (f *slewFilter) measure(boot time.Duration, take func() clockSample) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if int64(boot) < f.nextSampleAt.Load() {
		return
	}
	s := take()
	for try := 0; try < 2 && s.spread > maxSampleSpread; try++ { // the thread was interrupted
		s = take()
	}
	elapsed := s.raw - f.last.raw
	gained := s.slewed - f.last.slewed - elapsed
	rate := 0.0
	if f.last.raw != 0 && gained.Abs() > time.Duration(normalSlew*float64(elapsed))+s.spread+f.last.spread {
		f.gained.Add(int64(gained))
		rate = float64(gained) / float64(max(elapsed, 1))
	}
	f.last = s
	f.rate.Store(int64(rate * 1e6))
	f.nextSampleAt.Store(int64(boot + sampleInterval))
}

// toKernelDuration returns how far the slewed clock advances during d, but at most d.
func (f *slewFilter) toKernelDuration(d time.Duration) time.Duration {
	return d + time.Duration(float64(d)*float64(min(f.rate.Load(), 0))/1e6)
}
