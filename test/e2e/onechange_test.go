package e2e_test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestOneChangeForAllNodes: what belongs to the cluster is changed once, under writes that do
// not notice. What one node refuses changes nothing, and one that was away takes it over.
func TestOneChangeForAllNodes(t *testing.T) {
	t.Parallel()
	l := up(t, lab.Options{})
	primary := primaryOf(t, l)
	if err := l.WaitSteady(inTime(t)); err != nil {
		t.Fatal(err)
	}
	away := l.DataNodes()[0]
	if away == primary {
		away = l.DataNodes()[1]
	}

	underWrites := func(do func()) {
		t.Helper()
		c, err := l.Load.Start(inTime(t), load.Options{})
		if err != nil {
			t.Fatal(err)
		}
		do()
		v, err := l.Load.Judge(inTime(t), c.Stop(), lab.WholeRun(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		sound(t, v)
		stayed(t, primary, v)
		if len(v.Connects.Failed) != 0 || v.Connects.Logins != 0 {
			t.Errorf("clients noticed: connects failed %v, %d logins ended", v.Connects.Failed, v.Connects.Logins)
		}
		t.Logf("longest time without an acknowledgement: %.0f ms", v.OutageMS)
	}
	change := func(args ...string) (string, error) {
		t.Helper()
		args = append([]string{"config"}, append(args, "--socket", l.ControlSocket(primary))...)
		began := time.Now()
		out, err := exec.CommandContext(inTime(t), rig.binary, args...).CombinedOutput()
		t.Logf("baton %s: %v after %s\n%s", strings.Join(args, " "), err, time.Since(began).Round(time.Millisecond), out)
		return string(out), err
	}
	must := func(args ...string) {
		t.Helper()
		if _, err := change(args...); err != nil {
			t.Fatal(err)
		}
	}
	// runWith expects every node to run with these, and to say where they come from.
	runWith := func(version int, want map[string]string) {
		t.Helper()
		err := waitStatus(inTime(t), l, "all nodes run with the same settings", l.Nodes(), func(st api.Status) error {
			for _, n := range st.Nodes {
				if n.ConfigDiffers || len(n.Conditions) > 0 {
					return fmt.Errorf("%s differs: %t, %v", n.Name, n.ConfigDiffers, n.Conditions)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range l.Nodes() {
			out, err := exec.CommandContext(inTime(t), rig.binary, "config", "show", "-o", "json", "--config", l.ConfigFile(n)).Output()
			if err != nil {
				t.Fatal(err)
			}
			var rows []config.Row
			if err := json.Unmarshal(out, &rows); err != nil {
				t.Fatal(err)
			}
			left := len(want)
			for _, r := range rows {
				value, is := want[r.Key]
				if is && r.Value == value && strings.HasSuffix(r.Source, fmt.Sprintf("version %d", version)) {
					left--
				}
			}
			if left > 0 {
				t.Errorf("%s has not all of %v from version %d", n, want, version)
			}
		}
	}

	underWrites(func() { must("set", "detection.failures=4", "--because", "it is reloaded") })
	runWith(1, map[string]string{"detection.failures": "4"})
	underWrites(func() { must("set", "timing.lease=3s", "timing.hang=4s", "--because", "agents are replaced") })
	runWith(2, map[string]string{"detection.failures": "4", "timing.lease": "3s", "timing.hang": "4s"})

	for what, args := range map[string][]string{
		"an impossible value":           {"set", "timing.renew=2900ms"},
		"an interface that nobody has":  {"set", "addresses[" + l.Addresses()[0].String() + "].interface=nowhere0"},
		"what belongs to a single host": {"set", "server.port=3307"},
	} {
		if out, err := change(args...); err == nil || !strings.Contains(out, "nothing is changed") {
			t.Errorf("%s was not refused: %v", what, err)
		}
	}

	if err := l.Agents.Stop(inTime(t), away); err != nil {
		t.Fatal(err)
	}
	if out, err := change("set", "timing.lease=2500ms"); err == nil || !strings.Contains(out, away) {
		t.Errorf("%s is away, and nobody says so: %v", away, err)
	}
	underWrites(func() { must("set", "timing.lease=2500ms", "--without", away) })
	if err := l.Agents.Start(inTime(t), away); err != nil {
		t.Fatal(err)
	}
	runWith(3, map[string]string{"timing.lease": "2.5s"})

	underWrites(func() { must("undo", "1") })
	runWith(4, map[string]string{"detection.failures": "4"})
	if st, err := l.Agents.Status(inTime(t), primary); err != nil || st.Lease.LengthMS != 2000 {
		t.Errorf("the lease is not that of version 1 again: %+v, %v", st.Lease, err)
	}
	moved(t, drill(t, l, "crash", ""))
}

// TestOneChangeMovesTheRoleOnlyIfAsked: clients find an address by the BGP sessions of the
// primary's agent, so it is not replaced while it is that.
func TestOneChangeMovesTheRoleOnlyIfAsked(t *testing.T) {
	rare(t)
	l := withEndpoints(t, "bgp")
	primary := primaryOf(t, l)
	change := func(args ...string) (string, error) {
		args = append([]string{"config", "set", "timing.lease=3s", "--socket", l.ControlSocket(primary)}, args...)
		out, err := exec.CommandContext(inTime(t), rig.binary, args...).CombinedOutput()
		t.Logf("%v: %v\n%s", args, err, out)
		return string(out), err
	}
	if out, err := change(); err == nil || !strings.Contains(out, "BGP sessions end") {
		t.Fatalf("nothing was said of it: %v", err)
	}
	c, err := l.Load.Start(inTime(t), load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := change("--hand-over"); err != nil {
		t.Error(err)
	}
	v, err := l.Load.Judge(inTime(t), c.Stop(), lab.WholeRun(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	moved(t, v)
}
