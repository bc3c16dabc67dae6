package decide

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
)

// newServiceWorld returns the cluster of newWorld as a healthy service with one check. The checks
// have had their state for the given time.
func newServiceWorld(unchangedFor time.Duration, changes ...worldOption) World {
	w := newWorld()
	w.Settings.Service, w.Settings.Durability = true, cluster.Async
	w.Record.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1"}}
	for _, n := range w.Settings.DataNodes() {
		editFact(n, func(f *cluster.Fact) {
			f.Server, f.Gate = cluster.ServerFact{State: cluster.ServerUp, ReadOnly: n != "db1"}, "closed"
			f.Service.Ports = []cluster.PortState{{Port: 80, Listening: true}}
			if n == "db1" {
				f.Addresses, f.Gate = []string{"vip"}, "leased"
			}
		})(&w)
		withCheck(cluster.CheckPassing, n)(&w)
	}
	for _, c := range changes {
		c(&w)
	}
	w.CheckHistory = CheckHistory{}.Update(w, testNow.Add(-unchangedFor))
	return w
}

func withCheck(state cluster.CheckState, names ...cluster.NodeName) worldOption {
	c := cluster.CheckResult{Name: "page", State: state, Period: time.Second}
	if state == cluster.CheckFailing || state == cluster.CheckSuspect {
		c.Failures, c.Detail = 1, "status 503"
	}
	return editFacts(names, func(f *cluster.Fact) { f.Service.Checks = []cluster.CheckResult{c} })
}

// withUnreachedService lets db2 and db3 report that db1 has not answered in an epoch.
func withUnreachedService(epoch cluster.Epoch, answeredEarlier bool, tried ...cluster.NodeName) worldOption {
	return func(w *World) {
		w.Record.Reason, w.Record.Unreached = cluster.PrimaryUnreachable, tried
		for _, n := range []cluster.NodeName{"db2", "db3"} {
			withView(n, cluster.HealthUnknown, "db1")(w)
			w.Views[n].Value.Nodes["db1"] = cluster.NodeView{Unreached: cluster.UnreachedService{Epoch: epoch, AnsweredEarlier: answeredEarlier}}
		}
	}
}

func editFacts(names []cluster.NodeName, edit func(*cluster.Fact)) worldOption {
	return func(w *World) {
		for _, n := range names {
			editFact(n, edit)(w)
		}
	}
}

func withStoppedService(names ...cluster.NodeName) worldOption {
	return editFacts(names, func(f *cluster.Fact) {
		f.Server.State, f.Service.Ports = cluster.ServerStopped, []cluster.PortState{{Port: 80}}
	})
}

func withServicePromise(names ...cluster.NodeName) worldOption {
	return editFacts(names, func(f *cluster.Fact) { f.Promise = &cluster.Promise{Epoch: 6} })
}

func withPreference(index, preference int) worldOption {
	return func(w *World) { w.Settings.Nodes[index].Preference = preference }
}

// asPair removes db3 and makes the store external.
func asPair(w *World) {
	w.Settings.Nodes, w.ExternalStore = w.Settings.Nodes[:2], true
	delete(w.Facts, "db3")
}

// beforeBootstrap removes the record, the lease and the gates. The given nodes have the VIP.
func beforeBootstrap(holders ...cluster.NodeName) worldOption {
	return func(w *World) {
		w.Record, w.RecordRev, w.Lease.Rev, w.Lease.Holder = cluster.Record{}, 0, 0, ""
		editFacts(w.Settings.DataNodes(), func(f *cluster.Fact) {
			f.Addresses, f.Server.ReadOnly, f.ServingEpoch, f.Gate = nil, true, 0, cluster.NoGate
		})(w)
		editFacts(holders, func(f *cluster.Fact) { f.Addresses, f.Server.ReadOnly = []string{"vip"}, false })(w)
	}
}

