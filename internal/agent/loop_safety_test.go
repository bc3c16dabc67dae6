package agent

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/reclone"
	"github.com/baton-db/baton/internal/agent/verify"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// newPrimaryLoop returns the main loop of db1, which is the primary in epoch 5 at record revision
// 51.
func newPrimaryLoop() *mainLoop {
	s := cluster.Settings{
		Nodes: []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole},
			{Name: "db3", Role: cluster.DataRole}},
		Lease: time.Second, RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond,
		Durability: cluster.Lossless, Acks: 1,
	}
	l := &mainLoop{Node: node.Node{Self: "db1", Settings: s, Cache: node.NewClusterCache(), Conditions: node.Conditions{}},
		log: slog.New(slog.DiscardHandler), wallClock: time.Now,
		voter: &leaseVoter{}, renewer: &leaseRenewer{holder: node.LeaseHolder{Settings: s, Self: "db1"}}, storeLiveness: &storeLiveness{}, stepQueues: &stepQueueRunner{},
		endpoints: &endpointmgr.Manager{}, hooks: &hooks.Set{}}
	l.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1",
		Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}}
	l.Cache.RecordRev = 51
	return l
}

// db3 was cut off earlier at position 50 and has returned since. It is now cut off again, and the
// kernel poll reports the cut before the step has read the position, or after the step was
// cancelled. The old position must not be reused: transactions that db3 acknowledged after 50 may
// exist on no other replica.
func TestReplicationBlock_RequiresFreshGTIDPosition(t *testing.T) {
	l := newPrimaryLoop()
	l.PositionAfterBlock = gtid.MustParse("0-1-50")
	l.onGateState(node.GateState{Mode: reconcile.GateOpenLeased, BlockedReplicas: []cluster.NodeName{"db3"}})
	if f := l.LocalFact(); slices.Contains(f.CutReplicas, "db3") && !f.CutPosition.IsZero() {
		t.Errorf("the fact says that db3 is cut at %s, which is the position of an earlier cut", f.CutPosition)
	}
}

// The primary lets a node replicate again once the node reports, for the current record, that it
// does not acknowledge. Here a step for an earlier record is still about to enable
// acknowledgements, so the fact must not name the current record yet.
func TestPublishedNodeState_OmitsRecordRevisionWhileOutdatedStepRuns(t *testing.T) {
	l := newPrimaryLoop()
	l.Self = "db3"
	l.Cache.Record.Quorums[0].Members = []cluster.NodeName{"db2"}
	l.stepQueues.MarkStarted(reconcile.Step{StepKind: reconcile.StepReplicate, Lane: reconcile.LaneServer, Epoch: 5, Node: "db1", On: true})
	if f := l.LocalFact(); f.RecordRev == 51 {
		t.Error("the fact claims that this node has acted on revision 51 while a replicate step of an earlier one runs")
	}
}

// The gate is open for the rest of the previous agent's lease. The new agent holds the lease and
// must extend the gate, or the gate closes and blocks clients.
func TestRestartedAgent_KeepsFirewallGateOpen(t *testing.T) {
	l := newPrimaryLoop()
	now := clock.Now()
	l.renewer.holder.Current = lease.Lease{Epoch: 5, ExpiresAt: now.Add(time.Minute)}
	l.Server = cluster.ServerFact{State: cluster.ServerUp, SemiSyncSource: cluster.SemiSyncFact{Enabled: true}}
	l.onGateState(node.GateState{Mode: reconcile.GateOpenLeased})
	if plan := reconcile.Next(l.ReconcileInput(l.tickInput(now))); !plan.HasStep(reconcile.StepGateLease) {
		t.Errorf("no step extends the gate: %v", plan.Steps)
	}
}

// Each renewal states the holder's lease length, and the other nodes wait at least that long.
func TestLeaseRenewal_IncludesLeaseDurationOfPrimary(t *testing.T) {
	l := newPrimaryLoop()
	l.renewer.setDesiredEpoch(5, &node.ClusterCache{RecordRev: 51})
	if sent := l.renewer.nextRenewal().Lease; sent.Length != time.Second {
		t.Errorf("the renewal has length %s, want 1s", sent.Length)
	}
	l.Cache.UpdateLease(cluster.Lease{Epoch: 5, Holder: "db2", Length: 10 * time.Second}, 90, clock.Now())
	if got := l.Cache.Lease.Length; got != 10*time.Second {
		t.Errorf("after a renewal for 10 s, the node waits %s", got)
	}
}

