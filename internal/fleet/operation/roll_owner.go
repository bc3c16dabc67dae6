package operation

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
)

// The prefixes of the maintenance reasons that a roll sets.
const (
	rollMarker        = "baton fleet roll"
	stoppedRollMarker = rollMarker + " (stopped)"
)

var rollOwnerPattern = regexp.MustCompile(`^` + rollMarker + ` \(process (\d+) on (.*?)\)(?:$|: )`)

// Owner identifies the process that runs a roll. The roll's maintenance reasons name this process,
// so that another process can distinguish a running roll from an interrupted one.
type Owner struct {
	Host string
	PID  int
}

// CurrentOwner returns the Owner for this process.
func CurrentOwner() (Owner, error) {
	host, err := os.Hostname()
	if err != nil {
		return Owner{}, fmt.Errorf("read this host's name: %w", err)
	}
	return Owner{Host: host, PID: os.Getpid()}, nil
}

func (o Owner) String() string { return fmt.Sprintf("process %d on %s", o.PID, o.Host) }

// KnowsEnded reports whether other ran on the same host as o, and its process no longer exists.
func (o Owner) KnowsEnded(other Owner) bool {
	return other.Host == o.Host && errors.Is(syscall.Kill(other.PID, 0), syscall.ESRCH)
}

func isRollEntry(why string) bool { return strings.HasPrefix(why, rollMarker+" (") }

// parseRollOwner returns the owner that a reason text names, and false if it names none.
func parseRollOwner(why string) (Owner, bool) {
	m := rollOwnerPattern.FindStringSubmatch(why)
	if m == nil {
		return Owner{}, false
	}
	pid, err := strconv.Atoi(m[1])
	return Owner{Host: m[2], PID: pid}, err == nil
}
