//go:build lab

package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// checkHealthyObserverStatus checks the status that an agent in observe mode reports for a cluster
// with the healthy primary db1. Exactly the nodes in unprivileged must report missing privileges.
func checkHealthyObserverStatus(st api.Status, unprivileged ...cluster.NodeName) error {
	w := st.ObservePlan
	switch {
	case st.HasRecord:
		return fmt.Errorf("unexpected cluster record with epoch %d", st.Epoch)
	case w == nil || !w.Inferred || w.Primary != "db1" || !slices.Equal(w.Replicas, []cluster.NodeName{"db2", "db3"}):
		return fmt.Errorf("unexpected observed topology: %+v", w)
	case w.Changes || w.Failover != nil:
		return fmt.Errorf("the agent plans an unexpected change: %s %s", w.Reason, w.Detail)
	case w.Bootstrap == nil || w.Bootstrap.Primary != "db1":
		return fmt.Errorf("unexpected bootstrap plan: %+v", w.Bootstrap)
	case w.IfLost == nil || w.IfLost.Candidate == "" || w.DataLossRisk == "":
		return fmt.Errorf("unexpected failover preview for the loss of db1: %+v (%s)", w.IfLost, w.DataLossRisk)
	}

	for _, r := range st.Nodes {
		if len(r.PlannedSteps) == 0 || slices.Contains(unprivileged, r.Name) != slices.ContainsFunc(r.MissingPrerequisites,
			func(l string) bool { return strings.Contains(l, "privilege") }) {
			return fmt.Errorf("unexpected plan for %s: steps %v, missing prerequisites %v", r.Name, r.PlannedSteps, r.MissingPrerequisites)
		}
	}
	return nil
}

