package operation

import (
	"strings"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// pauseMarker is the prefix of the reason text of every pause that `baton fleet pause` sets.
const pauseMarker = "baton fleet pause"

// FleetPauseReason returns the reason that the operator gave to `baton fleet pause`. found is false
// if the cluster is not paused, or was paused by another command.
func FleetPauseReason(st api.Status) (why string, found bool) {
	if st.Paused == nil || !hasMarker(st.Paused.Why, pauseMarker) {
		return "", false
	}
	return strings.TrimPrefix(strings.TrimPrefix(st.Paused.Why, pauseMarker), ": "), true
}

// Pause is a Goal that pauses automatic failover in a cluster. If the cluster is already paused,
// that pause keeps its reason text, so that Resume does not end it.
type Pause struct{ Why string }

// Resume is a Goal that ends a cluster's pause, if Pause set that pause with the same reason.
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

// describeOtherPause returns a plan with a note that the cluster stays paused, if the cluster was
// paused with a different reason than why. Otherwise it returns an empty plan.
func describeOtherPause(st api.Status, why string) Plan {
	if st.Paused == nil || st.Paused.Why == withReason(pauseMarker, why) {
		return Plan{}
	}
	return Plan{Note: withReason("stays paused by "+st.Paused.By, st.Paused.Why)}
}
