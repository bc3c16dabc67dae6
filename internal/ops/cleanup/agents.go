package cleanup

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Agents returns the processes of `baton run` that share this process's network, whatever
// their configuration is: what is on this host may be theirs.
func Agents() ([]int, error) {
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
		// A process that ends meanwhile is none.
		if in, err := os.Readlink(filepath.Join("/proc", entry.Name(), "ns/net")); err != nil || in != network {
			continue
		}
		if command, err := os.ReadFile(filepath.Join("/proc", entry.Name(), "cmdline")); err == nil && runsAgent(command) {
			agents = append(agents, pid)
		}
	}
	return agents, nil
}

// runsAgent reports whether a command line, as /proc has it, is that of an agent.
func runsAgent(cmdline []byte) bool {
	var words []string
	for _, w := range bytes.Split(bytes.TrimRight(cmdline, "\x00"), []byte{0}) {
		words = append(words, string(w))
	}
	return strings.HasPrefix(filepath.Base(words[0]), "baton") && slices.Contains(words[1:], "run")
}
