package hoststat

import (
	"time"

	"github.com/prometheus/procfs"
)

// ThreadUsage is what some threads of a process have used since they started.
type ThreadUsage struct {
	CPU map[int]time.Duration // by thread id
	IO  map[int]uint64        // bytes read from and written to storage, by thread id
	// ProcessWrites is how many bytes the whole process has written to storage.
	ProcessWrites uint64
}

// ReadThreadUsage reads the usage of some threads of a process. What cannot be read is left out.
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

// Since returns what was used after an earlier reading, by the threads that are in both.
func (u ThreadUsage) Since(earlier ThreadUsage) (cpu time.Duration, io, processWrites uint64) {
	if earlier.ProcessWrites > 0 && u.ProcessWrites > earlier.ProcessWrites {
		processWrites = u.ProcessWrites - earlier.ProcessWrites
	}
	return growth(earlier.CPU, u.CPU), growth(earlier.IO, u.IO), processWrites
}

func growth[T time.Duration | uint64](before, after map[int]T) (sum T) {
	for id, now := range after {
		if then, ok := before[id]; ok && now > then {
			sum += now - then
		}
	}
	return sum
}
