package api

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// readinessOf returns the verdict that every document shows; nil if the snapshot has no world.
func readinessOf(s Snapshot) *cluster.Readiness {
	if s.World == nil {
		return nil
	}
	return new(decide.AssessReadiness(*s.World, s.WorldAt))
}

// previewOf adds the failover plans to the agent's preview. They take several elections, so they
// are computed for the reader and not in the agent's loop.
func previewOf(s Snapshot) *Preview {
	if s.Preview == nil || s.World == nil {
		return s.Preview
	}
	return &Preview{Switchover: s.Preview.Switchover, Failover: failoverPlan(s, false),
		ForcedFailover: new(failoverPlan(s, true))}
}

func failoverPlan(s Snapshot, force bool) Plan {
	preview := func(to cluster.NodeName) decide.FailoverPreview {
		return decide.PreviewFailover(*s.World, to, force, s.WorldAt)
	}
	p, primary := preview(""), s.Record.Primary
	if p.Refused != "" {
		return Plan{Refused: p.Refused}
	}

	plan := PlanOf(p.Choice)
	plan.MayLoseWrites = p.MayLoseWrites
	plan.Passed = slices.DeleteFunc(plan.Passed, func(a Alternative) bool { return a.Node == primary })
	for i, a := range plan.Passed {
		plan.Passed[i].Possible = preview(a.Node).Choice.Winner == a.Node
	}
	switch {
	case p.Choice.Winner == "":
		plan.By, plan.Blocked = "", &Verdict{Reason: p.Blocked.Reason, Detail: p.Blocked.Detail}
	case p.Choice.Winner == primary:
		plan.Candidate, plan.By = "", ""
		plan.Blocked = &Verdict{Reason: cluster.NoEligibleCandidate, Detail: fmt.Sprintf("%s would be elected again", primary)}
	}

	if primary != "" {
		plan.Waits = append(plan.Waits, Waiting{For: cluster.AwaitingFence, Node: primary,
			Detail: fmt.Sprintf("it says that it is fenced, or its lease of %s runs out", s.Settings.Lease)})
	}
	if members := s.Record.CurrentAckQuorum().Members; !force && len(members) > 0 {
		plan.Waits = append(plan.Waits, Waiting{For: cluster.AwaitingPromises, Detail: "of " + Names(members)})
	}
	return plan
}

// lastSwitchOf returns the newest switch. The history of a blocked one ends at its last event,
// so its outage is counted up to the time of the snapshot.
func lastSwitchOf(s Snapshot) *LastSwitch {
	if s.LastSwitch == nil || !s.LastSwitch.Ongoing {
		return s.LastSwitch
	}
	last := *s.LastSwitch
	if r := s.Record; r.Phase == cluster.PhaseSteady || r.Primary != "" && s.Facts[r.Primary].Value.ServingEpoch == r.Epoch {
		last.Ongoing = false // the history is read less often than the record
	} else if stopped, err := time.Parse(time.RFC3339, last.WritesStoppedAt); err == nil {
		last.Took = max(last.Took, timeline.Millis(s.Wall.Sub(stopped)))
	}
	return &last
}
