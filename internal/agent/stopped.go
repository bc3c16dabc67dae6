package agent

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/platform/realtime"
)

// stoppedOnPurpose says how it is known that a person, or an upgrade of its package, has
// stopped the server that a command starts; empty: it died, or nobody can tell. Systemd
// can: a unit that ended well, as after `systemctl stop` or SHUTDOWN, is inactive, and
// one that crashed or was killed has failed. Starting it would put a server on files
// that an operator is working on. If systemd does not answer, that is an error, not a crash.
func stoppedOnPurpose(ctx context.Context, start []string) (string, error) {
	i := slices.Index(start, "start")
	if len(start) == 0 || !strings.HasSuffix(start[0], "systemctl") || i < 0 || i+1 >= len(start) {
		return "", nil
	}
	unit := start[i+1]
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var out strings.Builder
	ask := exec.CommandContext(ctx, start[0], "show",
		"--property=ActiveState,Result,InactiveEnterTimestampMonotonic", unit)
	ask.Stdout = &out
	err := realtime.Start(ask)
	if err == nil {
		err = ask.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("ask systemd whether an operator stopped %s: %w", unit, err)
	}
	return readStopped(unit, out.String()), nil
}

func readStopped(unit, shown string) string {
	lines := strings.Fields(shown)
	ended := slices.Contains(lines, "ActiveState=inactive") || slices.Contains(lines, "ActiveState=deactivating")
	if slices.Contains(lines, "InactiveEnterTimestampMonotonic=0") {
		return "" // it has not run since this host started
	}
	if !ended || !slices.Contains(lines, "Result=success") {
		return ""
	}
	return fmt.Sprintf("its unit %s has ended well. Baton leaves that to whoever did it: systemctl start %s", unit, unit)
}
