package agent

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// TestWhoLeavesHandsTheRoleOver holds how far an agent that is stopped has come against
// what it does next.
func TestWhoLeavesHandsTheRoleOver(t *testing.T) {
	const asked = "switchover-x"
	type situation struct {
		record  cluster.Record
		asked   string
		refused string // what became of the request, while it is there
		there   bool
		bound   int
		gate    reconcile.GateMode
		follows bool
	}

	steady := func(primary, before cluster.NodeName, request string) cluster.Record {
		return cluster.Record{Epoch: 7, Phase: cluster.PhaseSteady, Primary: primary, Previous: before,
			Planned: true, Request: request}
	}
	for name, tt := range map[string]struct {
		situation
		asks, over bool
	}{
		"a replica just leaves":         {situation{record: steady("db2", "", "")}, false, true},
		"the primary asks for somebody": {situation{record: steady("db1", "", "")}, true, false},
		"in the middle of a switch it waits": {
			situation{record: cluster.Record{Phase: cluster.PhasePromoting, Primary: "db1"}}, false, false},
		"nobody has answered yet": {
			situation{record: steady("db1", "", ""), asked: asked, there: true}, false, false},
		"it has asked and does not see its request yet": {
			situation{record: steady("db1", "", "another"), asked: asked}, false, false},
		"nobody can take the role": {
			situation{record: steady("db1", "", ""), asked: asked, there: true, refused: "no"}, false, true},
		"the switch was called off": {
			situation{record: steady("db1", "db1", asked), asked: asked}, false, true},
		"another one has the role, clients wait still": {
			situation{record: steady("db2", "db1", asked), asked: asked, gate: reconcile.GateHeld, follows: true}, false, false},
		"it still has the addresses": {
			situation{record: steady("db2", "db1", asked), asked: asked, bound: 1, follows: true}, false, false},
		"its server follows nobody yet": {
			situation{record: steady("db2", "db1", asked), asked: asked}, false, false},
		"somebody else had asked for the switch": {
			situation{record: steady("db2", "db1", "another"), bound: 1}, false, false},
		"it was fenced: whoever is next is not its affair": {
			situation{record: cluster.Record{Phase: cluster.PhaseElecting, Previous: "db1"}}, false, true},
		"all is handed over": {
			situation{record: steady("db2", "db1", asked), asked: asked, follows: true}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := reviewed()
			l.wall = time.Now
			l.hearing.h.PollInterval = time.Hour
			l.hearing.heard(clock.Now())
			l.Self, l.Cache.Record, l.Cache.RecordRev = "db1", tt.record, 9
			l.Host.BoundCount, l.Host.Gate, l.Server.Replica.Started = tt.bound, tt.gate, tt.follows
			l.Cache.Requests = map[string]decide.Observed[cluster.Request]{}
			if tt.there {
				l.Cache.Requests[asked] = decide.Observed[cluster.Request]{Value: cluster.Request{ID: asked, Refused: tt.refused}}
			}
			if d := departureOf(l, tt.asked, stopping); (d.ask != nil) != tt.asks || d.over != tt.over {
				t.Errorf("%+v, want it to ask: %t, to be over: %t", d, tt.asks, tt.over)
			}
		})
	}
}
