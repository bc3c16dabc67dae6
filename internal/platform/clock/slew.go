package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// normalSlew is the largest deviation of the clock's rate that Baton does not compensate for.
	// It is twice the frequency adjustment that adjtimex(2) allows. The rate deviates more only
	// while an NTP daemon corrects a large offset.
	normalSlew = 0.001
	// sampleInterval is the shortest interval over which the clock's NTP slew rate is measured.
	sampleInterval = 10 * time.Millisecond
	// maxSampleSpread is the longest time that the clock readings of one sample may take.
	maxSampleSpread = 5 * time.Microsecond
)

// clockSample holds a reading of CLOCK_MONOTONIC, which NTP slews like CLOCK_BOOTTIME, and one of
// CLOCK_MONOTONIC_RAW, which NTP does not slew. uncertainty is an upper bound for the time between
// the two readings.
type clockSample struct{ slewed, raw, uncertainty time.Duration }

// slewFilter corrects readings of CLOCK_BOOTTIME for fast slewing, in which an NTP daemon speeds up
// or slows down the clock by more than normalSlew.
type slewFilter struct {
	nextSampleAt  atomic.Int64 // clock reading at which the next sample is due
	timeGained    atomic.Int64 // time gained by fast slewing; negative if time was lost
	rate          atomic.Int64 // slew rate in the last interval, in parts per million
	latestReading atomic.Int64 // the highest corrected clock reading so far

	mu         sync.Mutex
	lastSample clockSample
}

// removeSlewFromReading returns the CLOCK_BOOTTIME reading boot without the effect of fast NTP slewing.
// Its results never decrease.
func (f *slewFilter) removeSlewFromReading(boot time.Duration, take func() clockSample) time.Duration {
	if int64(boot) >= f.nextSampleAt.Load() {
		f.measureSlew(boot, take)
	}
	now := int64(boot) - f.timeGained.Load()
	for {
		latest := f.latestReading.Load()
		if now <= latest || f.latestReading.CompareAndSwap(latest, now) {
			return time.Duration(max(now, latest))
		}
	}
}

func (f *slewFilter) measureSlew(boot time.Duration, take func() clockSample) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if int64(boot) < f.nextSampleAt.Load() {
		return
	}
	s := take()
	for try := 0; try < 2 && s.uncertainty > maxSampleSpread; try++ { // take the sample again if the thread was interrupted between the clock readings
		s = take()
	}
	elapsed := s.raw - f.lastSample.raw
	gained := s.slewed - f.lastSample.slewed - elapsed
	rate := 0.0
	if f.lastSample.raw != 0 && gained.Abs() > time.Duration(normalSlew*float64(elapsed))+s.uncertainty+f.lastSample.uncertainty {
		f.timeGained.Add(int64(gained))
		rate = float64(gained) / float64(max(elapsed, 1))
	}
	f.lastSample = s
	f.rate.Store(int64(rate * 1e6))
	f.nextSampleAt.Store(int64(boot + sampleInterval))
}

// toKernelDuration shortens d by the current slew rate if NTP is slowing the kernel's clock, so
// that a kernel timer does not expire late. It never lengthens d.
func (f *slewFilter) toKernelDuration(d time.Duration) time.Duration {
	return d + time.Duration(float64(d)*float64(min(f.rate.Load(), 0))/1e6)
}
