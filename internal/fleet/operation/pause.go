package operation

import (
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// pauseMarker is the start of the reason text by which a fleet-wide pause is recognized.
const pauseMarker = "baton fleet pause"

// FleetPauseReason returns the operator's reason for a cluster's pause, and false if the cluster is
// not paused by Pause.
func FleetPauseReason(st api.Status) (why string, found bool) {
	if st.Paused == nil || !hasMarker(st.Paused.Why, pauseMarker) {
		return "", false
	}
	return strings.TrimPrefix(strings.TrimPrefix(st.Paused.Why, pauseMarker), ": "), true
}

// Pause is the goal in which a cluster is paused. An existing pause keeps its reason, so that
// Resume does not end it.
type Pause struct{ Why string }

// Resume is the goal in which the pause that Pause set with the same reason has ended.
type Resume struct{ Why string }

func (Pause) forecastsNeeded(api.Status, progress) [][]cluster.NodeName  { return nil }
func (Pause) cleanUp(api.Status, progress) []api.OperationRequest        { return nil }
func (Resume) forecastsNeeded(api.Status, progress) [][]cluster.NodeName { return nil }
func (Resume) cleanUp(api.Status, progress) []api.OperationRequest       { return nil }

func (g Pause) next(v view, _ progress) step {
	if s, waits := awaitStore(v.Status); waits || v.Paused != nil {
		return s
	}
	return step{kind: stepRequest, text: "pausing",
		request: api.OperationRequest{Kind: cluster.RequestPause, Why: withReason(pauseMarker, g.Why), Expect: cluster.ExpectNoEntry}}
}

func (g Resume) next(v view, _ progress) step {
	if s, waits := awaitStore(v.Status); waits || v.Paused == nil || v.Paused.Why != withReason(pauseMarker, g.Why) {
		return s
	}
	return step{kind: stepRequest, text: "resuming",
		request: api.OperationRequest{Kind: cluster.RequestResume, Why: v.Paused.Why, Expect: v.Paused.At}}
}

func (g Pause) describe(v view, _ progress) Plan  { return describeOtherPause(v.Status, g.Why) }
func (g Resume) describe(v view, _ progress) Plan { return describeOtherPause(v.Status, g.Why) }

// describeOtherPause returns a plan that names the cluster's pause if it has another reason.
func describeOtherPause(st api.Status, why string) Plan {
	if st.Paused == nil || st.Paused.Why == withReason(pauseMarker, why) {
		return Plan{}
	}
	return Plan{Note: withReason("stays paused by "+st.Paused.By, st.Paused.Why)}
}