// A primary was replaced because its disk was full, and the disk was then fixed. If the failure
// were not cleared, the node would be replaced again as soon as it became the primary.
func TestWriteProbe_ClearsFailureAfterDemotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newPrimaryLoop()
		l.WriteError = "disk full"
		l.Cache.Record.Primary = "db2"
		a := &Agent{Options: Options{Config: &config.Config{Node: "db1"}, Log: l.log}, settings: l.Settings,
			events: make(chan loopEvent, 100)}
		a.Config.Detection.Normal = time.Second
		a.runningConfig.Store(&activeConfig{config: a.Config, settings: l.Settings})
		h := &databaseHost{process: &serverProcess{}, hostComponents: &hostComponents{
			executor: &executor.Host{ClusterState: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
				return l.Cache.Record, nil
			}}}}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		h.runWriteProbes(ctx, a)
		for len(a.events) > 0 {
			(<-a.events)(l)
		}
		if l.WriteError != "" {
			t.Errorf("the write failure is still %q", l.WriteError)
		}
	})
}

// A host without a firewall cannot cut off replicas. If it waited for a cut, it would never serve.
func TestNoFirewall_DisablesReplicationBlockingAndWarns(t *testing.T) {
	l := newPrimaryLoop()
	c := &config.Config{Node: "db1", Nodes: []config.Node{{Name: "db1"}}}
	errantData, err := errant.Open(errant.Options{StateDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	h := &hostComponents{gate: &gateWithoutFirewall{}, executor: &executor.Host{}}
	h.workload = &databaseHost{hostComponents: h, adoption: &adoptionCheck{}, steps: &stepRunner{Host: h.executor}, errantData: errantData,
		observer: &serverObserver{}, cloner: &reclone.Cloner{StateDir: t.TempDir()}, verifier: verify.Open(verify.Options{StateDir: t.TempDir()})}
	h.attachToLoop(&Agent{Options: Options{Config: c, Log: l.log}}, l)
	if !l.Host.NoFirewall {
		t.Error("the loop does not know that this host cannot cut off replicas")
	}
	l.onGateState(node.GateState{Mode: reconcile.GateOpenLeased}) // the mode that gateWithoutFirewall remembers
	l.UpdateConditions(l.LocalFact())
	if c, is := l.Conditions[cluster.FirewallGateUnavailable]; !is || l.LocalFact().Gate != string(reconcile.GateMissing) {
		t.Errorf("the missing gate is not reported: condition %+v, gate %q", c, l.LocalFact().Gate)
	}
}

// After the store was wiped, its record has an older epoch than this node has seen. The node
// ignores that record and bases no decision on it.
func TestClusterRecord_OlderEpochIsIgnored(t *testing.T) {
	l := newPrimaryLoop()
	l.storeLiveness, l.observeNow = &storeLiveness{}, func() {}
	l.Cache = node.NewClusterCache()
	l.Cache.NewestEpoch = 7
	l.onClusterRecord(cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 1, Phase: cluster.PhaseSteady, Primary: "db2"}, 3)
	if l.Cache.RecordRev != 0 || l.Cache.StoreRollback == "" {
		t.Fatalf("the record was accepted (revision %d), or the problem was not reported: %q", l.Cache.RecordRev, l.Cache.StoreRollback)
	}
	l.storeLiveness.tracker.PollInterval = time.Second
	l.storeLiveness.recordResponse(clock.Now())
	if out := decide.Next(l.DecisionInput(l.tickInput(clock.Now())), clock.Now()); out.Next != nil ||
		out.Why != cluster.StoreRolledBack {
		t.Errorf("a decision was made: %+v", out)
	}
}

// The cut of db3 is being undone, but the fact that shows this is not in the store yet. db3 may
// acknowledge in the meantime, so it must stay in the ack set.
func TestSemiSyncReplicaSet_KeepsReplicaWhileItIsBeingUnblocked(t *testing.T) {
	l := newPrimaryLoop()
	l.storeLiveness = &storeLiveness{}
	now := clock.Now()
	l.storeLiveness.tracker.PollInterval = time.Second
	l.storeLiveness.recordResponse(now)
	l.PositionAfterBlock, l.BlockedReplicas = gtid.MustParse("0-1-50"), []cluster.NodeName{"db3"}
	own := l.LocalFact()
	own.ServingEpoch = 5
	l.Cache.UpdateNodeFact("db1", own, 60, now)
	l.Cache.UpdateNodeFact("db2", cluster.Fact{Server: cluster.ServerFact{Executed: gtid.MustParse("0-1-50")}}, 61, now)
	if out := decide.Next(l.DecisionInput(l.tickInput(now)), now); out.Why != cluster.AckSetLeft || out.Next == nil {
		t.Fatalf("want db3 to leave the ack set while it is cut off; got %s %q", out.Why, out.Detail)
	}
	l.StopReportingBlocksBeingRemoved(reconcile.Plan{Steps: []reconcile.Step{{StepKind: reconcile.StepUnblockReplication, Nodes: []cluster.NodeName{"db3"}}}})
	if out := decide.Next(l.DecisionInput(l.tickInput(now)), now); out.Next != nil {
		t.Errorf("db3 leaves the ack set while the gate lets it replicate: %s", out.Detail)
	}
}
