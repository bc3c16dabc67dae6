package vitals

import (
	"time"

	"github.com/prometheus/procfs"
)

// ThreadTime returns the CPU time that some threads of a process have used. Threads that cannot
// be read count as 0.
func ThreadTime(pid int, threads []int) (total time.Duration) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	for _, id := range threads {
		thread, err := process.Thread(id)
		if err != nil {
			continue
		}
		if stat, err := thread.Stat(); err == nil {
			total += time.Duration(stat.CPUTime() * float64(time.Second))
		}
	}
	return total
}