// TestObserveMode_ChangesNothing lets agents in observe mode watch a running cluster and then a
// crash of its primary. They must report their plans without changing any host or server. The test
// compares each node with a snapshot taken while the agents were stopped, and checks in MariaDB's
// general log that they sent only read statements. The agent of db3 has no write privileges and
// must report that.
func TestObserveMode_ChangesNothing(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, Observe: true})
	ctx := testContext(t)
	before := map[string]string{}
	for _, n := range l.DataNodes() {
		if err := l.Agents.Stop(ctx, n); err != nil {
			t.Fatal(err)
		}
	}
	if err := revokeAgentWritePrivileges(ctx, l, "db3"); err != nil {
		t.Fatal(err)
	}
	for _, n := range l.DataNodes() {
		if err := enableGeneralLog(ctx, l, n); err != nil {
			t.Fatal(err)
		}
		before[n] = mustSnapshotNodeState(t, l, n)
	}
	for _, n := range l.DataNodes() {
		if err := l.Agents.Start(ctx, n); err != nil {
			t.Fatal(err)
		}
	}
	unchanged := func(nodes ...string) {
		t.Helper()
		if err := waitForAgentPolls(ctx, l, 2); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			if now := mustSnapshotNodeState(t, l, n); now != before[n] {
				t.Errorf("the state of %s has changed. Before:\n%s\nnow:\n%s", n, before[n], now)
			}
			all, nonReads, err := loggedAgentStatements(ctx, l, n)
			if err != nil {
				t.Fatal(err)
			}
			if all == 0 || len(nonReads) > 0 {
				t.Errorf("Baton's accounts sent %d statements to %s, and these are not read-only: %q", all, n, nonReads)
			}
		}
	}
	err := waitStatus(ctx, l, "all agents report their plans", l.Nodes(),
		func(st api.Status) error { return checkHealthyObserverStatus(st, "db3") })
	if err != nil {
		t.Fatal(err)
	}
	unchanged(l.DataNodes()...)

	crash, err := lab.FaultByName("crash")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Faults.Inject(ctx, crash, "db1"); err != nil {
		t.Fatal(err)
	}
	err = waitStatus(ctx, l, "all agents plan a failover", l.Nodes(), func(st api.Status) error {
		w := st.ObservePlan
		if w == nil || !w.Changes || w.Reason != cluster.PrimaryResigned || w.Failover == nil ||
			!slices.Contains([]cluster.NodeName{"db2", "db3"}, w.Failover.Candidate) {
			return fmt.Errorf("the agent's plan is %+v", w)
		}
		for _, r := range st.Nodes {
			if r.Name == w.Failover.Candidate && !slices.Contains(r.PlannedSteps, "read_only off") {
				return fmt.Errorf("%s is the failover candidate, but its planned steps are %q", r.Name, r.PlannedSteps)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	unchanged("db2", "db3")
	if w := l.Servers.WritableNodes(ctx); len(w) > 0 {
		t.Errorf("the servers %v were made writable in observe mode", w)
	}
	for _, n := range l.Nodes() {
		if st, err := l.Agents.Status(ctx, n); err != nil || st.HasRecord {
			t.Errorf("%s has a cluster record with epoch %d, want none (error: %v)", n, st.Epoch, err)
		}
	}
}

func mustSnapshotNodeState(t *testing.T, l *lab.Lab, node string) string {
	t.Helper()
	f, err := snapshotNodeState(testContext(t), l, node)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// TestObserveMode_CanChangeToActiveUnderLoad switches the agents from observe mode to active mode one by
// one, while clients write continuously to the primary's own address. No server may be restarted
// and no write may fail. One replica uses a source address that is not in the configuration, and
// must use the configured address afterwards. Finally one agent returns to observe mode. The
// cluster must not rely on that node and must fail over without it.
func TestObserveMode_CanChangeToActiveUnderLoad(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB, Observe: true})
	ctx := testContext(t)
	err := waitStatus(ctx, l, "all agents report their plans", l.Nodes(),
		func(st api.Status) error { return checkHealthyObserverStatus(st) })
	if err != nil {
		t.Fatal(err)
	}
	if err := enableGeneralLog(ctx, l, "db2"); err != nil {
		t.Fatal(err)
	}
	byIPv6 := "baton_repl@'fd77::%'"
	if err := l.Servers.Exec(ctx, "db1", "CREATE USER "+byIPv6+" IDENTIFIED BY '"+l.Secrets.Replication+"'",
		"GRANT REPLICATION SLAVE ON *.* TO "+byIPv6); err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Exec(ctx, "db3", "STOP SLAVE", "CHANGE MASTER TO MASTER_HOST = 'fd77::b'", "START SLAVE"); err != nil {
		t.Fatal(err)
	}
	c, err := l.Load.Start(ctx, load.Options{Addresses: []string{l.DirectAddress("db1")},
		ResponseTimeout: 10 * time.Second, ConnectTimeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	activationErr := activateAllAgents(t, l)
	journal := c.Stop()
	if activationErr != nil {
		t.Fatal(activationErr)
	}
	v, err := l.Load.Evaluate(ctx, journal, lab.WholeRun(), 0)
	if err != nil {
		t.Fatal(err)
	}
	assertSafetyGuarantees(t, v)
	if len(v.Failures) > 0 || len(v.Connects.Failed) > 0 || len(v.Reconnects.Failed) > 0 ||
		v.Servers["db1"] != v.Acknowledged {
		t.Errorf("clients were affected: write failures %v, connection failures %v, reconnection failures %v, writes per server %v", v.Failures, v.Connects.Failed,
			v.Reconnects.Failed, v.Servers)
	}

	t.Logf("%d writes; longest time without a write: %.0f ms", v.Acknowledged, v.OutageMS)
	for _, n := range l.DataNodes() {
		if starts, err := countServerStarts(l, n); err != nil || starts != 1 {
			t.Errorf("the server of %s was started %d times, want once (error: %v)", n, starts, err)
		}
	}

	if _, nonReads, err := loggedAgentStatements(ctx, l, "db2"); err != nil || len(nonReads) == 0 {
		t.Errorf("no write statement of the active agent of db2 was detected (error: %v), so TestObserveMode_ChangesNothing cannot detect one either", err)
	}
	if st, err := l.Replication.Status(ctx, "db3"); err != nil ||
		!strings.HasPrefix(l.DirectAddress("db1"), st["Source_Host"]+":") {
		t.Errorf("db3 replicates from %s (error: %v), want %s", st["Source_Host"], err, l.DirectAddress("db1"))
	}
	testObserverAmongActiveNodes(t, l)
}

// activateAllAgents switches the agents to active mode one after the other.
func activateAllAgents(t *testing.T, l *lab.Lab) error {
	ctx := testContext(t)
	for _, n := range l.Nodes() {
		if err := l.Agents.SetMode(ctx, n, cluster.ModeActive); err != nil {
			return err
		}
		err := waitStatus(ctx, l, "the agent is active and the store is healthy", []string{n}, func(st api.Status) error {
			if st.Mode != cluster.ModeActive || st.Online != len(l.Nodes()) || st.Store.Members == 0 ||
				st.Store.Healthy != st.Store.Members {
				return fmt.Errorf("mode %s, %d agents online, %d of %d store members healthy", st.Mode, st.Online,
					st.Store.Healthy, st.Store.Members)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	if err := l.WaitSteady(ctx); err != nil {
		return err
	}
	if p := currentPrimary(t, l); p != "db1" {
		return fmt.Errorf("the primary is %s, want db1, which was writable before the activation", p)
	}
	return nil
}

func testObserverAmongActiveNodes(t *testing.T, l *lab.Lab) {
	ctx := testContext(t)
	if err := l.Agents.SetMode(ctx, "db2", cluster.ModeObserve); err != nil {
		t.Fatal(err)
	}
	err := waitStatus(ctx, l, "db2 is neither in the ack set nor a candidate", []string{"db1", "db3"}, func(st api.Status) error {
		for _, r := range st.Nodes {
			if r.Name == "db2" && !slices.ContainsFunc(r.Conditions,
				func(c cluster.Condition) bool { return c.Reason == cluster.SemiSyncUnexpectedReplica }) {
				return fmt.Errorf("db2 in mode %s does not report that it acknowledges outside the ack set: %v", r.Mode, r.Conditions)
			}
		}

		p := st.Preview
		switch {
		case !slices.Equal(st.Acks.Members, []cluster.NodeName{"db3"}):
			return fmt.Errorf("the ack set is %v", st.Acks.Members)
		case p == nil || p.Switchover.Candidate != "db3":
			return fmt.Errorf("want db3 as the switchover candidate, got preview %+v", p)
		case !slices.ContainsFunc(p.Switchover.Rejected, func(a api.RejectedCandidate) bool {
			return a.Node == "db2" && a.Reason == cluster.RejectedObserveOnly && !a.Eligible
		}):
			return fmt.Errorf("db2 is not rejected as a candidate because of observe mode: %+v", p.Switchover.Rejected)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	crash, err := lab.FaultByName("crash")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Faults.Inject(ctx, crash, "db1"); err != nil {
		t.Fatal(err)
	}
	err = waitStatus(ctx, l, "db3 is primary", []string{"db3", "db2"}, func(st api.Status) error {
		if st.Primary != "db3" || st.Phase == cluster.PhaseElecting {
			return fmt.Errorf("the phase is %s and the primary is %s", st.Phase, st.Primary)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