// requireServiceWords fails if a message about a service uses the words of a database.
func requireServiceWords(t *testing.T, messages ...string) {
	t.Helper()
	for _, m := range messages {
		if len(clustertest.DatabaseWords(m)) > 0 {
			t.Errorf("a message about a service uses a word of a database: %q", m)
		}
	}
}

func TestServiceCluster_DecidesWhenToFailOver(t *testing.T) {
	fails := withCheck(cluster.CheckFailing, "db1")
	flapping := editFacts([]cluster.NodeName{"db2", "db3"}, func(f *cluster.Fact) { f.Service.FlapHold = 20 * time.Second })
	limitsReached := editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{999_990, 999_995, 999_999, 1_000_000} })
	degraded := func(w *World) {
		w.Settings.FailOverOn = []string{"cpu"}
		editFact("db1", func(f *cluster.Fact) { f.CheckBreaches = []cluster.CheckBreach{{Check: "cpu", Detail: "cpu: 99%"}} })(w)
	}
	resigned := func(w *World) {
		withStoppedService("db1")(w)
		editFact("db1", func(f *cluster.Fact) { f.FencedEpoch = 5 })(w)
		w.Lease.Rev = 70
	}
	handoff := func(w *World) { inPhase(cluster.PhaseHandoff, time.Millisecond)(w); w.Record.Candidate = "db2" }
	switchover := func(to cluster.NodeName) worldOption {
		return withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: to})
	}
	unreachable := func(w *World) {
		withView("db2", cluster.HealthDown, "db1")(w)
		withView("db3", cluster.HealthDown, "db1")(w)
	}
	oneFailover := editRecord(func(r *cluster.Record) { r.FailoverTimes = []int64{1_000_000} })
	type options = []worldOption
	for _, c := range []struct {
		name         string
		unchangedFor time.Duration
		changes      options
		why          cluster.Reason
		active       cluster.NodeName // the primary of the next record
		detail       string
	}{
		{"healthy", time.Hour, options{withPreference(1, 100)}, cluster.NoReason, "", ""},
		{"failed check", 2 * time.Second, options{fails}, cluster.CheckFailed, "", "db1 fails its check page: status 503"},
		{"fewer failures than fall", time.Hour, options{withCheck(cluster.CheckSuspect, "db1")}, cluster.NoReason, "", ""},
		{"no evidence", time.Hour, options{withCheck(cluster.CheckInconclusive, "db1")}, cluster.NoReason, "", ""},
		{"failure may be shared", time.Second, options{fails}, cluster.AwaitingChecks, "", "may share the failure"},
		{"active node recovers", time.Hour, options{fails, editFact("db1", func(f *cluster.Fact) { f.Service.Checks[0].Failures = 0 })},
			cluster.AwaitingChecks, "", "passes its check page again"},
		{"shared failure", time.Hour, options{fails, withCheck(cluster.CheckSuspect, "db2"), withCheck(cluster.CheckFailing, "db3")}, cluster.NoHealthyNode, "", ""},
		{"standby nodes have no evidence", time.Hour, options{fails, withCheck(cluster.CheckPending, "db2"), withCheck(cluster.CheckInconclusive, "db3")},
			cluster.NoHealthyNode, "", ""},
		{"standby nodes cannot take over", time.Hour, options{fails, withNetworkState("db2", cluster.HealthDown),
			editRecord(func(r *cluster.Record) { *r = r.WithMaintenance(cluster.Maintenance{Node: "db3"}) })}, cluster.NoHealthyNode, "", ""},
		{"flapping standby nodes", 19 * time.Second, options{fails, flapping}, cluster.CheckFlapping, "", "for 20s"},
		{"lasting failure and flapping standby nodes", 20 * time.Second, options{fails, flapping}, cluster.CheckFailed, "", ""},
		{"paused", time.Hour, options{fails, editRecord(func(r *cluster.Record) { r.Paused = &cluster.Pause{By: "alice"} })}, cluster.ClusterPaused, "", ""},
		{"limits do not delay a failed check", time.Hour, options{fails, limitsReached}, cluster.CheckFailed, "", ""},
		{"limits do not delay a stopped service", time.Hour, options{resigned, limitsReached}, cluster.PrimaryResigned, "", "nothing listens on port 80"},
		{"limits delay a resource check", time.Hour, options{degraded, limitsReached}, cluster.CoolingDown, "", ""},
		{"resource check needs a healthy node", time.Hour, options{degraded, withCheck(cluster.CheckFailing, "db2", "db3")}, cluster.NoReason, "", ""},
		{"unreachable", time.Hour, options{withView("db2", cluster.HealthDown, "db1"), withView("db3", cluster.HealthDown, "db1"),
			editFact("db2", func(f *cluster.Fact) { f.Promise = &cluster.Promise{Epoch: 5} })}, cluster.PrimaryUnreachable, "", ""},
		{"unreachable right after a failover", time.Hour, options{unreachable, oneFailover}, cluster.PrimaryUnreachable, "", ""},
		{"unreachable again and again", time.Hour, options{unreachable, limitsReached}, cluster.TooManyFailovers, "", ""},
		{"network lost again and again", time.Hour, options{withNetworkState("db1", cluster.HealthDown), limitsReached}, cluster.TooManyFailovers, "", ""},
		{"unreachable without a healthy node", time.Hour, options{unreachable, withCheck(cluster.CheckSuspect, "db2", "db3")}, cluster.ServiceUnreachable, "", ""},
		{"never reached on this node", time.Hour, options{withUnreachedService(5, true)}, cluster.PrimaryUnreachable, "", "db2, db3 cannot reach"},
		{"never reached on any node", time.Hour, options{withUnreachedService(5, false)}, cluster.ServiceUnreachable, "", "db2, db3 cannot reach"},
		{"not reached in an earlier epoch", time.Hour, options{withUnreachedService(4, true)}, cluster.NoReason, "", ""},
		{"never reached, with one node left", time.Hour, options{withUnreachedService(5, true, "db2")}, cluster.PrimaryUnreachable, "", ""},
		{"never reached, with all nodes tried", time.Hour, options{withUnreachedService(5, true, "db2", "db3")}, cluster.ServiceUnreachable, "", ""},
		{"never reached, and elected again", time.Hour, options{withUnreachedService(5, true, "db1")}, cluster.ServiceUnreachable, "", ""},
		{"lost by one node, never reached by the other", time.Hour, options{withUnreachedService(5, false, "db2", "db3"), withView("db3", cluster.HealthDown, "db1")},
			cluster.PrimaryUnreachable, "", "db2, db3 cannot reach"},
		{"lost by one node, outdated report of the other", time.Hour, options{withUnreachedService(4, true), withView("db3", cluster.HealthDown, "db1")},
			cluster.ServiceUnreachable, "", "db3 cannot reach"},
		{"unreachable with flapping nodes", time.Hour, options{unreachable, flapping}, cluster.PrimaryUnreachable, "", ""},
		{"resource check with flapping nodes", time.Hour, options{degraded, flapping}, cluster.NoReason, "", ""},

		{"election waits only for its winner", 0, options{electingAfterDb1, withPreference(2, 1), withServicePromise("db3")}, cluster.ElectionDecided, "db3", ""},
		{"election waits for the preferred node", 0, options{electingAfterDb1, withPreference(2, 1), withServicePromise("db2")}, cluster.AwaitingPromises, "", "db3"},
		{"health ranks above preference", 0, options{electingAfterDb1, withPreference(2, 1), withCheck(cluster.CheckFailing, "db3"), withServicePromise("db2", "db3")},
			cluster.ElectionDecided, "db2", ""},
		{"failing node is better than none", 0, options{electingAfterDb1, withStoppedService("db1", "db2"), withCheck(cluster.CheckFailing, "db3"), withServicePromise("db3")},
			cluster.ElectionDecided, "db3", ""},
		{"flapping node is better than the failed one", 0, options{electingAfterDb1, flapping, withServicePromise("db1", "db2", "db3"),
			editFact("db1", func(f *cluster.Fact) { f.Server.State = cluster.ServerUp }),
			editRecord(func(r *cluster.Record) { r.Failed = []cluster.NodeName{"db1"} })}, cluster.ElectionDecided, "db2", ""},
		{"down everywhere", 0, options{electingAfterDb1, withStoppedService("db1", "db2", "db3")}, cluster.NoEligibleCandidate, "", "nothing listens on port 80"},

		{"bootstrap adopts the node with the VIP", 0, options{beforeBootstrap("db3"), withPreference(0, 100), withStoppedService("db2")}, cluster.Bootstrapped, "db3", ""},
		{"bootstrap elects without a VIP", 0, options{beforeBootstrap()}, cluster.Bootstrapped, "", "an election"},
		{"bootstrap refuses two nodes with the VIP", 0, options{beforeBootstrap("db1", "db2")}, cluster.MultipleWritable, "", "db1, db2"},
		{"bootstrap waits for the checks", 0, options{beforeBootstrap(), withCheck(cluster.CheckPending, "db3")}, cluster.AwaitingNodes, "", "db3"},

		{"switchover", 0, options{switchover("")}, cluster.SwitchoverRequested, "db1", ""},
		{"switchover to a failing node", 0, options{switchover("db2"), withCheck(cluster.CheckFailing, "db2")}, cluster.RequestRefused, "", "page: status 503"},
		{"switchover between failing nodes", 0, options{switchover("db2"), fails, withCheck(cluster.CheckFailing, "db2")}, cluster.SwitchoverRequested, "db1", ""},
		{"switchover to a stopped service", 0, options{switchover("db2"), withStoppedService("db2")}, cluster.RequestRefused, "", "port 80"},
		{"switchover to the active node", 0, options{switchover("db1")}, cluster.RequestRefused, "", "db1 is the active node already"},
		{"switchover completes", 0, options{handoff, editFact("db1", func(f *cluster.Fact) { f.FinalPosition = &cluster.Position{Epoch: 5} })},
			cluster.DrainedAndApplied, "db2", ""},
		{"switchover is rolled back", 0, options{handoff, withStoppedService("db2")}, cluster.HandoffAborted, "db1", ""},
		{"maintenance of the active node", 0, options{withRequest(cluster.Request{Kind: cluster.RequestMaintenance, Node: "db1"})}, cluster.RequestRefused, "", "active role"},
		{"second failover request", 0, options{electingAfterDb1, withRequest(cluster.Request{Kind: cluster.RequestFailover})}, cluster.RequestRefused, "", "--force"},
		{"rejoin", 0, options{withRequest(cluster.Request{Kind: cluster.RequestRejoin, Node: "db2"})}, cluster.RequestRefused, "", "no data"},
		{"lease of a pair moves to the store", 0, options{asPair, seenFrom("db1"), editFact("db1", func(f *cluster.Fact) { f.Links = []cluster.NodeName{"db2"} }),
			func(w *World) {
				w.Record, w.LeaseHeldUntil = w.Record.WithLeaseVoters(w.Settings.NodeNames()), testNow+1
			}}, cluster.LeaseMovedToStore, "db1", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			out := Next(newServiceWorld(c.unchangedFor, c.changes...), testNow)
			var active cluster.NodeName
			if out.Next != nil {
				active = out.Next.Primary
			}
			if out.Why != c.why || active != c.active || !strings.Contains(out.Detail, c.detail) || out.Loss != nil && !out.Loss.IsLossless() {
				t.Errorf("got %s (%s) with active node %q and loss risks %v, want %s (%s) with %q", out.Why, out.Detail, active, out.Loss, c.why, c.detail, c.active)
			}
			requireServiceWords(t, out.Detail)
			if out.Choice != nil {
				requireServiceWords(t, out.Choice.DescribeRejections())
			}
		})
	}
}

