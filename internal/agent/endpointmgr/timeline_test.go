package endpointmgr

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// The timeline shows the number of attempts and the endpoint's own status.
func TestEndpointTimeline_ShowsAttemptsAndStatus(t *testing.T) {
	for name, tt := range map[string]struct {
		state endpoint.State
		want  string
	}{
		"first attempt, with a status": {endpoint.State{Converged: true, StatusText: "it finds db1 UP"},
			"points to db1, it finds db1 UP"},
		"first attempt, without a status": {endpoint.State{Converged: true}, "points to db1"},
		"second attempt, with a status": {endpoint.State{Attempts: 1, Converged: true, StatusText: "it finds db1 UP"},
			"2 attempts, points to db1, it finds db1 UP"},
		"updated but not observable":       {endpoint.State{SetUnverified: true}, "update sent, cannot be verified"},
		"second attempt, without a status": {endpoint.State{Attempts: 1, Converged: true}, "2 attempts, points to db1"},
	} {
		t.Run(name, func(t *testing.T) {
			r, h := newFixture(), endpointTimeline{}
			wanted := endpoint.State{Name: "lb", Want: endpoint.Target{Epoch: 5, Node: "db1"}, Attempts: tt.state.Attempts}
			h.recordStateChange(r.timeline, endpoint.State{}, wanted)
			tt.state.Name, tt.state.Want = wanted.Name, wanted.Want
			h.recordStateChange(r.timeline, wanted, tt.state)
			if got := r.endpointEvents("lb"); got != "ok: "+tt.want {
				t.Errorf("on the timeline: %q, want %q", got, tt.want)
			}
		})
	}
}

// Later status changes, such as an expired resolver cache or a completed health check, are recorded
// once each, up to a limit.
func TestEndpointTimeline_LimitsRecordedStatusChanges(t *testing.T) {
	r, h := newFixture(), endpointTimeline{}
	before, now := endpoint.State{}, endpoint.State{Name: "name", Want: endpoint.Target{Epoch: 5, Node: "db1"}}
	h.recordStateChange(r.timeline, before, now)
	for _, statusText := range []string{"", "", "a", "a", "", "a", "a; b", "a; b", "c", "d", "e"} {
		before = now
		now.Converged, now.StatusText = true, statusText
		h.recordStateChange(r.timeline, before, now)
	}
	want := []string{"ok: points to db1", "ok: a", "ok: a; b", "ok: c"}
	got := strings.Split(r.endpointEvents("name")+"\n"+r.stepEvents(timeline.EndpointStatusStep("name")), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("on the timeline:\n%s", diff)
	}
}
