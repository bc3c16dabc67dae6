package agent

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/dbhost"
	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/hostgate"
	"github.com/baton-db/baton/internal/agent/leasekeeper"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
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
	l := &mainLoop{node: node.Node{Identity: node.Identity{Self: "db1"}, Configuration: node.Configuration{Settings: s},
		Cache: node.NewClusterCache(), Conditions: node.Conditions{}},
		log: slog.New(slog.DiscardHandler), wallClock: time.Now,
		voter: &leasekeeper.Voter{}, renewer: leasekeeper.NewRenewer(node.LeaseHolder{Settings: s, Self: "db1"}, leasekeeper.RenewerOptions{}), storeLiveness: &storeLiveness{}, stepQueues: &stepQueueRunner{},
		endpoints: &endpointmgr.Manager{}, hooks: &hooks.Set{}, lastResponses: &lastResponseTimes{},
		timeline: timeline.NewRecorder(timeline.Options{Now: clock.Now})}
	l.node.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1",
		Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}}
	l.node.Cache.RecordRev = 51
	return l
}

// db3 was cut off earlier at position 50 and has returned since. It is now cut off again, and the
// kernel poll reports the cut before the step has read the position, or after the step was
// cancelled. The old position must not be reused: transactions that db3 acknowledged after 50 may
// exist on no other replica.
func TestReplicationBlock_RequiresFreshGTIDPosition(t *testing.T) {
	l := newPrimaryLoop()
	l.node.PositionAfterBlock = gtid.MustParse("0-1-50")
	l.onGateState(node.GateState{Mode: reconcile.GateOpenLeased, BlockedReplicas: []cluster.NodeName{"db3"}})
	if f := l.node.LocalFact(); slices.Contains(f.CutReplicas, "db3") && !f.CutPosition.IsZero() {
		t.Errorf("the fact says that db3 is cut at %s, which is the position of an earlier cut", f.CutPosition)
	}
}

// The primary lets a node replicate again once the node reports, for the current record, that it
// does not acknowledge. Here a step for an earlier record is still about to enable
// acknowledgements, so the fact must not name the current record yet.
func TestPublishedNodeState_OmitsRecordRevisionWhileOutdatedStepRuns(t *testing.T) {
	l := newPrimaryLoop()
	l.node.Self = "db3"
	l.node.Cache.Record.Quorums[0].Members = []cluster.NodeName{"db2"}
	l.stepQueues.MarkStarted(reconcile.Step{StepKind: reconcile.StepReplicate, Lane: reconcile.LaneServer, Epoch: 5, Node: "db1", On: true})
	if f := l.node.LocalFact(); f.RecordRev == 51 {
		t.Error("the fact claims that this node has acted on revision 51 while a replicate step of an earlier one runs")
	}
}

// The gate is open for the rest of the previous agent's lease. The new agent holds the lease and
// must extend the gate, or the gate closes and blocks clients.
func TestRestartedAgent_KeepsFirewallGateOpen(t *testing.T) {
	l := newPrimaryLoop()
	now := clock.Now()
	l.renewer = leasekeeper.NewRenewer(node.LeaseHolder{Current: lease.Lease{Epoch: 5, ExpiresAt: now.Add(time.Minute)}}, leasekeeper.RenewerOptions{})
	l.node.Server = cluster.ServerFact{State: cluster.ServerUp, SemiSyncSource: cluster.SemiSyncFact{Enabled: true}}
	l.onGateState(node.GateState{Mode: reconcile.GateOpenLeased})
	if plan := reconcile.Next(l.node.ReconcileInput(l.tickInput(now))); !plan.HasStep(reconcile.StepGateLease) {
		t.Errorf("no step extends the gate: %v", plan.Steps)
	}
}

type stubWorkload struct{ workload }

func (stubWorkload) attachToLoop(*mainLoop) {}

