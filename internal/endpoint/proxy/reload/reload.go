// Package reload checks whether a local program is running and whether it has read a configuration
// file. A process has read the file if it started after the file was written.
//
// The package never starts, stops or signals a process. It trusts a PID file only after it has
// verified that the process is the expected program.
package reload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/baton-db/baton/internal/platform/clock"
)

// Process is a running process.
type Process struct {
	PID  int
	Name string   // process name in /proc/PID/comm, at most 15 bytes
	Args []string // the command line, which the process may have overwritten
}

// ErrNotRunning reports that the program's process does not exist.
var ErrNotRunning = errors.New("is not running")

// FindProcess returns the process whose PID is in pidFile, if the function matches returns true for
// that process. The check detects a PID that another program has reused.
func FindProcess(program, pidFile string, matches func(Process) bool) (Process, error) {
	text, err := os.ReadFile(pidFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Process{}, fmt.Errorf("%s %w: %s does not exist", program, ErrNotRunning, pidFile)
	}
	if err != nil {
		return Process{}, fmt.Errorf("find %s: %w", program, err)
	}
	word := strings.TrimSpace(string(text))
	if word == "" { // `nginx -t` creates an empty PID file if nginx is not running
		return Process{}, fmt.Errorf("%s %w: %s is empty", program, ErrNotRunning, pidFile)
	}
	pid, err := strconv.Atoi(word)
	if err != nil || pid <= 1 {
		return Process{}, fmt.Errorf("find %s: %s contains %q, which is not a valid PID", program, pidFile, word)
	}
	p, err := readProcess(pid)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Process{}, fmt.Errorf("%s %w: process %d from %s has exited", program, ErrNotRunning, pid, pidFile)
	case err != nil:
		return Process{}, fmt.Errorf("find %s: %w", program, err)
	case !matches(p):
		return Process{}, fmt.Errorf("%s %w: process %d from %s is %s", program, ErrNotRunning, pid, pidFile, p.Name)
	}
	return p, nil
}

func readProcess(pid int) (Process, error) {
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	if err != nil {
		return Process{}, err
	}
	args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return Process{}, err
	}
	return Process{pid, strings.TrimSpace(string(name)), strings.Split(strings.TrimRight(string(args), "\x00"), "\x00")},
		nil
}

// ProcessStartTicks returns the start time of a process, in clock ticks since boot (field 22 of stat in
// proc(5)).
func ProcessStartTicks(pid int) (uint64, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	stat, err := p.Stat()
	return stat.Starttime, err
}

// ticksPerSecond is the resolution of process start times (USER_HZ).
const ticksPerSecond = 100

// TicksSinceBoot returns the current time in the unit of ProcessStartTicks.
func TicksSinceBoot() uint64 {
	return uint64(time.Duration(clock.Now()) / (time.Second / ticksPerSecond))
}

// WaitForNextTick waits until TicksSinceBoot is greater than since. Any process that starts
// afterwards has a start time greater than since.
func WaitForNextTick(ctx context.Context, since uint64) error {
	return PollUntil(ctx, func() (bool, error) { return TicksSinceBoot() > since, nil })
}

// pollInterval is how often PollUntil checks its condition.
const pollInterval = 2 * time.Millisecond

// PollUntil polls cond until it returns true or an error, or until ctx ends.
func PollUntil(ctx context.Context, cond func() (bool, error)) error {
	for {
		if done, err := cond(); done || err != nil {
			return err
		}
		if !clock.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// ConfigWriteTimeFile records on disk when a configuration file was last written.
type ConfigWriteTimeFile struct{ File string }

// NewConfigWriteTimeFile returns the ConfigWriteTimeFile that belongs to an endpoint's state file.
func NewConfigWriteTimeFile(stateFile string) ConfigWriteTimeFile {
	return ConfigWriteTimeFile{strings.TrimSuffix(stateFile, filepath.Ext(stateFile)) + "-loaded" + filepath.Ext(stateFile)}
}

// writeTimeEntry is the content of a ConfigWriteTimeFile.
type writeTimeEntry struct {
	Boot  string `json:"boot"`
	Ticks uint64 `json:"ticks"` // clock ticks since the boot that the Boot field identifies
}

// SaveWriteTime saves the time, in clock ticks since boot, when the configuration file was written. A
// process that starts later reads the new file. Call it before reloading or restarting the daemon.
func (p ConfigWriteTimeFile) SaveWriteTime(ticks uint64) error {
	text, err := json.Marshal(writeTimeEntry{bootID(), ticks})
	if err == nil {
		err = os.MkdirAll(filepath.Dir(p.File), 0o700)
	}
	if err == nil {
		err = os.WriteFile(p.File, append(text, '\n'), 0o600) // No atomic write is needed: the reader treats a partial file as written now.
	}
	if err != nil {
		return fmt.Errorf("record when the configuration file was written: %w", err)
	}
	return nil
}

// LoadWriteTime returns when the configuration file was written, in clock ticks since boot. Only a
// process that started later has read the file. The result is 0 if any running process must have
// read the file: the host has rebooted since the write, or the daemon was not running during the
// write.
func (p ConfigWriteTimeFile) LoadWriteTime() (uint64, error) {
	text, err := os.ReadFile(p.File)
	var n writeTimeEntry
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return 0, nil // the daemon was not running when the file was written
	case err != nil:
		return 0, fmt.Errorf("read when the configuration file was written: %w", err)
	case json.Unmarshal(text, &n) != nil:
		return TicksSinceBoot(), nil
	case n.Boot != bootID():
		return 0, nil
	}
	return n.Ticks, nil
}

// IsDamaged reports whether the file exists but holds no time. LoadWriteTime then returns the current
// time until SaveWriteTime is called, so every process seems older than the configuration file.
func (p ConfigWriteTimeFile) IsDamaged() bool {
	text, err := os.ReadFile(p.File)
	return err == nil && json.Unmarshal(text, new(writeTimeEntry)) != nil
}

func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}
