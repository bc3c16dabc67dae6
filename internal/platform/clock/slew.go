package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// normalSlew is the change of rate that is left uncorrected: twice what adjtimex(2)
	// allows for the frequency. Only a daemon that removes a large offset goes beyond it.
	normalSlew = 0.001
	// sampleEvery is the shortest interval over which the rate is measured.
	sampleEvery = 10 * time.Millisecond
	// sampleError is the longest time that the readings of one sample may take.
	sampleError = 5 * time.Microsecond
)

// sample is CLOCK_MONOTONIC, which NTP slews like CLOCK_BOOTTIME, and CLOCK_MONOTONIC_RAW, which it
// does not. spread bounds the time between the two readings.
type sample struct{ slewed, raw, spread time.Duration }

// slewFilter removes fast slewing from readings of CLOCK_BOOTTIME.
type slewFilter struct {
	due    atomic.Int64 // the reading from which the next sample is taken
	gained atomic.Int64 // what the clock has gained by fast slewing; negative if it has lost
	rate   atomic.Int64 // of the slewing in the last interval, in parts per million
	latest atomic.Int64 // the highest corrected reading

	mu   sync.Mutex
	last sample
}

// correct returns a reading without what slewing has added or removed. It never goes back.
func (f *slewFilter) correct(boot time.Duration, take func() sample) time.Duration {
	if int64(boot) >= f.due.Load() {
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

func (f *slewFilter) measure(boot time.Duration, take func() sample) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if int64(boot) < f.due.Load() {
		return
	}
	s := take()
	for try := 0; try < 2 && s.spread > sampleError; try++ { // the thread was interrupted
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
	f.due.Store(int64(boot + sampleEvery))
}

// onKernelClock returns how much of the slewed clock passes, at most d, while d passes.
func (f *slewFilter) onKernelClock(d time.Duration) time.Duration {
	return d + time.Duration(float64(d)*float64(min(f.rate.Load(), 0))/1e6)
}
