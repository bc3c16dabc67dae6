package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/loss"
)

// lossEvidence returns the evidence for the loss verdict on winner, which may be empty.
func (w World) lossEvidence(s loss.Situation, winner cluster.NodeName, sources []cluster.NodeName) loss.Evidence {
	e := loss.Evidence{Situation: s, Settings: w.Settings, Record: w.Record, Winner: winner, Sources: sources,
		Facts: make(map[cluster.NodeName]cluster.Fact, len(w.Facts))}
	for n, seen := range w.Facts {
		e.Facts[n] = seen.Value
	}
	return e
}

// assessElection returns the loss verdict on the winner of the current election.
func (w World) assessElection(choice candidate.Choice, now cluster.Instant) loss.Verdict {
	e := w.lossEvidence(loss.Election, choice.Winner, w.nodesWithValidVote(w.nodesThatVoted(), now))
	e.Required, e.Forced, e.Record.Quorums = choice.Required, w.Record.Force, slices.Clone(w.Record.Quorums)
	for i, q := range e.Record.Quorums {
		e.Record.Quorums[i].RebootedMembers = w.rebootedAckMembers(q)
	}
	return loss.Assess(e)
}

// AssessSwitchover returns the loss verdict on the candidate of a switchover. final is the primary's
// final position, or zero in a dry run.
func AssessSwitchover(w World, candidate cluster.NodeName, final gtid.Set) loss.Verdict {
	e := w.lossEvidence(loss.Switchover, candidate, nil)
	e.Required = final
	return loss.Assess(e)
}

// chooseBackfill makes the winner copy the end of the old primary's binary log if that server may
// have confirmed commits that no replica acknowledged, and its agent responds.
func (w World) chooseBackfill(winner cluster.NodeName, v loss.Verdict, now cluster.Instant) cluster.Backfill {
	old := w.Record.CurrentAckQuorum().Primary
	hasGap := slices.ContainsFunc(v.Risks, func(r cluster.ReadinessReason) bool { return r.Reason == cluster.CommitWithoutAck && r.Node == old })
	if !hasGap || old == winner || w.Record.Force || !w.isFactFresh(old, now, w.maxFactAge()) {
		return cluster.Backfill{}
	}
	return cluster.Backfill{Epoch: w.Record.Epoch, From: old}
}
