package decide

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

func inMaintenance(nodes ...cluster.NodeName) worldOption {
	return editRecord(func(r *cluster.Record) {
		for _, n := range nodes {
			*r = r.WithMaintenance(cluster.Maintenance{Node: n, By: "ann", Why: "new disk"})
		}
	})
}

func TestMaintenance_RequestsAreAppliedOrRefused(t *testing.T) {
	on := func(n cluster.NodeName) worldOption {
		return withRequest(cluster.Request{Kind: cluster.RequestMaintenance, Node: n, Why: "new disk", At: "now", Epoch: 3})
	}
	off := func(n cluster.NodeName) worldOption {
		return withRequest(cluster.Request{Kind: cluster.RequestMaintenanceEnd, Node: n})
	}
	names := func(r *cluster.Record) (all []cluster.NodeName) {
		for _, m := range r.Maintenance {
			all = append(all, m.Node)
		}
		return all
	}

	for name, tt := range map[string]struct {
		world   World
		want    []cluster.NodeName
		refused bool
	}{
		"a replica, even with an old epoch in the request": {newWorld(on("db3")), []cluster.NodeName{"db3"}, false},
		"a second replica": {newWorld(inMaintenance("db3"), on("db2")),
			[]cluster.NodeName{"db2", "db3"}, false},
		"a node that is already in maintenance": {newWorld(inMaintenance("db3"), on("db3")),
			[]cluster.NodeName{"db3"}, false},
		"ending maintenance": {newWorld(inMaintenance("db2", "db3"), off("db3")),
			[]cluster.NodeName{"db2"}, false},
		"ending maintenance that was not started": {newWorld(off("db3")), nil, false},
		"in the middle of an election": {newWorld(electingAfterDb1, on("db1")),
			[]cluster.NodeName{"db1"}, false},
		"refused for the primary": {newWorld(on("db1")), nil, true},
		"refused for the switchover candidate": {
			newWorld(inPhase(cluster.PhaseHandoff, 0), editRecord(func(r *cluster.Record) { r.Candidate = "db2" }), on("db2")), nil,
			true},
		"refused for an unknown node": {newWorld(on("db9")), nil, true},
		"a switchover to a node in maintenance is refused": {
			newWorld(inMaintenance("db3"), withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db3"})), nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if (len(out.Refused) > 0) != tt.refused || (out.Next == nil) != tt.refused {
				t.Fatalf("refused %+v, next %+v", out.Refused, out.Next)
			}
			if tt.refused {
				return
			}
			if diff := cmp.Diff(tt.want, names(out.Next)); diff != "" || len(out.DoneRequests) != 1 ||
				out.Next.Epoch != tt.world.Record.Epoch {
				t.Errorf("(-want +got):\n%s%+v", diff, out)
			}
		})
	}
}

func TestRequests_DoNotReplacePauseOrMaintenanceThatRequesterHasNotSeen(t *testing.T) {
	entries := editRecord(func(r *cluster.Record) {
		*r = r.WithMaintenance(cluster.Maintenance{Node: "db3", By: "ann", At: "noon"})
		r.Paused = &cluster.Pause{By: "ann", At: "noon"}
	})
	for _, kind := range []cluster.RequestKind{cluster.RequestMaintenance, cluster.RequestMaintenanceEnd, cluster.RequestPause, cluster.RequestResume} {
		for expect, refused := range map[string]bool{"": false, "noon": false, "morning": true, cluster.ExpectNoEntry: true} {
			request := withRequest(cluster.Request{Kind: kind, Node: "db3", At: "evening", Expect: expect})
			if out := Next(newWorld(entries, request), testNow); (len(out.Refused) > 0) != refused || (out.Next == nil) != refused {
				t.Errorf("%s that expects %q: refused %+v, next %+v", kind, expect, out.Refused, out.Next)
			}
			if out := Next(newWorld(request), testNow); len(out.Refused) > 0 {
				t.Errorf("%s that expects %q is refused although there is no entry: %+v", kind, expect, out.Refused)
			}
		}
	}
}

// A node in maintenance is not elected, but its promise counts and the winner can fetch from it.
func TestMaintenance_NodeIsNotElected(t *testing.T) {
	election := newWorld(electingAfterDb1, withPromise("db2", "0-1-120"), withPromise("db3", "0-1-100"), inMaintenance("db2"))
	out := Next(election, testNow)
	if out.Next == nil || out.Next.Primary != "db3" || out.Next.Source != "db2" ||
		!out.Next.Required.Contains(mustParseGTID("0-1-120")) {
		t.Errorf("got %s (%s), %+v", out.Why, out.Detail, out.Next)
	}
	noCandidate := newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100"), inMaintenance("db2", "db3"))
	if out := Next(noCandidate, testNow); out.Next != nil || out.Why != cluster.NoEligibleCandidate {
		t.Errorf("all replicas are in maintenance, but got %s, %+v", out.Why, out.Next)
	}
	if o, _ := ForecastFailover(newWorld(inMaintenance("db2", "db3")), testNow); o.BlockReason != cluster.NoEligibleCandidate {
		t.Errorf("unexpected forecast: %+v", o)
	}
	if choice, ok := PreviewSwitchover(newWorld(inMaintenance("db2")), "", testNow); !ok || choice.Winner != "db3" ||
		choice.Rejected[0].Reason != cluster.RejectedMaintenance || choice.Rejected[0].Detail != "put in maintenance by ann: new disk" {
		t.Errorf("a switchover would go to %+v", choice)
	}
	lost := newWorld(withNetworkState("db1", cluster.HealthDown), withNetworkState("db2", cluster.HealthUp),
		withNetworkState("db3", cluster.HealthDown), inMaintenance("db2"))
	if out := Next(lost, testNow); out.Next != nil && out.Next.Phase == cluster.PhaseFencing {
		t.Errorf("the only reachable replica is in maintenance, but a failover started: %s", out.Why)
	}
}
