// Package process starts, stops, freezes and kills the processes of a lab, and tracks which
// processes belong to it.
//
// It never finds a process by its command name. It signals only processes that the lab started,
// identified by PID and start time, and their descendants, identified by an environment marker or
// by their session. It opens a pidfd before it verifies a process, so it never signals a reused
// PID.
package process

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// markerEnvVar is the environment variable that all processes of a lab inherit. Its value is the
// lab's directory.
const markerEnvVar = "BATON_LAB"

// A Process identifies one process uniquely within the current boot of the host.
type Process struct {
	PID       int    `json:"pid"`
	StartTime uint64 `json:"start"` // clock ticks after boot, field 22 of /proc/PID/stat (proc(5))
}

// processRecord is the stored form of a Process. It includes the boot ID, because the record
// survives a reboot, after which another process may have the same PID and start time.
type processRecord struct {
	Process
	Boot      string `json:"boot"`      // content of /proc/sys/kernel/random/boot_id
	Namespace uint64 `json:"namespace"` // inode of the process's network namespace
}

// A Spec describes a process to start and where to run it.
type Spec struct {
	LabDir    string   // lab directory; serves as the marker and holds the process records
	Name      string   // unique in the lab, such as "db1-server"
	Namespace string   // network namespace to run in; if empty, that of the caller
	Args      []string // program and arguments
	Log       string   // file that output is appended to
	Env       []string // variables added to the caller's environment
	// BootIDFile, if it exists, replaces the kernel's boot ID for a program in a namespace.
	BootIDFile string
	// Unprivileged removes the capabilities of the program and its descendants.
	Unprivileged bool
}

// Start starts a process in its own session, so that it survives the command
// that started it, and records it under its name. The process is reaped by one
// goroutine, which ends with it.
func Start(spec Spec) (Process, error) {
	log, err := os.OpenFile(spec.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return Process{}, fmt.Errorf("open the log of %s: %w", spec.Name, err)
	}
	defer log.Close()
	args := spec.Args
	if spec.Namespace != "" {
		if _, err := os.Stat(spec.BootIDFile); err == nil {
			boot, err := bootID()
			if err != nil {
				return Process{}, fmt.Errorf("start %s: %w", spec.Name, err)
			}
			// ip creates a mount namespace, so only this program and its children see the mount.
			args = append([]string{"env", realBootEnvVar + "=" + boot,
				"sh", "-c", `mount --bind "$0" ` + bootIDPath + ` && exec "$@"`, spec.BootIDFile}, args...)
		}
		args = append([]string{"ip", "netns", "exec", spec.Namespace}, args...) // ip execs the program, so the PID stays the same
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(append(os.Environ(), markerEnvVar+"="+spec.LabDir), spec.Env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	start := (*exec.Cmd).Start
	if spec.Unprivileged {
		start = startUnprivileged
	}
	if err := start(cmd); err != nil {
		return Process{}, fmt.Errorf("start %s: %w", spec.Name, err)
	}
	stat, err := readStat(cmd.Process.Pid) // the entry exists even after an exit, because Wait has not been called
	go cmd.Wait()                          //nolint:errcheck // how it ended is seen by those who look after it
	if err != nil {
		return Process{}, fmt.Errorf("read the status of the new process %s: %w", spec.Name, err)
	}
	p := Process{PID: cmd.Process.Pid, StartTime: stat.start}
	if err := saveRecord(spec, p); err != nil {
		return Process{}, errors.Join(err, p.Signal(unix.SIGKILL))
	}
	return p, nil
}

// Run runs a program and waits for it to exit. If the program fails, the error includes its output.
func Run(ctx context.Context, name string, args ...string) error {
	return RunCommand(exec.CommandContext(ctx, name, args...))
}

// RunInLab is like Run, but KillLabProcesses finds the program if it outlives the caller.
func RunInLab(ctx context.Context, lab, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), markerEnvVar+"="+lab)
	return RunCommand(cmd)
}

