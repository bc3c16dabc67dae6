package hoststat

import (
	"errors"
	"fmt"

	"github.com/prometheus/procfs"
)

// CPUTimes holds the busy and total time of all CPUs since boot, in seconds.
type CPUTimes struct{ Busy, Total float64 }

// ReadCPU reads the CPU times from /proc/stat (proc_stat(5)).
func ReadCPU() (CPUTimes, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return CPUTimes{}, fmt.Errorf("read the CPU times: %w", err)
	}
	stat, err := fs.Stat()
	if err != nil {
		return CPUTimes{}, fmt.Errorf("read the CPU times: %w", err)
	}
	t := stat.CPUTotal
	busy := t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal // the kernel includes virtual machine guest time in User
	return CPUTimes{Busy: busy, Total: busy + t.Idle + t.Iowait}, nil
}

// UsagePercent returns the CPU utilization since an earlier sample. ok is false if no time has
// passed.
func (c CPUTimes) UsagePercent(before CPUTimes) (percent float64, ok bool) {
	if before.Total == 0 || c.Total <= before.Total || c.Busy < before.Busy {
		return 0, false
	}
	return (c.Busy - before.Busy) * 100 / (c.Total - before.Total), true
}

// MemoryUsagePercent returns the percentage of the host's memory that is in use and cannot be
// reclaimed (proc_meminfo(5)).
func MemoryUsagePercent() (float64, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, fmt.Errorf("read the memory usage: %w", err)
	}
	m, err := fs.Meminfo()
	switch {
	case err != nil:
		return 0, fmt.Errorf("read the memory usage: %w", err)
	case m.MemTotal == nil || m.MemAvailable == nil:
		return 0, errors.New("read the memory usage: MemTotal or MemAvailable is missing")
	}
	total := float64(*m.MemTotal)
	return (total - float64(*m.MemAvailable)) * 100 / total, nil
}
