package hoststat

import (
	"errors"
	"fmt"

	"github.com/prometheus/procfs"
)

// CPU is how much time all processors of the host have spent since its boot, in seconds.
type CPU struct{ Busy, All float64 }

// ReadCPU reads /proc/stat, proc_stat(5).
func ReadCPU() (CPU, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return CPU{}, fmt.Errorf("read the processors' time: %w", err)
	}
	stat, err := fs.Stat()
	if err != nil {
		return CPU{}, fmt.Errorf("read the processors' time: %w", err)
	}
	t := stat.CPUTotal
	busy := t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal // what guests use is in User
	return CPU{Busy: busy, All: busy + t.Idle + t.Iowait}, nil
}

// Percent is how busy the processors were since an earlier reading; ok is false
// if no time has passed.
func (c CPU) Percent(before CPU) (percent float64, ok bool) {
	if before.All == 0 || c.All <= before.All || c.Busy < before.Busy {
		return 0, false
	}
	return (c.Busy - before.Busy) * 100 / (c.All - before.All), true
}

// MemoryPercent is how much of the host's memory is in use and could not be
// freed: proc_meminfo(5).
func MemoryPercent() (float64, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, fmt.Errorf("read the memory: %w", err)
	}
	m, err := fs.Meminfo()
	switch {
	case err != nil:
		return 0, fmt.Errorf("read the memory: %w", err)
	case m.MemTotal == nil || m.MemAvailable == nil:
		return 0, errors.New("read the memory: its size is missing")
	}
	total := float64(*m.MemTotal)
	return (total - float64(*m.MemAvailable)) * 100 / total, nil
}
