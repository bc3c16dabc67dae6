package api

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// assessReadiness returns the failover readiness that all API documents show, or nil if the
// snapshot is outdated, or lacks the cluster state that decisions need.
func assessReadiness(s Snapshot) *cluster.Readiness {
	if s.World == nil || s.OutdatedBy > 0 {
		return nil
	}
	return new(decide.AssessReadiness(*s.World, s.WorldAt))
}

// addFailoverPlansToPreview adds the failover plans to the agent's switchover preview. They require
// several simulated elections, so they are computed per API request and not in the agent's main
// loop.
func addFailoverPlansToPreview(s Snapshot) *SwitchPreview {
	if s.PlanSwitchover != nil {
		s.Preview = s.PlanSwitchover()
	}
	if s.Preview == nil || s.World == nil {
		return s.Preview
	}
	p := &SwitchPreview{Switchover: s.Preview.Switchover, Failover: failoverPlan(s, false),
		ForcedFailover: new(failoverPlan(s, true)), ForcedSwitchover: s.Preview.ForcedSwitchover}
	if s.Settings.Service {
		p.Switchover.Waits = nil // a service has no transactions or backlog to wait for
	}
	return p
}

func failoverPlan(s Snapshot, force bool) SwitchPlan {
	preview := func(to cluster.NodeName) decide.FailoverPreview {
		return decide.PreviewFailover(*s.World, to, force, s.WorldAt)
	}
	p, primary := preview(""), s.Record.Primary
	if p.Refused != "" {
		return SwitchPlan{Refused: p.Refused, Refusal: p.Refusal}
	}

	plan := NewPrimaryChangePlan(p.Choice)
	plan.MayLoseWrites = p.MayLoseWrites
	plan.Rejected = slices.DeleteFunc(plan.Rejected, func(a RejectedCandidate) bool { return a.Node == primary })
	for i, a := range plan.Rejected {
		plan.Rejected[i].Eligible = preview(a.Node).Choice.Winner == a.Node
	}
	switch {
	case p.Choice.Winner == "":
		plan.DecidedBy, plan.Blocked = "", &Verdict{Reason: p.Blocked.Reason, Detail: p.Blocked.Detail, Message: p.Blocked.Message}
	case p.Choice.Winner == primary:
		plan.Candidate, plan.DecidedBy = "", ""
		m := cluster.NewMessage("elected-again", "%s would be elected again", primary)
		plan.Blocked = &Verdict{Reason: cluster.NoEligibleCandidate, Detail: m.Text, Message: m}
	}

	if primary != "" && !s.World.Lease.Expired(s.WorldAt, s.Settings) {
		detail := fmt.Sprintf("until it reports that it is fenced, or its lease of %s expires", s.Settings.Lease)
		if slices.Contains(p.Offline, primary) {
			detail = fmt.Sprintf("until its lease of %s has expired", s.Settings.Lease)
		}
		plan.Waits = append(plan.Waits, WaitCondition{For: cluster.AwaitingFence, Node: primary, Detail: detail})
	}
	members := slices.DeleteFunc(slices.Clone(s.Record.CurrentAckQuorum().Members), func(m cluster.NodeName) bool {
		cannotVote := slices.Contains(p.Offline, m) || s.Facts[m].Value.Server.State != cluster.ServerUp
		return cannotVote && p.Choice.Winner != "" // the election succeeds without this member
	})
	if !force && len(members) > 0 {
		plan.Waits = append(plan.Waits, WaitCondition{For: cluster.AwaitingPromises, Detail: "the replicas " + JoinNames(members) + " report their positions"})
	}
	return plan
}

// lastPrimaryChangeSummary returns the summary of the latest failover or switchover. The history of
// a blocked operation ends at its last event, although the outage continues. In that case the
// reported outage lasts until the time of the snapshot. The result is nil while the cluster record
// has a newer primary than the history, which is read less often.
func lastPrimaryChangeSummary(s Snapshot) *SwitchSummary {
	if s.LastSwitch == nil {
		return nil
	}
	if r := s.Record; !s.LastSwitch.Ongoing {
		if r.Epoch > s.LastSwitch.Epoch && (r.Phase == cluster.PhasePromoting || r.Phase == cluster.PhaseSteady) {
			return nil
		}
		return s.LastSwitch
	}
	last := *s.LastSwitch
	if r := s.Record; r.Phase == cluster.PhaseSteady || r.Primary != "" && s.Facts[r.Primary].Value.ServingEpoch == r.Epoch {
		last.Ongoing, last.TookAtLeast = false, true // The history may be stale, because it is read less often than the cluster record.
	} else if stopped, err := time.Parse(time.RFC3339, last.WritesStoppedAt); err == nil {
		last.Took = max(last.Took, timeline.Millis(s.Wall.Sub(stopped)))
	}
	return &last
}

// MaySkipWrites reports whether an acknowledgement may not protect a write, because servers share their identity.
func (st Status) MaySkipWrites() bool {
	r := st.Readiness
	return r != nil && r.MayLoseWrites && slices.ContainsFunc(r.Reasons, func(why cluster.ReadinessReason) bool { return why.Reason == cluster.ClonedServer })
}

// IsLosslessSuspended reports whether commits need no acknowledgement although the mode is lossless.
func (st Status) IsLosslessSuspended() bool {
	return st.Acks.Durability == cluster.Lossless && len(st.Acks.Members) == 0 && st.Health.WritablePrimary != ""
}
