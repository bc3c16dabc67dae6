package hoststat

import (
	"time"

	"github.com/prometheus/procfs"
)

// ThreadUsage holds the CPU time and I/O that selected threads of a process have used since they
// started.
type ThreadUsage struct {
	CPU map[int]time.Duration // CPU time used, keyed by thread ID
	IO  map[int]uint64        // bytes read from and written to storage, by thread id
	// ProcessWrites is how many bytes the whole process has written to storage.
	ProcessWrites uint64
}

// ReadThreadUsage reads the usage of the given threads of a process. It omits values that cannot be
// read.
func ReadThreadUsage(pid int, threads []int) ThreadUsage {
	u := ThreadUsage{CPU: map[int]time.Duration{}, IO: map[int]uint64{}}
	process, err := procfs.NewProc(pid)
	if err != nil {
		return u
	}
	if io, err := process.IO(); err == nil {
		u.ProcessWrites = io.WriteBytes
	}
	for _, id := range threads {
		thread, err := process.Thread(id)
		if err != nil {
			continue
		}
		if stat, err := thread.Stat(); err == nil {
			u.CPU[id] = time.Duration(stat.CPUTime() * float64(time.Second))
		}
		if io, err := thread.IO(); err == nil {
			u.IO[id] = io.ReadBytes + io.WriteBytes
		}
	}
	return u
}

// IncreaseSince returns the CPU time and I/O used since an earlier sample, counting only the
// threads that are in both samples.
func (u ThreadUsage) IncreaseSince(earlier ThreadUsage) (cpu time.Duration, io, processWrites uint64) {
	if earlier.ProcessWrites > 0 && u.ProcessWrites > earlier.ProcessWrites {
		processWrites = u.ProcessWrites - earlier.ProcessWrites
	}
	return totalIncrease(earlier.CPU, u.CPU), totalIncrease(earlier.IO, u.IO), processWrites
}

func totalIncrease[T time.Duration | uint64](before, after map[int]T) (sum T) {
	for id, now := range after {
		if then, ok := before[id]; ok && now > then {
			sum += now - then
		}
	}
	return sum
}
