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
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// reviewed is the loop of db1, which the record names at epoch 5, revision 51.
func reviewed() *loop {
	s := cluster.Settings{
		Nodes: []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole},
			{Name: "db3", Role: cluster.DataRole}},
		Lease: time.Second, RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond,
		Durability: cluster.Lossless, Acks: 1,
	}
	l := &loop{Node: node.Node{Self: "db1", Settings: s, Cache: node.NewClusterCache(), Conditions: node.Conditions{}},
		log: slog.New(slog.DiscardHandler), wall: time.Now,
		voter: &voter{}, keeper: &keeper{keeps: node.LeaseHolder{Settings: s, Self: "db1"}}, hearing: &hearing{}, lanes: &lanes{},
		endpoints: &endpointmgr.Set{}, hooks: &hooks.Set{}}
	l.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1",
		Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1}}}
	l.Cache.RecordRev = 51
	return l
}

// TestACutCountsOnlyWithThePositionReadAfterIt: db3 was cut once before, at 50,
// and has come back since. It is cut again; before the step has read the position,
// or because the step was abandoned, the look around reports the kernel's set. What
// db3 acknowledged between 50 and now may be nowhere else.
func TestACutCountsOnlyWithThePositionReadAfterIt(t *testing.T) {
	l := reviewed()
	l.CutPosition = gtid.MustParse("0-1-50")
	l.sawGate(node.GateState{Mode: reconcile.GateOpenLeased, Cut: []cluster.NodeName{"db3"}})
	if f := l.OwnFact(); slices.Contains(f.CutReplicas, "db3") && !f.CutPosition.IsZero() {
		t.Errorf("the fact says that db3 is cut at %s, which is the position of an earlier cut", f.CutPosition)
	}
}

// TestAFactSpeaksOfARecordOnlyOnceItIsActedOn: the primary lets a node replicate
// again that says, under the present record, that it does not acknowledge. Here a
// step of an earlier record is still on its way to switch that on.
func TestAFactSpeaksOfARecordOnlyOnceItIsActedOn(t *testing.T) {
	l := reviewed()
	l.Self = "db3"
	l.Cache.Record.Quorums[0].Members = []cluster.NodeName{"db2"}
	l.lanes.MarkStarted(reconcile.Step{StepKind: reconcile.StepReplicate, Lane: reconcile.LaneServer, Epoch: 5, Node: "db1", On: true})
	if f := l.OwnFact(); f.RecordRev == 51 {
		t.Error("the fact claims that this node has acted on revision 51 while `follow db1 on` of an earlier one runs")
	}
}

// TestANewAgentExtendsAGateThatItFindsOpen: the gate is open for what is left of
// the old agent's lease. The new agent holds the lease and must extend it, or it
// shuts in the face of the clients.
func TestANewAgentExtendsAGateThatItFindsOpen(t *testing.T) {
	l := reviewed()
	now := clock.Now()
	l.keeper.keeps.Current = lease.Lease{Epoch: 5, Until: now.Add(time.Minute)}
	l.Server = cluster.ServerFact{State: cluster.ServerUp, SemiSyncSource: cluster.SemiSyncFact{Enabled: true}}
	l.sawGate(node.GateState{Mode: reconcile.GateOpenLeased})
	if plan := reconcile.Next(l.ReconcileInput(l.senses(now))); !plan.Has(reconcile.StepGateLease) {
		t.Errorf("nobody extends the gate: %v", plan.Steps)
	}
}

// TestTheHoldersLeaseIsPassedOn: other nodes wait for no less than it.
func TestTheHoldersLeaseIsPassedOn(t *testing.T) {
	l := reviewed()
	l.keeper.want(5, &node.ClusterCache{RecordRev: 51})
	if sent := l.keeper.next().Lease; sent.Length != time.Second {
		t.Errorf("the renewal says that it lasts %s, want 1s", sent.Length)
	}
	l.Cache.UpdateLease(cluster.Lease{Epoch: 5, Holder: "db2", Length: 10 * time.Second}, 90, clock.Now())
	if got := l.Cache.Lease.Length; got != 10*time.Second {
		t.Errorf("a renewal for 10 s was seen, and %s is waited for", got)
	}
}