// RunCommand is like Run, but takes a prepared command.
func RunCommand(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

func recordPath(lab, name string) string {
	return filepath.Join(lab, "processes", name+".json")
}

func saveRecord(spec Spec, p Process) error {
	boot, bootErr := bootID()
	namespace, namespaceErr := namespaceInode(spec.Namespace)
	b, marshalErr := json.Marshal(processRecord{p, boot, namespace})
	path := recordPath(spec.LabDir, spec.Name)
	err := errors.Join(bootErr, namespaceErr, marshalErr, os.MkdirAll(filepath.Dir(path), 0o750))
	if err == nil {
		err = os.WriteFile(path+".new", b, 0o640)
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return fmt.Errorf("record process %s: %w", spec.Name, err)
	}
	return nil
}

// Lookup returns the process that was started most recently under the name during the current boot.
// The process may have exited.
func Lookup(lab, name string) (Process, bool) {
	s, ok := loadRecord(lab, name)
	return s.Process, ok
}

func loadRecord(lab, name string) (processRecord, bool) {
	b, err := os.ReadFile(recordPath(lab, name))
	if err != nil {
		return processRecord{}, false
	}
	var s processRecord
	if json.Unmarshal(b, &s) != nil || s.PID <= 1 {
		return processRecord{}, false
	}
	if boot, err := bootID(); err != nil || s.Boot != boot {
		return processRecord{}, false // the record is from an earlier boot
	}
	return s, true
}

const bootIDPath = "/proc/sys/kernel/random/boot_id"

// realBootEnvVar has the machine's boot ID in processes that see a simulated one.
const realBootEnvVar = "BATON_LAB_BOOT_ID"

// bootID returns the ID of the current boot of this host.
func bootID() (string, error) {
	if id := os.Getenv(realBootEnvVar); id != "" {
		return id, nil
	}
	b, err := os.ReadFile(bootIDPath)
	return string(bytes.TrimSpace(b)), err
}

// IsAlive reports whether the process is running. A process that is stopped by a signal counts as
// running, and a zombie does not.
func (p Process) IsAlive() bool {
	stat, err := readStat(p.PID)
	return err == nil && stat.start == p.StartTime && !stat.hasExited()
}

// IsStopped reports whether the process is frozen by SIGSTOP.
func (p Process) IsStopped() bool {
	stat, err := readStat(p.PID)
	return err == nil && stat.start == p.StartTime && stat.state == 'T'
}

// Signal sends a signal to the process, and never to another process with the same PID. It returns
// nil if the process has exited.
func (p Process) Signal(sig unix.Signal) error {
	fd, err := p.openPidfd()
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.PidfdSendSignal(fd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("send %s to process %d: %w", unix.SignalName(sig), p.PID, err)
	}
	return nil
}

// openPidfd returns a pidfd of the process, or ESRCH if it has exited.
func (p Process) openPidfd() (int, error) {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if err != nil {
		if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) {
			return -1, unix.ESRCH
		}
		return -1, fmt.Errorf("open process %d: %w", p.PID, err)
	}
	// Verify the start time only after opening the pidfd, so that the verified process is the one
	// that receives the signal.
	if stat, err := readStat(p.PID); err != nil || stat.start != p.StartTime {
		unix.Close(fd)
		return -1, unix.ESRCH
	}
	return fd, nil
}

// Wait waits until the process has exited.
func (p Process) Wait(ctx context.Context) error {
	fd, err := p.openPidfd()
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const pollInterval = 50 * time.Millisecond // maximum delay before a cancelled context is noticed
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(pollInterval.Milliseconds()))
		switch {
		case n > 0:
			return nil
		case err != nil && !errors.Is(err, unix.EINTR):
			return fmt.Errorf("wait for process %d: %w", p.PID, err)
		case ctx.Err() != nil:
			return fmt.Errorf("wait for process %d to exit: %w", p.PID, context.Cause(ctx))
		}
	}
}

// Kill sends SIGKILL to the process and waits until it has exited.
func (p Process) Kill(ctx context.Context) error {
	if err := p.Signal(unix.SIGKILL); err != nil {
		return err
	}
	return p.Wait(ctx)
}

// Stop sends SIGTERM to the process, and kills it if it has not exited after gracePeriod.
func (p Process) Stop(ctx context.Context, gracePeriod time.Duration) error {
	if err := p.Signal(unix.SIGTERM); err != nil {
		return err
	}
	if err := p.Signal(unix.SIGCONT); err != nil { // a frozen process cannot handle SIGTERM
		return err
	}
	short, cancel := context.WithTimeout(ctx, gracePeriod)
	defer cancel()
	if p.Wait(short) == nil {
		return nil
	}
	return p.Kill(ctx)
}