func TestServiceCluster_ReportsFailoverReadiness(t *testing.T) {
	for name, c := range map[string]struct {
		change worldOption
		want   string
	}{
		"healthy":         {func(*World) {}, "ready db2 []"},
		"failing standby": {editFact("db2", func(f *cluster.Fact) { f.Conditions = []cluster.Condition{{Reason: cluster.CheckFailed}} }), "at-risk db2 [check-failed]"},
		"stopped standby": {withStoppedService("db2"), "not-possible  [nobody-to-promote]"},
	} {
		r := AssessReadiness(newServiceWorld(time.Hour, asPair, c.change), testNow)
		var reasons []cluster.Reason
		for _, why := range r.Reasons {
			reasons = append(reasons, why.Reason)
			requireServiceWords(t, why.Detail)
			if strings.Contains(why.Detail, "db1: server-down") {
				t.Errorf("%s: the healthy active node is reported as down: %s", name, why.Detail)
			}
		}
		if got := fmt.Sprintf("%s %s %v", r.State, r.Winner, reasons); got != c.want || r.MayLoseWrites {
			t.Errorf("%s: got %+v, want %s", name, r, c.want)
		}
	}
}

func TestExplain_TreatsVIPOwnerAsActiveNodeInObserveMode(t *testing.T) {
	observing := editFacts([]cluster.NodeName{"db1", "db2", "db3"}, func(f *cluster.Fact) { f.Mode = cluster.ModeObserve })
	w := newServiceWorld(time.Hour, beforeBootstrap("db3"), observing, withCheck(cluster.CheckFailing, "db3"), withPreference(1, 1))
	if out := Next(w, testNow); out.Next != nil || out.Why != cluster.ObserveOnly {
		t.Errorf("observing nodes decided %s: %s", out.Why, out.Detail)
	}
	e := Explain(w, testNow)
	if e.World.Record.Primary != "db3" || e.Current.Why != cluster.CheckFailed || e.Election == nil || e.Election.Choice.Winner != "db2" {
		t.Errorf("got active node %q, decision %+v and election %+v, want a failover from db3 to db2", e.World.Record.Primary, e.Current, e.Election)
	}
}

