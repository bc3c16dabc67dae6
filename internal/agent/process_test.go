package agent

import (
	"log/slog"
	"os/exec"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/platform/proc"
)

// killable is a process that was found as the server's and that nobody watches, with what
// the agent's loop is told of it.
func killable(t *testing.T) (*serverProcess, *exec.Cmd, *[]proc.Kind) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sleep", "600")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	id, err := proc.Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}

	var told []proc.Kind
	return &serverProcess{looked: true, id: id, alive: true, log: slog.New(slog.DiscardHandler),
		noticed: func(k proc.Kind) { told = append(told, k) }}, cmd, &told
}

// TestAKilledServerIsExitingAtOnce: were it alive until the kernel shows otherwise, it would
// be fenced again and again meanwhile, at real-time priority.
func TestAKilledServerIsExitingAtOnce(t *testing.T) {
	p, cmd, told := killable(t)
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}

	if p.Alive() || !slices.Equal(*told, []proc.Kind{proc.Exiting}) {
		t.Errorf("alive: %t, and the loop was told %v", p.Alive(), *told)
	}
	if p.Gone() {
		t.Error("it counts as gone before the kernel has said so: its data could be touched")
	}
	if err := cmd.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("it ended with %v", err)
	}
}

func TestAServerThatIsGoneStaysSoWhenItIsKilled(t *testing.T) {
	p, _, told := killable(t)
	p.set(proc.Gone)

	if err := p.Kill(); err != nil || !p.Gone() || len(*told) > 0 {
		t.Errorf("it says %v; gone: %t, and the loop was told %v", err, p.Gone(), *told)
	}
}

// TestAnUnknownServerIsNotCalledKilled: one has followed the known one, and takes no connections.
func TestAnUnknownServerIsNotCalledKilled(t *testing.T) {
	p, _, _ := killable(t)
	p.set(proc.Gone)
	p.unclear = true

	if err := p.Kill(); err == nil || !p.Alive() {
		t.Errorf("it says %v; alive: %t", err, p.Alive())
	}
}
