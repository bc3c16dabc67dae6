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
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestParseStat_ReadsFieldsOfProcPIDStat(t *testing.T) {
	tail := " 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4711 20"
	for name, tt := range map[string]struct {
		line string
		want procStat
		bad  bool
	}{
		"a plain name":                          {line: "7 (sh) S" + tail, want: procStat{'S', 3, 11 + 12, 4711, 17}},
		"a name with a parenthesis and a space": {line: "7 (a) b) T" + tail, want: procStat{'T', 3, 11 + 12, 4711, 17}},
		"no command":                            {line: "7 sh S" + tail, bad: true},
		"truncated line":                        {line: "7 (sh) S 1 2", bad: true},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := parseStat([]byte(tt.line))
			if (err != nil) != tt.bad || got != tt.want {
				t.Errorf("parseStat(%q) = %v, %v", tt.line, got, err)
			}
		})
	}
}

// newTestNamespace creates a network namespace for one test.
func newTestNamespace(t *testing.T) string {
	t.Helper()
	testsuite.RequireRoot(t)
	name := fmt.Sprintf("baton-proctest-%d", os.Getpid())
	if out, err := exec.Command("ip", "netns", "add", name).CombinedOutput(); err != nil {
		t.Fatalf("add namespace: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("ip", "netns", "del", name).CombinedOutput(); err != nil {
			t.Errorf("remove namespace: %v: %s", err, out)
		}
	})
	return name
}

