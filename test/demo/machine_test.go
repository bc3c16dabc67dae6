//go:build lab

package demo

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A machine runs demos with one name and one restriction.
type machine struct {
	t                      *testing.T
	restriction, name, tmp string
}

func newMachine(t *testing.T, restriction string) *machine {
	if os.Getenv("BATON_BINARY") == "" {
		t.Fatal("set BATON_BINARY to the absolute path of bin/baton")
	}
	m := &machine{t, restriction, "t" + strings.ToLower(rand.Text()[:8]), os.TempDir()}
	if restriction != unrestricted { // another user may have no access to TMPDIR
		m.tmp = "/tmp/demo-" + m.name
		noError(t, os.Mkdir(m.tmp, 0o755))
		noError(t, os.Chown(m.tmp, ordinaryID, ordinaryID))
	}
	t.Cleanup(func() {
		if t.Failed() { // the saved logs remain
			out, _ := m.command(context.Background(), "down").CombinedOutput()
			t.Logf("%s", out)
		} else {
			noError(t, os.RemoveAll("/tmp/demo-"+m.name))
		}
	})
	return m
}

// marker returns the environment variable that all processes of the machine inherit.
func (m *machine) marker() string { return "BATON_TEST_DEMO=" + m.name }

func (m *machine) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Getenv("BATON_BINARY"), append([]string{"lab", "--name", m.name}, args...)...)
	cmd.Env = append(os.Environ(), m.marker(), "TMPDIR="+m.tmp, restrictionEnv+"="+m.restriction)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if m.restriction != unrestricted {
		cmd.Path, cmd.SysProcAttr.Unshareflags = "/proc/self/exe", syscall.CLONE_NEWNS
	}
	return cmd
}

// processes returns the command lines of the machine's processes by PID.
func (m *machine) processes() map[int]string {
	entries, err := os.ReadDir("/proc")
	noError(m.t, err)
	found := map[int]string{}
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && strings.Contains(readProc(pid, "environ"), m.marker()) {
			found[pid] = readProc(pid, "cmdline")
		}
	}
	return found
}

func (m *machine) assertNoRemains() {
	m.t.Helper()
	if left := m.processes(); len(left) > 0 {
		m.t.Errorf("processes remain: %v", left)
	}
	for _, prefix := range []string{m.tmp + "/baton", "/tmp/baton", "/var/lib/baton-lab/", "/run/", "/run/netns/"} {
		if left, _ := filepath.Glob(prefix + "*" + m.name + "*"); len(left) > 0 {
			m.t.Errorf("files remain: %v", left)
		}
	}
}

// A run is one `baton lab demo` process.
type run struct {
	*machine
	cmd  *exec.Cmd
	log  string
	done chan struct{} // closed when the process has exited
}

func (m *machine) start(flags ...string) *run {
	log, err := os.CreateTemp(m.t.TempDir(), "output")
	noError(m.t, err)
	defer log.Close()
	r := &run{m, m.command(m.t.Context(), append([]string{"demo"}, flags...)...), log.Name(), make(chan struct{})}
	r.cmd.Stdout, r.cmd.Stderr = log, log
	noError(m.t, r.cmd.Start())
	go func() {
		_ = r.cmd.Wait() // the result is in ProcessState
		close(r.done)
	}()
	m.t.Cleanup(func() { <-r.done })
	return r
}

func (r *run) output() string {
	b, err := os.ReadFile(r.log)
	noError(r.t, err)
	return string(b)
}

// waitUntil polls the condition for as long as the demo runs. The demo has its own timeouts.
func (r *run) waitUntil(what string, isTrue func() bool) {
	r.t.Helper()
	for !isTrue() {
		select {
		case <-r.done:
			r.t.Fatalf("the demo ended before %s:\n%s", what, r.output())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// waitForAgent returns the PID of an agent. The servers have started before it.
func (r *run) waitForAgent() (agent int) {
	r.t.Helper()
	r.waitUntil("an agent runs", func() bool {
		for pid, command := range r.processes() {
			if strings.Contains(command, " run --config ") {
				agent = pid
			}
		}
		return agent != 0
	})
	return agent
}

func (r *run) assertOutput(patterns ...string) {
	r.t.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(r.output()) {
			r.t.Fatalf("the output does not match %q:\n%s", p, r.output())
		}
	}
}

func (r *run) assertExitCode(want int) {
	r.t.Helper()
	if <-r.done; r.cmd.ProcessState.ExitCode() != want {
		r.t.Fatalf("%s, want exit code %d:\n%s", r.cmd.ProcessState, want, r.output())
	}
}

// assertFails checks that the demo ends with an error of one line.
func (r *run) assertFails(pattern string) {
	r.t.Helper()
	r.assertExitCode(1)
	r.assertOutput("baton: .*" + pattern + ".*\n$")
}

// assertComplete checks that the demo shows a failover, a switchover and equal data, and cleans up.
func (r *run) assertComplete(mode string) {
	r.t.Helper()
	r.assertExitCode(0)
	r.t.Log(regexp.MustCompile("Mode: .*").FindString(r.output()))
	const lossless = `: db\d to db\d.*\n.* [1-9]\d* writes acknowledged, 0 lost, no split-brain`
	r.assertOutput("Mode: "+mode, "failover"+lossless, "switchover"+lossless, `(?s)(db\d: equal to db\d .*){2}`)
	r.assertNoRemains()
}

// readProc returns a file of a process, or "" if the process has exited.
func readProc(pid int, file string) string {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	return strings.ReplaceAll(string(b), "\x00", " ")
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
