package runcmd_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/runcmd"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func shellCommand(script string) runcmd.Command {
	return runcmd.Command{Args: []string{"sh", "-c", script}, Timeout: time.Minute,
		Env: []string{"BATON_X=1"}, Secrets: []string{"hunter2"}}
}

func TestRun_PassesInputAndEnvironmentAndReturnsOutput(t *testing.T) {
	t.Setenv("AGENTS_OWN", "x")
	c := shellCommand(`cat; echo " $BATON_X $AGENTS_OWN $PWD"; echo oops >&2`)
	c.Input = []byte(`{"epoch":7}`)
	got, err := c.Run(t.Context())
	if want := `{"epoch":7} 1 / oops`; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestRun_DoesNotPassOnRealTimePriority(t *testing.T) {
	testsuite.RequireRoot(t)
	runtime.LockOSThread() // never unlocked, so the thread exits with the test
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0); err != nil {
		testsuite.SkipMissing(t, testsuite.Capabilities, "needs permission to use real-time priority: %v", err)
	}
	const policyField = "41" // in proc_pid_stat(5)
	if got, err := shellCommand("cut -d ' ' -f " + policyField + " /proc/self/stat").Run(t.Context()); err != nil || got != "0" {
		t.Errorf("the command has scheduling policy %q (%v), want 0", got, err)
	}
}

func TestRun_TruncatesAndRedactsOutput(t *testing.T) {
	got, err := shellCommand(`echo my password is hunter2; head -c 10000000 /dev/zero | tr '\0' x; exit 3`).Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "run sh: exit status 3: output: my password is (secret) xxx") ||
		len(got) > 5000 || !strings.HasSuffix(got, "x …") {
		t.Errorf("got %d bytes of output, error %.100v", len(got), err)
	}
}

func TestRun_ReportsStartErrors(t *testing.T) {
	dir := t.TempDir()
	plain, broken := filepath.Join(dir, "plain"), filepath.Join(dir, "broken")
	for path, mode := range map[string]os.FileMode{plain: 0o644, broken: 0o755} {
		if err := os.WriteFile(path, []byte("#!/no/such/interpreter\n"), mode); err != nil {
			t.Fatal(err)
		}
	}

	for args, want := range map[string]error{"baton-no-such-program": exec.ErrNotFound, "/no/such/file": fs.ErrNotExist,
		plain: fs.ErrPermission, broken: fs.ErrNotExist, "": nil} {
		c := runcmd.Command{Timeout: time.Minute}
		if args != "" {
			c.Args = []string{args}
		}
		if _, err := c.Run(t.Context()); err == nil || want != nil && !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", args, err, want)
		}
	}
}

// A hung command is killed together with the processes that it has started.
func TestRun_KillsProcessGroupOnCancel(t *testing.T) {
	pids := filepath.Join(t.TempDir(), "pids")
	ready := filepath.Join(t.TempDir(), "ready")
	if err := unix.Mkfifo(ready, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := shellCommand(fmt.Sprintf(`trap "" TERM INT; sleep 1000 & echo $$ $! > %s; echo hunter2 is stuck; echo > %s; wait`,
			pids, ready)).Run(ctx)
		done <- err
	}()

	if _, err := os.ReadFile(ready); err != nil { // wait until the command has started
		t.Fatal(err)
	}
	text, err := os.ReadFile(pids)
	if err != nil {
		t.Fatal(err)
	}
	var alive []unix.PollFd
	for _, p := range strings.Fields(string(text)) {
		pid, err := strconv.Atoi(p)
		if err != nil {
			t.Fatal(err)
		}
		fd, err := unix.PidfdOpen(pid, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
		alive = append(alive, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}

	if len(alive) != 2 {
		t.Fatalf("got %q, want two PIDs", text)
	}
	cancel(runcmd.ErrTimeout)
	if err := <-done; !errors.Is(err, runcmd.ErrTimeout) ||
		!strings.HasSuffix(err.Error(), "output: (secret) is stuck") {
		t.Errorf("got %v", err)
	}
	for _, one := range alive { // a killed process may take a moment to exit
		n, err := unix.Poll([]unix.PollFd{one}, 30_000)
		for err == unix.EINTR {
			n, err = unix.Poll([]unix.PollFd{one}, 30_000)
		}
		if n != 1 || err != nil {
			t.Errorf("a process of the command is still running (%d, %v)", n, err)
		}
	}
}

func TestRun_EnforcesTimeout(t *testing.T) {
	c := shellCommand("exec sleep 1000")
	c.Timeout = 20 * time.Millisecond
	if _, err := c.Run(t.Context()); !errors.Is(err, runcmd.ErrTimeout) || !strings.Contains(err.Error(), "limit 20ms") {
		t.Errorf("got %v", err)
	}
}

// A background child that keeps the output open, as after a proxy reload, causes no error and is
// not killed.
func TestRun_DoesNotWaitForBackgroundChild(t *testing.T) {
	got, err := shellCommand(`sleep 1000 & echo $!`).Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(got)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Errorf("the background child is no longer running: %v", err)
	}
}

func TestOutput_ReturnsFullOutputUpToLimit(t *testing.T) {
	got, err := shellCommand(`i=0; while [ $i -lt 2000 ]; do echo "  $i"; i=$((i+1)); done`).Output(t.Context())
	if err != nil || strings.Count(got, "\n") != 2000 || !strings.HasPrefix(got, "  0\n  1\n") {
		t.Errorf("%d lines, %.20q, %v", strings.Count(got, "\n"), got, err)
	}
	if _, err := shellCommand(`head -c 5000000 /dev/zero | tr '\0' x`).Output(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "output exceeds") {
		t.Errorf("5 MB: %v", err)
	}
	quiet := shellCommand(`echo something; exit 3`)
	quiet.Quiet = true
	if _, err := quiet.Output(t.Context()); err == nil || strings.Contains(err.Error(), "something") {
		t.Errorf("quiet command: got error %v", err)
	}
	if got, err := shellCommand(`echo hunter2; exit 3`).Output(t.Context()); got != "" || err == nil ||
		!strings.Contains(err.Error(), "exit status 3: output: (secret)") {
		t.Errorf("failing command: got %q, %v", got, err)
	}
}