func TestServiceCluster_ShrinksToTwoNodesOnlyWithExternalStore(t *testing.T) {
	for _, external := range []bool{false, true} {
		w := newServiceWorld(time.Hour)
		w.ExternalStore = external
		plan := PlanNodeRemoval(w, "db3", StoreMemberCounts{}, testNow)
		if (plan.Refused == "") != external || len(plan.Objections) > 0 {
			t.Errorf("external store: %t: got %+v", external, plan)
		}
		requireServiceWords(t, append(plan.Effects, plan.Refused, PlanNodeRemoval(w, "db1", StoreMemberCounts{}, testNow).Refused)...)
	}
}

func TestDetectLostService_IgnoresBlockedNodesWhileServiceIsReached(t *testing.T) {
	for state, want := range map[cluster.HealthState]cluster.Reason{
		cluster.HealthUp: cluster.NoReason, cluster.HealthSuspect: cluster.NoReason, cluster.HealthUnknown: cluster.PrimaryUnreachable,
	} {
		w := newServiceWorld(time.Hour, withUnreachedService(5, true))
		for n, port := range map[cluster.NodeName]cluster.HealthState{"db4": cluster.HealthDown, "db5": state} {
			view := w.Views["db2"]
			view.Value.Nodes = map[cluster.NodeName]cluster.NodeView{"db1": {Port: cluster.HealthResult{State: port}}}
			w.Settings.Nodes, w.Views[n] = append(w.Settings.Nodes, cluster.Node{Name: n}), view
		}
		if got := detectLostService(w, testNow).why; got != want {
			t.Errorf("the probe of db5 is %q: got the failure %q, want %q", state, got, want)
		}
	}
}
