//go:build lab

package e2e_test

import (
	"context"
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

// TestConfigSet_AppliesToAllNodes changes cluster-wide settings with one command, without affecting
// clients that write. If one node rejects a change, no node applies it. A node that was offline
// applies the change when it returns.
func TestConfigSet_AppliesToAllNodes(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{})
	primary := currentPrimary(t, l)
	if err := l.WaitSteady(testContext(t)); err != nil {
		t.Fatal(err)
	}
	offlineNode := l.DataNodes()[0]
	if offlineNode == primary {
		offlineNode = l.DataNodes()[1]
	}

	underWrites := func(do func()) {
		t.Helper()
		c, err := l.Load.Start(testContext(t), load.Options{})
		if err != nil {
			t.Fatal(err)
		}
		do()
		v, err := l.Load.Evaluate(testContext(t), c.Stop(), lab.WholeRun(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		assertSafetyGuarantees(t, v)
		assertPrimaryUnchanged(t, primary, v)
		if len(v.Connects.Failed) != 0 || v.Connects.AbortedLogins != 0 {
			t.Errorf("clients were affected: failed connection attempts %v, %d interrupted logins", v.Connects.Failed, v.Connects.AbortedLogins)
		}
		t.Logf("longest time without an acknowledged write: %.0f ms", v.OutageMS)
	}
	change := func(args ...string) (string, error) {
		t.Helper()
		args = append([]string{"config"}, append(args, "--socket", l.ControlSocket(primary))...)
		began := time.Now()
		out, err := exec.CommandContext(testContext(t), testEnv.binary, args...).CombinedOutput()
		t.Logf("baton %s: %v after %s\n%s", strings.Join(args, " "), err, time.Since(began).Round(time.Millisecond), out)
		return string(out), err
	}
	must := func(args ...string) {
		t.Helper()
		if _, err := change(args...); err != nil {
			t.Fatal(err)
		}
	}
	// assertSettings checks that every node uses the wanted settings and reports the given version
	// as their source.
	assertSettings := func(version int, want map[string]string) {
		t.Helper()
		err := waitStatus(testContext(t), l, "all nodes run with the same settings", l.Nodes(), func(st api.Status) error {
			for _, n := range st.Nodes {
				if n.ConfigDiffers || len(n.Conditions) > 0 {
					return fmt.Errorf("node %s: settings differ=%t, conditions %v", n.Name, n.ConfigDiffers, n.Conditions)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range l.Nodes() {
			out, err := exec.CommandContext(testContext(t), testEnv.binary, "config", "show", "-o", "json", "--config", l.ConfigFile(n)).Output()
			if err != nil {
				t.Fatal(err)
			}
			var rows []config.KeyValueRow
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
				t.Errorf("%s lacks some of the settings %v from version %d", n, want, version)
			}
		}
	}

	underWrites(func() { must("set", "detection.failures=4", "--because", "it is reloaded") })
	assertSettings(1, map[string]string{"detection.failures": "4"})
	underWrites(func() { must("set", "timing.lease=3s", "timing.hang=4s", "--because", "agents are replaced") })
	assertSettings(2, map[string]string{"detection.failures": "4", "timing.lease": "3s", "timing.hang": "4s"})

	for what, args := range map[string][]string{
		"an invalid value":        {"set", "timing.renew=2900ms"},
		"a nonexistent interface": {"set", "addresses[" + l.WriterVIPs()[0].String() + "].interface=nowhere0"},
		"a host-specific setting": {"set", "server.port=3307"},
	} {
		if out, err := change(args...); err == nil || !strings.Contains(out, "nothing was changed") {
			t.Errorf("%s was not rejected: %v", what, err)
		}
	}

	if err := l.Agents.Stop(testContext(t), offlineNode); err != nil {
		t.Fatal(err)
	}
	if out, err := change("set", "timing.lease=2500ms"); err == nil || !strings.Contains(out, offlineNode) {
		t.Errorf("want an error that names the offline node %s, got %v", offlineNode, err)
	}
	underWrites(func() { must("set", "timing.lease=2500ms", "--without", offlineNode) })
	if err := l.Agents.Start(testContext(t), offlineNode); err != nil {
		t.Fatal(err)
	}
	assertSettings(3, map[string]string{"timing.lease": "2.5s"})

	underWrites(func() { must("undo", "1") })
	assertSettings(4, map[string]string{"detection.failures": "4"})
	noError(t, lab.WaitUntil(testContext(t), "the history records the restored version", func(context.Context) error {
		if history, err := runBaton(t, l, primary, "config", "history", "-o", "json"); !strings.Contains(history, `"restores": 1`) {
			return fmt.Errorf("%v: %s", err, history)
		}
		return nil
	}))
	// The status reports another duration while the lease is renewed through the store.
	noError(t, waitStatus(testContext(t), l, "the lease has the duration of version 1", []string{primary}, func(st api.Status) error {
		if st.Lease.LengthMS != 2000 {
			return fmt.Errorf("the lease is %+v", st.Lease)
		}
		return nil
	}))
	assertPrimaryChanged(t, runFaultUnderLoad(t, l, "crash", ""))
}

// TestConfigSet_SwitchesOverOnlyWithHandOverFlag changes a setting that requires an agent restart.
// Clients reach the VIP through the BGP sessions of the primary's agent, so that agent must not be
// restarted while its node is primary.
func TestConfigSet_SwitchesOverOnlyWithHandOverFlag(t *testing.T) {
	l := startLabWithEndpoints(t, "bgp")
	primary := currentPrimary(t, l)
	change := func(args ...string) (string, error) {
		args = append([]string{"config", "set", "timing.lease=3s", "--socket", l.ControlSocket(primary)}, args...)
		out, err := exec.CommandContext(testContext(t), testEnv.binary, args...).CombinedOutput()
		t.Logf("%v: %v\n%s", args, err, out)
		return string(out), err
	}
	if out, err := change(); err == nil || !strings.Contains(out, "BGP sessions end") {
		t.Fatalf("want a rejection that mentions the BGP sessions, got %v", err)
	}
	c := startClients(t, l, load.Options{})
	if _, err := change("--hand-over"); err != nil {
		t.Error(err)
	}
	v, err := l.Load.Evaluate(testContext(t), c.Stop(), lab.WholeRun(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	assertPrimaryChanged(t, v)
}
