package cleanup

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// FindRunningAgents returns the PIDs of all `baton run` processes in this network namespace,
// regardless of their configuration. Any of them may own the resources on this host.
func FindRunningAgents() ([]int, error) {
	network, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return nil, err
	}
	all, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var agents []int
	for _, entry := range all {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		// Skip a process that exits during the scan.
		if in, err := os.Readlink(filepath.Join("/proc", entry.Name(), "ns/net")); err != nil || in != network {
			continue
		}
		if command, err := os.ReadFile(filepath.Join("/proc", entry.Name(), "cmdline")); err == nil && isAgentCommandLine(command) {
			agents = append(agents, pid)
		}
	}
	return agents, nil
}

// isAgentCommandLine reports whether the content of /proc/PID/cmdline belongs to an agent.
func isAgentCommandLine(cmdline []byte) bool {
	var words []string
	for _, w := range bytes.Split(bytes.TrimRight(cmdline, "\x00"), []byte{0}) {
		words = append(words, string(w))
	}
	return strings.HasPrefix(filepath.Base(words[0]), "baton") && slices.Contains(words[1:], "run")
}
