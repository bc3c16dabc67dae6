package nginx

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/endpoint/proxy/reload"
)

// masterProcess is the nginx process that loads the configuration and starts the workers.
type masterProcess struct{ pid int }

// findMaster returns the nginx master process whose PID is in pidFile.
func findMaster(pidFile string) (masterProcess, error) {
	p, err := reload.FindProcess("nginx", pidFile, func(p reload.Process) bool { return strings.HasPrefix(p.Name, "nginx") })
	return masterProcess{p.PID}, err
}

// classifyWorkersByStartTime inspects the nginx workers that accept connections. It returns the
// PIDs of those that started at or before the given time, and the number of those that started
// later. It ignores workers of an earlier configuration that are only finishing their connections.
func (m masterProcess) classifyWorkersByStartTime(sinceTicks uint64) (olderPIDs []int, newerCount int, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", m.pid, m.pid))
	if err != nil {
		return nil, 0, fmt.Errorf("list nginx's workers: %w", err)
	}
	for _, word := range strings.Fields(string(text)) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			return nil, 0, fmt.Errorf("list nginx's workers: %w", err)
		}
		title, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err != nil || string(bytes.TrimRight(title, "\x00 ")) != "nginx: worker process" {
			continue // this child process has exited, is shutting down or is not a worker
		}
		began, err := reload.ProcessStartTicks(pid)
		switch {
		case err != nil: // the worker has exited
		case began <= sinceTicks:
			olderPIDs = append(olderPIDs, pid)
		default:
			newerCount++
		}
	}
	return olderPIDs, newerCount, nil
}
