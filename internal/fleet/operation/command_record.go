package operation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/proc"
)

// A command outlives a roll that is killed, and is left to finish, because ending an upgrade halfway
// could damage the server. While it runs, a file identifies its process, so that the next roll on
// this machine does not start a second copy.

func commandRecordPrefix(rollPID int) string { return fmt.Sprintf("command-%d-", rollPID) }

// runRecorded is like cmd.Run, and records the process in StateDir while it runs.
func (c Command) runRecorded(cmd *exec.Cmd) error {
	if err := os.MkdirAll(c.StateDir, 0o700); err != nil {
		return fmt.Errorf("save a record of the running command (XDG_STATE_HOME selects the directory): %w", err)
	}
	record, err := os.CreateTemp(c.StateDir, commandRecordPrefix(os.Getpid()))
	if err != nil {
		return fmt.Errorf("save a record of the running command (XDG_STATE_HOME selects the directory): %w", err)
	}
	defer os.Remove(record.Name())
	defer record.Close()
	if err := cmd.Start(); err != nil {
		return err
	}
	var recordErr error
	if id, err := proc.Identify(cmd.Process.Pid); err == nil { // fails if the command has ended already
		recordErr = json.NewEncoder(record).Encode(id)
	}
	if err := cmd.Wait(); recordErr == nil || err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return err
	}
	return fmt.Errorf("record the command: %w", recordErr)
}

// MayBeRunningFor reports whether a command that a roll on this machine has started may still be
// running. A record that cannot be read is no evidence that its command has ended.
func (c Command) MayBeRunningFor(roll Owner) bool {
	entries, err := os.ReadDir(c.StateDir)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) // no command has run if the directory is missing
	}
	return slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return strings.HasPrefix(entry.Name(), commandRecordPrefix(roll.PID)) && !hasCommandEnded(filepath.Join(c.StateDir, entry.Name()))
	})
}

func hasCommandEnded(record string) bool {
	var recorded proc.ID
	if err := atomicfile.ReadJSON(record, &recorded); err != nil {
		return false
	}
	current, err := proc.Identify(recorded.PID)
	return errors.Is(err, proc.ErrGone) || err == nil && current != recorded
}
