package hoststat

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"sync"
)

// RunQueue detects whether many threads on this host are waiting for a CPU. In that case, even a
// healthy server may respond late. The zero value is ready to use.
type RunQueue struct {
	readLoadAvg func() ([]byte, error) // reads /proc/loadavg (proc_loadavg(5))
	cpuCount    int

	mu              sync.Mutex
	samples         [4]bool // whether the queue was long in each recent sample
	nextSampleIndex int
}

// maxRunnablePerCPU is the number of runnable threads per CPU above which the run queue counts as
// long.
const maxRunnablePerCPU = 3

// IsPersistentlyLong takes a new sample and reports whether the run queue was long in at least half
// of the recent samples. A single spike does not count.
func (q *RunQueue) IsPersistentlyLong() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.samples[q.nextSampleIndex] = q.isCPUOverloaded()
	q.nextSampleIndex = (q.nextSampleIndex + 1) % len(q.samples)
	n := 0
	for _, long := range q.samples {
		if long {
			n++
		}
	}
	return 2*n >= len(q.samples)
}

func (q *RunQueue) isCPUOverloaded() bool {
	read, processors := q.readLoadAvg, q.cpuCount
	if read == nil {
		read = func() ([]byte, error) { return os.ReadFile("/proc/loadavg") }
		processors = runtime.NumCPU()
	}
	text, err := read()
	fields := bytes.Fields(text)
	if err != nil || len(fields) < 4 {
		return false // assume no CPU overload, so that a hung server is detected sooner
	}
	running, _, _ := bytes.Cut(fields[3], []byte("/"))
	n, err := strconv.Atoi(string(running))
	return err == nil && n > maxRunnablePerCPU*processors
}