// TestWhatAnOldPrimaryCouldNotWriteIsForgotten: its disk was full, it was replaced,
// the disk was mended. Without this it is deposed again as soon as it serves.
func TestWhatAnOldPrimaryCouldNotWriteIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := reviewed()
		l.WriteError = "disk full"
		l.Cache.Record.Primary = "db2"
		a := &Agent{Options: Options{Config: &config.Config{Node: "db1"}, Log: l.log}, settings: l.Settings,
			events: make(chan event, 100)}
		a.Config.Detection.Normal = time.Second
		a.current.Store(&inForce{config: a.Config, settings: l.Settings})
		h := &hostParts{process: &serverProcess{}, executor: &stepRunner{
			Host: &executor.Host{ClusterState: func() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
				return l.Cache.Record, nil
			}}}}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		h.proveWriting(ctx, a)
		for len(a.events) > 0 {
			(<-a.events)(l)
		}
		if l.WriteError != "" {
			t.Errorf("it still says %q", l.WriteError)
		}
	})
}

// TestAHostWithoutAFirewallCutsNobody: waiting for a cut that cannot be made, it
// would never serve.
func TestAHostWithoutAFirewallCutsNobody(t *testing.T) {
	l := reviewed()
	c := &config.Config{Node: "db1", Nodes: []config.Node{{Name: "db1"}}}
	alone, err := errant.Open(errant.Options{StateDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	h := &hostParts{gate: &weakGate{}, executor: &stepRunner{Host: &executor.Host{}}, diverged: alone,
		observer: &observer{}, cloner: &reclone.Cloner{StateDir: t.TempDir()}}
	h.join(&Agent{Options: Options{Config: c, Log: l.log}}, l)
	if !l.Host.NoFirewall {
		t.Error("the loop does not know that this host cannot cut anybody off")
	}
	l.sawGate(node.GateState{Mode: reconcile.GateOpenLeased}) // what the stand-in remembers
	l.UpdateConditions(l.OwnFact())
	if c, is := l.Conditions[cluster.GateMissing]; !is || l.OwnFact().Gate != string(reconcile.GateMissing) {
		t.Errorf("nobody is told that there is no gate: condition %+v, gate %q", c, l.OwnFact().Gate)
	}
}

// TestAStoreThatWasWipedIsNotBelieved: a record of an epoch before one that this
// node has seen is no news, and nothing is decided on it.
func TestAStoreThatWasWipedIsNotBelieved(t *testing.T) {
	l := reviewed()
	l.hearing, l.kick = &hearing{}, func() {}
	l.Cache = node.NewClusterCache()
	l.Cache.NewestEpoch = 7
	l.sawRecord(cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 1, Phase: cluster.PhaseSteady, Primary: "db2"}, 3)
	if l.Cache.RecordRev != 0 || l.Cache.StoreRollback == "" {
		t.Fatalf("the record was taken in (revision %d), or nothing was said: %q", l.Cache.RecordRev, l.Cache.StoreRollback)
	}
	l.hearing.h.PollInterval = time.Second
	l.hearing.heard(clock.Now())
	if out := decide.Next(l.DecisionInput(l.senses(clock.Now())), clock.Now()); out.Next != nil ||
		out.Why != cluster.StoreRolledBack {
		t.Errorf("something was decided: %+v", out)
	}
}

// TestACutThatIsBeingUndoneTakesNobodyOutOfTheRecord: db3 is let in again, and the
// fact that says so is not in the store yet. db3 may acknowledge meanwhile.
func TestACutThatIsBeingUndoneTakesNobodyOutOfTheRecord(t *testing.T) {
	l := reviewed()
	l.hearing = &hearing{}
	now := clock.Now()
	l.hearing.h.PollInterval = time.Second
	l.hearing.heard(now)
	l.CutPosition, l.CutReplicas = gtid.MustParse("0-1-50"), []cluster.NodeName{"db3"}
	own := l.OwnFact()
	own.ServingEpoch = 5
	l.Cache.UpdateFact("db1", own, 60, now)
	l.Cache.UpdateFact("db2", cluster.Fact{Server: cluster.ServerFact{Executed: gtid.MustParse("0-1-50")}}, 61, now)
	if out := decide.Next(l.DecisionInput(l.senses(now)), now); out.Why != cluster.AckLeft || out.Next == nil {
		t.Fatalf("a cut that stands: db3 leaves; got %s %q", out.Why, out.Detail)
	}
	l.ForgetCuts(reconcile.Plan{Steps: []reconcile.Step{{StepKind: reconcile.StepUncutReplica, Nodes: []cluster.NodeName{"db3"}}}})
	if out := decide.Next(l.DecisionInput(l.senses(now)), now); out.Next != nil {
		t.Errorf("db3 leaves the record while the gate lets it in: %s", out.Detail)
	}
}
