package dbtest

import (
	"runtime"
	"runtime/debug"
	"time"
)

// PeakHeapUsage runs f and returns the largest increase in heap usage that it sampled, in bytes.
func PeakHeapUsage(f func()) (peak uint64) {
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	before := m.HeapAlloc
	ended, samplerDone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(samplerDone)
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for {
			runtime.ReadMemStats(&m)
			if m.HeapAlloc > before {
				peak = max(peak, m.HeapAlloc-before)
			}
			select {
			case <-ended:
				return
			case <-tick.C:
			}
		}
	}()

	f()
	close(ended)
	<-samplerDone
	return peak
}
