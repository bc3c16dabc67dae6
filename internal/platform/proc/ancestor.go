package proc

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// DescendsFrom reports whether this process has the given PID or is a descendant of the process
// with that PID. For example, a server descends from the mysqld_safe that started it.
func (id ID) DescendsFrom(ancestor int) (bool, error) {
	for pid := id.PID; pid > 0; {
		if pid == ancestor {
			return true, nil
		}
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err == nil {
			_, rest, _ := bytes.Cut(status, []byte("\nPPid:\t"))
			parent, _, _ := bytes.Cut(rest, []byte("\n"))
			pid, err = strconv.Atoi(string(parent))
		}
		if err != nil {
			return false, fmt.Errorf("find the ancestors of process %d: %w", id.PID, err)
		}
	}
	return false, nil
}
