package endpointmgr

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// TestTheTimelineTellsWhatAnEndpointFinds: how often it was tried, and its own view.
func TestTheTimelineTellsWhatAnEndpointFinds(t *testing.T) {
	for name, tt := range map[string]struct {
		state endpoint.State
		want  string
	}{
		"at once, with a view of its own": {endpoint.State{Settled: true, Tells: "it finds db1 UP"},
			"leads to db1, it finds db1 UP"},
		"at once, without": {endpoint.State{Settled: true}, "leads to db1"},
		"at the second attempt": {endpoint.State{Attempts: 1, Settled: true, Tells: "it finds db1 UP"},
			"2 attempts, leads to db1, it finds db1 UP"},
		"it was told, and cannot be asked":     {endpoint.State{Told: true}, "told, it cannot be asked"},
		"at the second attempt without a view": {endpoint.State{Attempts: 1, Settled: true}, "2 attempts, leads to db1"},
	} {
		t.Run(name, func(t *testing.T) {
			r, h := newRig(), history{}
			wanted := endpoint.State{Name: "lb", Want: endpoint.Target{Epoch: 5, Node: "db1"}, Attempts: tt.state.Attempts}
			h.tell(r.timeline, endpoint.State{}, wanted)
			tt.state.Name, tt.state.Want = wanted.Name, wanted.Want
			h.tell(r.timeline, wanted, tt.state)
			if got := r.history("lb"); got != "ok: "+tt.want {
				t.Errorf("on the timeline: %q, want %q", got, tt.want)
			}
		})
	}
}

// TestTheTimelineTellsWhatAnEndpointFindsLater: a resolver that has forgotten, a check
// that has been made. Not for ever, and once each.
func TestTheTimelineTellsWhatAnEndpointFindsLater(t *testing.T) {
	r, h := newRig(), history{}
	before, now := endpoint.State{}, endpoint.State{Name: "name", Want: endpoint.Target{Epoch: 5, Node: "db1"}}
	h.tell(r.timeline, before, now)
	for _, tells := range []string{"", "", "a", "a", "", "a", "a; b", "a; b", "c", "d", "e"} {
		before = now
		now.Settled, now.Tells = true, tells
		h.tell(r.timeline, before, now)
	}
	want := []string{"ok: leads to db1", "ok: a", "ok: a; b", "ok: c"}
	got := strings.Split(r.history("name")+"\n"+r.told(timeline.SeenBy("name")), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("on the timeline:\n%s", diff)
	}
}
