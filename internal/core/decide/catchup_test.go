package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSwitchover_WaitsForCatchUp(t *testing.T) {
	world := func(self cluster.NodeName, c cluster.CatchUpState, changes ...worldOption) World {
		w := newWorld(append([]worldOption{withRequest(cluster.Request{Kind: cluster.RequestSwitchover, SlowWriters: true}),
			editFact("db1", func(f *cluster.Fact) { f.RunsCatchUp = true })}, changes...)...)
		w.Requests[0].Value.ID = "r"
		w.Self, w.CatchUp = self, c
		return w
	}
	running := cluster.CatchUpState{Request: "r", Candidate: "db3", SlowWriters: true}
	done, failed := running, running
	done.Done, failed.Done, failed.Refusal = true, true, "too slow"
	farBehind := editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID("0-1-900000") })
	oldPrimary := editFact("db1", func(f *cluster.Fact) { f.RunsCatchUp = false })

	for name, tt := range map[string]struct {
		world          World
		awaited, begun cluster.NodeName
		refused        bool
	}{
		"the primary starts a catch-up":         {world: world("db1", cluster.CatchUpState{}), awaited: "db2"},
		"another node leaves it to the primary": {world: world("db2", cluster.CatchUpState{})},
		"the candidate is kept":                 {world: world("db1", running), awaited: "db3"},
		"an estimate does not end a catch-up":   {world: world("db1", running, farBehind), awaited: "db3"},
		"an estimate does not prevent one":      {world: world("db1", cluster.CatchUpState{}, farBehind, editFact("db2", serverDown)), awaited: "db3"},
		"a lost candidate is replaced":          {world: world("db1", done, editFact("db3", serverDown)), awaited: "db2"},
		"caught up":                             {world: world("db1", done), begun: "db3"},
		"not caught up":                         {world: world("db1", failed), refused: true},
		"primary of an earlier version":         {world: world("db2", cluster.CatchUpState{}, oldPrimary), begun: "db2"},
	} {
		t.Run(name, func(t *testing.T) {
			c, awaited := FindSwitchoverAwaitingCatchUp(tt.world, testNow)
			if c.Candidate != tt.awaited || c.SlowWriters != awaited {
				t.Errorf("awaits %+v, want a catch-up of %q", c, tt.awaited)
			}
			out := Next(tt.world, testNow)
			var begun cluster.NodeName
			if out.Next != nil {
				begun = out.Next.Candidate
			}
			if begun != tt.begun || (len(out.Refused) > 0) != tt.refused {
				t.Errorf("begins a handoff to %q and refuses %v, want %q and %t", begun, out.Refused, tt.begun, tt.refused)
			}
			if tt.world.Hooks.Configured = true; awaited {
				if _, _, runs := FindSwitchoverAwaitingHooks(tt.world, testNow); runs {
					t.Error("hooks run before the candidate has caught up")
				}
			}
		})
	}
}

func TestSwitchover_IsNotRefusedForLagFromBeforeRequest(t *testing.T) {
	w := newWorld(withRequest(cluster.Request{Kind: cluster.RequestSwitchover, To: "db3"}),
		editFact("db3", func(f *cluster.Fact) { f.Server.Replica.Received = mustParseGTID("0-1-900000") }))

	w.Requests[0].At = testNow.Add(-w.Settings.HeartbeatInterval)
	if out := Next(w, testNow); len(out.Refused) > 0 || len(out.DoneRequests) > 0 {
		t.Errorf("a new request does not wait for a current position: %s", out.Detail)
	}
	w.Requests[0].At = testNow.Add(-w.Settings.MaxPositionAge())
	if out := Next(w, testNow); len(out.Refused) != 1 || out.Message.ID != "target-lags" {
		t.Errorf("got %q after the wait, want a refusal for lag", out.Detail)
	}
}
