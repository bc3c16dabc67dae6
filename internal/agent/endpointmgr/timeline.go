package endpointmgr

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// maxTimelineEntries is the maximum number of distinct problems that the timeline shows per
// endpoint and epoch. The same limit applies to status changes. The log contains all problems and
// status changes.
const maxTimelineEntries = 3

// endpointTimeline tracks what the timeline shows for an endpoint since its target last changed.
type endpointTimeline struct {
	updateEvent       *timeline.RunningStep // timeline event that is open until the endpoint points to its target
	problems          map[timeline.Step][]string
	lastStatus        string // the endpoint's own status, as last recorded
	statusChangeCount int    // status changes recorded after the initial one
}

// recordStateChange adds an endpoint's state change to the timeline.
func (h *endpointTimeline) recordStateChange(t *timeline.Recorder, before, now endpoint.State) {
	switch {
	case now.Want.Epoch != before.Want.Epoch || now.Want.Node != before.Want.Node:
		h.recordTargetChange(t, before, now)
	case (now.Converged || now.SetUnverified) && h.updateEvent != nil:
		h.updateEvent.End(timeline.OutcomeOK, describeSuccess(before, now))
		h.updateEvent, h.lastStatus = nil, now.StatusText
	}
	h.recordProblem(t, now)
	h.recordStatusChange(t, before, now)
}

// recordTargetChange ends the timeline event for the endpoint's previous target, and starts one for the
// new target if there is one.
func (h *endpointTimeline) recordTargetChange(t *timeline.Recorder, before, now endpoint.State) {
	if h.updateEvent != nil {
		why := "cancelled: the target changed"
		if before.Problem != nil {
			why = before.Problem.Error()
		}
		h.updateEvent.End(timeline.OutcomeFailed, why)
	}

	*h = endpointTimeline{problems: map[timeline.Step][]string{}}
	if now.Want.Node != "" {
		h.updateEvent = t.BeginStep(timeline.EndpointUpdateStep(now.Name), string(now.Kind))
	}
}

// describeSuccess describes a successful endpoint update for the timeline: the number of attempts,
// the target and the endpoint's status.
func describeSuccess(before, now endpoint.State) string {
	var parts []string
	if n := before.Attempts + 1; n > 1 {
		parts = append(parts, fmt.Sprintf("%d attempts", n))
	}
	if now.SetUnverified {
		parts = append(parts, "update sent, cannot be verified")
	} else {
		parts = append(parts, "points to "+now.Want.String())
	}
	if now.StatusText != "" {
		parts = append(parts, now.StatusText)
	}
	return strings.Join(parts, ", ")
}

// recordProblem adds an endpoint's error to the timeline at once, because retries can delay the
// final result. It also records partial failures of an updated endpoint, such as one of two routers
// refusing the session.
func (h *endpointTimeline) recordProblem(t *timeline.Recorder, now endpoint.State) {
	if now.Want.Node == "" || now.Problem == nil {
		return
	}

	step := timeline.EndpointUpdateStep(now.Name)
	if now.Converged {
		step = timeline.EndpointStatusStep(now.Name)
	}
	problem, recorded := now.Problem.Error(), h.problems[step]
	if len(recorded) >= maxTimelineEntries || slices.Contains(recorded, problem) {
		return
	}
	t.RecordInstantStep(step, timeline.OutcomeFailed, problem)
	h.problems[step] = append(recorded, problem)
}

// recordStatusChange adds an endpoint's status text to the timeline if the text changes after the
// endpoint has started to point to its target.
func (h *endpointTimeline) recordStatusChange(t *timeline.Recorder, before, now endpoint.State) {
	if !now.Converged || !before.Converged || now.Want.Epoch != before.Want.Epoch ||
		now.StatusText == "" || now.StatusText == h.lastStatus || h.statusChangeCount >= maxTimelineEntries {
		return
	}
	t.RecordInstantStep(timeline.EndpointStatusStep(now.Name), timeline.OutcomeOK, now.StatusText)
	h.lastStatus, h.statusChangeCount = now.StatusText, h.statusChangeCount+1
}