func TestProcess_CanBeFoundFrozenAndKilled(t *testing.T) {
	ns, lab := newTestNamespace(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	p, err := Start(Spec{LabDir: lab, Name: "db1-server", Namespace: ns, Args: []string{"tail", "-f", "/dev/null"},
		Log: filepath.Join(lab, "log")})
	if err != nil {
		t.Fatal(err)
	}
	if q, ok := Lookup(lab, "db1-server"); !ok || q != p {
		t.Fatalf("recorded %v, %v; want %v", q, ok, p)
	}
	if err := p.Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for !p.IsStopped() {
		if ctx.Err() != nil {
			t.Fatal("the process did not stop after SIGSTOP")
		}
	}

	if !p.IsAlive() {
		t.Error("IsAlive returned false for a frozen process")
	}
	if err := p.Kill(ctx); err != nil {
		t.Fatal(err)
	}
	if p.IsAlive() {
		t.Error("the process is alive after Kill")
	}
	if err := p.Signal(0); err != nil {
		t.Errorf("signaling an exited process failed: %v", err)
	}
}

func TestSignal_SkipsReusedPID(t *testing.T) {
	cmd := exec.Command("cat")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stat, err := readStat(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	other := Process{PID: cmd.Process.Pid, StartTime: stat.start - 1}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := other.Kill(ctx); err != nil {
		t.Errorf("killing an exited process failed: %v", err)
	}
	if !(Process{PID: cmd.Process.Pid, StartTime: stat.start}).IsAlive() {
		t.Error("killed a different process with the same PID")
	}
	in.Close()
	if err := cmd.Wait(); err != nil {
		t.Errorf("the unrelated process exited with %v", err)
	}
}

func TestKillLabProcesses_KillsOnlyOwnDescendants(t *testing.T) {
	ns, lab := newTestNamespace(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()

	// The shell starts two children that the lab has not recorded.
	fifo := filepath.Join(lab, "fifo")
	script := "mkfifo " + fifo + "; cat " + fifo + " & cat " + fifo + " & wait"
	parent, err := Start(Spec{LabDir: lab, Name: "db1-agent", Namespace: ns, Args: []string{"sh", "-c", script},
		Log: filepath.Join(lab, "log")})
	if err != nil {
		t.Fatal(err)
	}
	other, err := Start(Spec{LabDir: t.TempDir(), Name: "x", Namespace: ns, Args: []string{"tail", "-f", "/dev/null"},
		Log: filepath.Join(lab, "other")})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Kill(context.Background()) //nolint:errcheck // checked below
	for {
		ps, err := findLabProcesses(lab, ns)
		if err != nil {
			t.Fatal(err)
		}
		if len(ps) == 3 {
			break
		}
		if ctx.Err() != nil {
			t.Fatalf("%d processes are marked, want the shell and its two children", len(ps))
		}
	}

	if err := KillLabProcesses(ctx, lab, ns); err != nil {
		t.Fatal(err)
	}
	if ps, err := findLabProcesses(lab, ""); err != nil || len(ps) != 0 {
		t.Errorf("processes remain after the kill: %v, %v", ps, err)
	}
	if parent.IsAlive() {
		t.Error("the parent process is still alive")
	}
	if !other.IsAlive() {
		t.Error("a process of another lab was killed")
	}
}

// TestKillLabProcesses_FindsOrphanedChildBySessionID uses a child whose parent has exited. The
// child's environment is empty, as if it had been overwritten with a process title.
func TestKillLabProcesses_FindsOrphanedChildBySessionID(t *testing.T) {
	ns, lab := newTestNamespace(t), t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	parent, err := Start(Spec{LabDir: lab, Name: "w1-nginx", Namespace: ns, Log: filepath.Join(lab, "log"),
		Args: []string{"sh", "-c", "env -i tail -f /dev/null & echo $! >" + filepath.Join(lab, "pid.new") + "; mv " +
			filepath.Join(lab, "pid.new") + " " + filepath.Join(lab, "pid")}})
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(lab, "pid"))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	stat, err := readStat(pid)
	if err != nil {
		t.Fatal(err)
	}
	child := Process{PID: pid, StartTime: stat.start}
	if elsewhere, err := findLabProcesses(t.TempDir(), ""); err != nil || slices.Contains(elsewhere, child) {
		t.Errorf("the child was attributed to another lab: %v, %v", elsewhere, err)
	}
	if err := KillLabProcesses(ctx, lab, ""); err != nil {
		t.Fatal(err)
	}
	if child.IsAlive() {
		t.Error("the child process is still alive")
		_ = child.Signal(unix.SIGKILL)
	}
}

// startOrphan starts a process whose parent started a session and then exited.
func startOrphan(t *testing.T) (parent, child Process) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command("sh", "-c", "tail -f /dev/null >/dev/null 2>&1 & echo $!; read wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Stdout = &out
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stat, err := readStat(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	in.Close()
	_ = cmd.Wait() // the exit status of read at EOF does not matter
	pid, err := strconv.Atoi(strings.TrimSpace(out.String()))
	if err != nil {
		t.Fatal(err)
	}
	of, err := readStat(pid)
	if err != nil {
		t.Fatal(err)
	}
	child = Process{PID: pid, StartTime: of.start}
	t.Cleanup(func() {
		if !child.IsAlive() {
			t.Error("the unrelated process was killed")
		}
		if err := child.Signal(unix.SIGKILL); err != nil {
			t.Error(err)
		}
	})

	return Process{PID: cmd.Process.Pid, StartTime: stat.start}, child
}

// TestFindLabProcesses_IgnoresReusedSessionID covers PID reuse after a reboot, or after a lab
// process and its whole session have ended. An unrelated process with the same PID has started a
// session, exited and left a child, which must not be killed.
func TestFindLabProcesses_IgnoresReusedSessionID(t *testing.T) {
	here, err := inodeOf("/proc/self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	boot, err := bootID()
	if err != nil {
		t.Fatal(err)
	}
	parent, child := startOrphan(t)
	for name, tt := range map[string]struct {
		recorded processRecord
		ours     bool
	}{
		"the session belongs to the lab":                      {processRecord{parent, boot, here}, true},
		"the record is from an earlier boot":                  {processRecord{parent, "5f0c2a1e", here}, false},
		"the record has no boot ID":                           {processRecord{parent, "", here}, false},
		"the process is outside the lab's network namespaces": {processRecord{parent, boot, here + 1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			lab := t.TempDir()
			b, err := json.Marshal(tt.recorded)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(os.Mkdir(filepath.Join(lab, "processes"), 0o700),
				os.WriteFile(recordPath(lab, "w1-nginx"), b, 0o600)); err != nil {
				t.Fatal(err)
			}
			found, err := findLabProcesses(lab, "")
			if err != nil {
				t.Fatal(err)
			}
			if slices.Contains(found, child) != tt.ours {
				t.Errorf("found %v; child %v should be included: %v", found, child, tt.ours)
			}
			if tt.ours {
				return
			}
			if err := KillLabProcesses(t.Context(), lab, ""); err != nil {
				t.Error(err)
			}
		})
	}
}
