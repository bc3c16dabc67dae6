package lab

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab/load"
)

// testTimeout is how long a test waits for an expected event.
const testTimeout = time.Minute

// newTestLab creates a lab that is removed when the test ends.
func newTestLab(t *testing.T, o Options) *Lab {
	t.Helper()
	testsuite.RequireRoot(t)
	if o.Manager == ManagerKeepalived {
		endpointtest.FindProgram(t, "keepalived")
	}
	for _, program := range []string{"mariadbd", "nft", "ip"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("NEEDS %s, which is not installed: scripts/setup.sh installs it", program)
		}
	}

	dir, err := os.MkdirTemp("", "blab")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	o.Name, o.Dir = fmt.Sprintf("t%d", os.Getpid()), dir
	l, err := Up(t.Context(), o, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			if saved, err := l.SaveLogs(""); err == nil {
				t.Logf("logs are in %s", saved)
			}
		}
		if err := l.Down(context.Background()); err != nil {
			t.Error(err)
		}
	})

	return l
}

func startLoad(t *testing.T, l *Lab) *load.Client {
	t.Helper()
	c, err := l.Load.Start(t.Context(), load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Stop() })
	return c
}

// waitForAck waits for an acknowledged write that was sent after the call and satisfies want.
func waitForAck(t *testing.T, c *load.Client, what string, want func(load.Ack) bool) load.Ack {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	a, err := c.WaitForAck(ctx, c.Now(), want)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	return a
}

func anyAck(load.Ack) bool { return true }

func injectFault(t *testing.T, l *Lab, fault, target string) {
	t.Helper()
	f, err := FaultByName(fault)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Faults.Inject(t.Context(), f, target); err != nil {
		t.Fatal(err)
	}
}

// TestLab_InjectsAndRevertsFaultsWithoutAgents injects and heals the faults that need no agent.
func TestLab_InjectsAndRevertsFaultsWithoutAgents(t *testing.T) {
	l := newTestLab(t, Options{Manager: ManagerNone, Routed: true})
	again, err := Open(Options{Name: l.Name, Dir: l.Dir})
	if err != nil {
		t.Fatal(err)
	}
	l = again // as another invocation of baton lab would
	c := startLoad(t, l)
	if a := waitForAck(t, c, "before the first fault", anyAck); l.nodeByServerID(a.Server) != "db1" {
		t.Fatalf("%+v was acknowledged by %s, want db1", a, l.nodeByServerID(a.Server))
	}
	for _, fault := range []string{"crash", "link", "freeze", "partition", "partition-in", "partition-out", "power"} {
		broken := c.Now()
		injectFault(t, l, fault, "db1")
		if err := WaitUntil(t.Context(), "clients see a failed statement", func(context.Context) error {
			if len(load.CountFailures(c.Journal(), broken)) == 0 {
				return fmt.Errorf("%s: no statement failed", fault)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}

		if f, _ := FaultByName(fault); l.Faults.Validate(f, "db1") == nil {
			t.Errorf("Validate accepted %s on a host where it is already active", fault)
		}
		healed, err := l.Faults.Heal(t.Context())
		if err != nil || len(healed) != 1 {
			t.Fatalf("heal %s: %v, %v", fault, healed, err)
		}
		if fault == "power" { // powering on twice must work, because two faults can power off the same host
			if err := l.Power.powerOn(t.Context(), "db1"); err != nil {
				t.Fatal(err)
			}
		}

		// Without a manager, the test must make the restarted server writable and restore its VIPs.
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		if err := l.Servers.Exec(ctx, "db1", "SET GLOBAL read_only=OFF"); err != nil {
			t.Fatal(err)
		}
		if fault == "power" {
			if err := l.VIPs.addTo(ctx, "db1"); err != nil {
				t.Fatal(err)
			}
		}

		waitForAck(t, c, "after healing "+fault, anyAck)
		cancel()
	}

	j := c.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := WaitUntil(ctx, "the replicas replicate again", l.Replication.Check); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Evaluate(ctx, j, WholeRun(), math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	if v.Lost != 0 || v.DoubleWriters != 0 || v.Primary != "db1" || v.Acknowledged == 0 {
		t.Errorf("verdict: %+v", v)
	}
	t.Logf("verdict: %+v", v)
}

// TestLab_DetectsSplitBrainAndLostWrites deliberately causes a split-brain and lost writes, to
// show that the lab detects both.
func TestLab_DetectsSplitBrainAndLostWrites(t *testing.T) {
	l := newTestLab(t, Options{Manager: ManagerNone})
	c := startLoad(t, l)
	waitForAck(t, c, "before", anyAck)

	// Half of the clients stay on db1, and the others are routed to db2.
	injectFault(t, l, "partition-split", "db1")
	if err := l.Servers.Exec(t.Context(), "db2", "STOP SLAVE", "SET GLOBAL read_only=OFF"); err != nil {
		t.Fatal(err)
	}
	if err := l.VIPs.addTo(t.Context(), "db2"); err != nil {
		t.Fatal(err)
	}

	// The VIP move was not announced, so the clients would use their cached neighbor entries for 30
	// s.
	if out, err := exec.CommandContext(t.Context(), "ip", "-n", l.Network.Namespace("cl"), "neigh", "flush", "dev",
		"eth0").CombinedOutput(); err != nil {
		t.Fatalf("flush the neighbor cache of the client host: %v: %s", err, out)
	}
	for range 2 {
		for _, node := range []string{"db2", "db1"} {
			waitForAck(t, c, "writes on both sides of the partition", func(a load.Ack) bool { return l.nodeByServerID(a.Server) == node })
		}
	}

	j := c.Stop()
	if err := l.Servers.Exec(t.Context(), "db1", "SET GLOBAL read_only=ON"); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Evaluate(t.Context(), j, WholeRun(), math.MaxInt64)
	if err != nil {
		t.Fatal(err)
	}
	if v.Primary != "db2" || v.DoubleWriters == 0 || v.Lost == 0 || v.Lost >= v.Acknowledged {
		t.Errorf("the verdict did not detect the split-brain: %+v", v)
	}
}

func TestLabDown_RemovesAllLabResources(t *testing.T) {
	l := newTestLab(t, Options{Manager: ManagerNone})
	injectFault(t, l, "freeze", "db2")
	injectFault(t, l, "power", "db3")
	dir := l.Dir
	if err := l.Down(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("%s still exists: %v", dir, err)
	}
	if left, err := l.Network.Namespaces(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("namespaces left: %v, %v", left, err)
	}
	out, err := exec.Command("ps", "-eo", "args").Output()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(out), dir) {
		t.Errorf("processes left:\n%s", out)
	}

	// The cleanup of newTestLab calls Down again, so recreate an empty lab directory for it.
	if err := os.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := l.save(); err != nil {
		t.Fatal(err)
	}
}

// TestKeepalivedBaseline_FailsOver shows that the lab works without Baton.
func TestKeepalivedBaseline_FailsOver(t *testing.T) {
	l := newTestLab(t, Options{Manager: ManagerKeepalived})
	f, err := FaultByName("crash")
	if err != nil {
		t.Fatal(err)
	}
	r, err := l.Bench(t.Context(), f, 1, load.Options{}, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	if r.Runs != 1 || r.OutageMS.Min <= 0 || r.Acknowledged == 0 {
		t.Errorf("result: %+v", r)
	}
	agents, err := FaultByName("agent-kill")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Bench(t.Context(), agents, 1, load.Options{}, t.Output()); err == nil {
		t.Error("agent-kill was accepted, although there is no agent")
	}
}
