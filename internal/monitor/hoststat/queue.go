package hoststat

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"sync"
)

// Queue tells whether many threads of this host wait for a processor. There a server may be
// well that answers late. The zero value is ready.
type Queue struct {
	read       func() ([]byte, error) // /proc/loadavg, proc_loadavg(5)
	processors int

	mu    sync.Mutex
	looks [4]bool // whether it was long the last times
	next  int
}

// crowd is how many threads want to run for each processor where the queue is long.
const crowd = 3

// Long looks once more, and reports whether the queue was long at least every other time of late:
// a moment's crowd is none.
func (q *Queue) Long() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.looks[q.next] = q.long()
	q.next = (q.next + 1) % len(q.looks)
	n := 0
	for _, long := range q.looks {
		if long {
			n++
		}
	}
	return 2*n >= len(q.looks)
}

func (q *Queue) long() bool {
	read, processors := q.read, q.processors
	if read == nil {
		read = func() ([]byte, error) { return os.ReadFile("/proc/loadavg") }
		processors = runtime.NumCPU()
	}
	text, err := read()
	fields := bytes.Fields(text)
	if err != nil || len(fields) < 4 {
		return false // then the shorter limit counts
	}
	running, _, _ := bytes.Cut(fields[3], []byte("/"))
	n, err := strconv.Atoi(string(running))
	return err == nil && n > crowd*processors
}