// A host without a firewall cannot cut off replicas. If it waited for a cut, it would never serve.
func TestNoFirewall_DisablesReplicationBlockingAndWarns(t *testing.T) {
	l := newPrimaryLoop()
	c := &config.Config{Node: "db1", Nodes: []config.Node{{Name: "db1"}}}
	h := &hostComponents{environment: &environment{platform: localPlatform(), Config: c, Log: l.log}, gate: hostgate.NewFallback(), executor: &executor.Host{}, workload: stubWorkload{}}
	h.attachToLoop(l)
	if !l.node.Host.NoFirewall {
		t.Error("the loop does not know that this host cannot cut off replicas")
	}
	l.onGateState(node.GateState{Mode: reconcile.GateOpenLeased}) // the mode that the fallback gate remembers
	l.node.UpdateConditions(l.node.LocalFact())
	if c, is := l.node.Conditions[cluster.FirewallGateUnavailable]; !is || l.node.LocalFact().Gate != string(reconcile.GateMissing) {
		t.Errorf("the missing gate is not reported: condition %+v, gate %q", c, l.node.LocalFact().Gate)
	}
}

// After the store was wiped, its record has an older epoch than this node has seen. The node
// ignores that record and bases no decision on it.
func TestClusterRecord_OlderEpochIsIgnored(t *testing.T) {
	l := newPrimaryLoop()
	l.storeLiveness, l.observeNow = &storeLiveness{}, func() {}
	l.node.Cache = node.NewClusterCache()
	l.node.Cache.NewestEpoch = 7
	l.onClusterRecord(cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 1, Phase: cluster.PhaseSteady, Primary: "db2"}, 3)
	if l.node.Cache.RecordRev != 0 || l.node.Cache.StoreRollback == "" {
		t.Fatalf("the record was accepted (revision %d), or the problem was not reported: %q", l.node.Cache.RecordRev, l.node.Cache.StoreRollback)
	}
	l.storeLiveness.tracker.PollInterval = time.Second
	l.storeLiveness.recordResponse(clock.Now())
	if out := decide.Next(l.node.DecisionInput(l.tickInput(clock.Now())), clock.Now()); out.Next != nil ||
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
	l.node.PositionAfterBlock, l.node.BlockedReplicas = gtid.MustParse("0-1-50"), []cluster.NodeName{"db3"}
	own := l.node.LocalFact()
	own.ServingEpoch = 5
	l.node.Cache.UpdateNodeFact("db1", own, 60, now)
	l.node.Cache.UpdateNodeFact("db2", cluster.Fact{Server: cluster.ServerFact{Executed: gtid.MustParse("0-1-50")}}, 61, now)
	if out := decide.Next(l.node.DecisionInput(l.tickInput(now)), now); out.Why != cluster.AckSetLeft || out.Next == nil {
		t.Fatalf("want db3 to leave the ack set while it is cut off; got %s %q", out.Why, out.Detail)
	}
	l.node.StopReportingBlocksBeingRemoved(reconcile.Plan{Steps: []reconcile.Step{{StepKind: reconcile.StepUnblockReplication, Nodes: []cluster.NodeName{"db3"}}}})
	if out := decide.Next(l.node.DecisionInput(l.tickInput(now)), now); out.Next != nil {
		t.Errorf("db3 leaves the ack set while the gate lets it replicate: %s", out.Detail)
	}
}

func TestWriteProbeResult_SetsAndClearsFailure(t *testing.T) {
	l := newPrimaryLoop()
	for _, p := range []dbhost.WriteProbeResult{{FailureReason: cluster.PrimaryDiskFull, FailureDetail: "disk full", BlockedDetail: "commits wait"}, {}} {
		l.onWriteProbeResult(p)
		if n := &l.node; n.WriteErrorReason != p.FailureReason || n.WriteError != p.FailureDetail || n.CommitsBlocked != p.BlockedDetail {
			t.Errorf("after %+v, the node has %q, %q and %q", p, n.WriteErrorReason, n.WriteError, n.CommitsBlocked)
		}
	}
}
