package decide

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// trackGTIDHistory updates the cluster record when the primary's GTID history changes, as in a GTID
// reset, or when a node with the old history is repaired. See docs/dev/safety.md, "A changed GTID
// history".
func trackGTIDHistory(w World) Outcome {
	if out := recordGTIDHistoryReset(w); out.Next != nil {
		return out
	}
	return removeRepairedFromOutdatedList(w)
}

// recordGTIDHistoryReset adopts the primary's changed GTID history as the cluster's history. It
// marks all other nodes as outdated and empties the ack set (the semi-sync replicas). An
// acknowledgement or election vote from the old history proves nothing about the new history. So an
// election may choose only the primary's data.
func recordGTIDHistoryReset(w World) Outcome {
	r, q := w.Record, w.Record.CurrentAckQuorum()
	p := cmp.Or(r.Primary, q.Primary)
	f := w.fact(p)
	change := f.Server.History
	onlyCopy := !r.HasPrimary() && q.K > 0 && len(q.Members) == 0 && r.RejoinOf(p) == nil
	if !r.IsNewGTIDHistoryChange(change) || !change.Writable && f.ServingEpoch != r.Epoch && !onlyCopy {
		return Outcome{}
	}

	next := withGTIDHistoryReset(w, r, cluster.HistoryReset{ID: change.ID, Node: p, What: change.What},
		func(n cluster.NodeName) bool { return n != p })
	next.Required, next.Source, next.PrimaryOnly, next.EmptyBootstrapEpoch, next.Joining = gtid.Set{}, "", gtid.Set{}, 0, ""
	next.Quorums = []cluster.AckQuorum{{Epoch: q.Epoch, Primary: p, K: q.K, PrimaryIncarnation: q.PrimaryIncarnation}}
	detail := describeNodeProblem(p, change.What)
	if r.Phase == cluster.PhaseHandoff {
		w.Record = next
		return rollBackSwitchover(w, cluster.HandoffAborted, detail)
	}
	return replaceRecord(next, r.Reason, r.Detail).withReason(cluster.HistoryChanged, detail.Text)
}

// withGTIDHistoryReset returns the cluster record r with a new GTID history. It ends any rejoin in
// progress, because that rejoin belongs to the old history.
func withGTIDHistoryReset(w World, r cluster.Record, reset cluster.HistoryReset, isOutdated func(cluster.NodeName) bool) cluster.Record {
	reset.Outdated = slices.DeleteFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool { return !isOutdated(n) })
	slices.Sort(reset.Outdated)
	r.Reset = &reset
	if j := r.Rejoin; j != nil {
		r.Rejoin, r.Rejoined = nil, &cluster.FinishedRejoin{ID: j.ID, Node: j.Node, Method: j.Method,
			Failed: "the GTID history of the primary changed meanwhile"}
	}
	return r
}

// removeRepairedFromOutdatedList removes repaired and deleted nodes from the list of nodes with an
// outdated GTID history. When the list is empty, it clears Record.Reset.
func removeRepairedFromOutdatedList(w World) Outcome {
	r := w.Record
	if r.Reset == nil || r.Phase != cluster.PhaseSteady {
		return Outcome{}
	}
	reset := *r.Reset
	reset.Outdated = slices.DeleteFunc(slices.Clone(reset.Outdated), func(n cluster.NodeName) bool {
		j, f := r.RejoinOf(n), w.fact(n)
		repaired := j != nil && j.Method != cluster.RejoinRewind && j.IsLocalWorkFinished(f) && f.RejoinResult.Failed == ""
		return repaired || !slices.Contains(w.Settings.DataNodes(), n)
	})

	next := r
	detail := fmt.Sprintf("nodes that still have the old GTID history: %s", formatNames(reset.Outdated))
	switch {
	case len(reset.Outdated) < len(r.Reset.Outdated):
		// Clear the required GTID position. An election after the GTID reset may have set a
		// position that no replica can reach.
		next.Reset, next.Required = &reset, gtid.Set{}
	case len(reset.Outdated) == 0 && r.Rejoin == nil && w.fact(reset.Node).Server.History.ID != reset.ID:
		next.Reset, detail = nil, "all nodes have the primary's GTID history"
	default:
		return Outcome{}
	}
	return replaceRecord(next, r.Reason, r.Detail).withReason(cluster.HistoryRepaired, detail)
}

// gtidHistoryClass says which GTID history a node has. GTID sets are comparable only within one
// class. The constants are in order of preference for an election.
type gtidHistoryClass int

const (
	currentHistory gtidHistoryClass = iota
	oldHistory                      // the GTID history from before the primary's reset
	brokenHistory                   // the node itself was reset, or restored without a GTID position
)

func (w World) gtidHistoryOf(n cluster.NodeName) gtidHistoryClass {
	switch r := w.Record; {
	case n != r.Primary && r.IsNewGTIDHistoryChange(w.fact(n).Server.History):
		return brokenHistory
	case r.DescribeUnverifiedPosition(n, w.fact(n).Server) != "", r.LacksGTIDPosition(n, w.fact(n).Server):
		return brokenHistory
	case r.HasOutdatedGTIDHistory(n):
		return oldHistory
	}
	return currentHistory
}

// restrictToOneGTIDHistory returns a copy of w in which only the nodes of one GTID history can take
// part in an election. The other nodes count as held (not promotable) and their votes are ignored,
// regardless of what they last published.
func (w World) restrictToOneGTIDHistory(now cluster.Instant) World {
	if !slices.ContainsFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool { return w.gtidHistoryOf(n) != currentHistory }) {
		return w
	}
	elected := w.gtidHistoryForElection(now)
	return w.withEditedFacts(func(n cluster.NodeName, s *ObservedValue[cluster.Fact]) {
		f := &s.Value
		hold := w.Record.GTIDHistoryMismatchReason(n, f.Server)
		switch {
		case w.gtidHistoryOf(n) != elected:
			f.HoldReason, f.Promise = cmp.Or(hold, "the operator chose a node with another GTID history"), nil
		case f.HoldReason == hold:
			f.HoldReason = ""
		}
	})
}

// gtidHistoryForElection returns the GTID history that a node must have to take part in an
// election. Normally that is the cluster's current history. A forced election uses the requested
// node's history. If no node was requested, it uses the most preferred history that a running
// server has.
func (w World) gtidHistoryForElection(now cluster.Instant) gtidHistoryClass {
	r := w.Record
	if !r.Force || r.HasPrimary() {
		return currentHistory
	}
	if r.Candidate != "" {
		return w.gtidHistoryOf(r.Candidate)
	}
	best := brokenHistory
	for _, n := range w.Settings.DataNodes() {
		if w.isAlive(n, now) && !w.isObserveOnly(n) && !w.fact(n).Server.Empty {
			best = min(best, w.gtidHistoryOf(n))
		}
	}
	return best
}

// adoptOldGTIDHistory makes the GTID history from before a reset valid again if a forced election
// chose a node that still has it. The nodes with the newer GTID history are then marked as
// outdated.
func (w World) adoptOldGTIDHistory(next cluster.Record) cluster.Record {
	r := w.Record
	if !r.HasOutdatedGTIDHistory(next.Primary) {
		return next
	}
	return withGTIDHistoryReset(w, next, cluster.HistoryReset{ID: fmt.Sprintf("forced-%d", next.Epoch), Node: next.Primary,
		What: fmt.Sprintf("it was promoted by force with data from before the change on %s", r.Reset.Node)},
		func(n cluster.NodeName) bool { return !r.HasOutdatedGTIDHistory(n) })
}

// isAwaitingFirstTransaction reports whether the rejoining node n still has an empty GTID state, as
// after a GTID reset on an idle primary. Its rejoin must stay in the cluster record meanwhile.
// Otherwise the next restart of its receiver, such as for semi-sync, would put it on hold
// (cluster.Record.LacksGTIDPosition).
func (w World) isAwaitingFirstTransaction(n cluster.NodeName, now cluster.Instant) bool {
	s := w.fact(n).Server
	return w.isAlive(n, now) && s.HasClusterDataWithoutGTIDs() && !s.Replica.Broken
}

// checkRejoinAsIsRequest checks a request for `baton rejoin --as-is`, with which the operator
// states that a node's data and GTID position are correct.
func (w World) checkRejoinAsIsRequest(plan *RejoinPlan) {
	s := w.fact(plan.Node).Server
	beyond := s.Transactions().Subtract(w.fact(w.Record.Primary).Server.Executed)
	switch {
	case w.Record.GTIDHistoryMismatchReason(plan.Node, s) == "":
		plan.Refusal = cluster.NewMessage("as-is-not-held", "%s is not held because of a changed GTID history, and --as-is ends no other hold", plan.Node)
	case s.State != cluster.ServerUp:
		plan.Refusal = cluster.NewMessage("as-is-server-down", "the server of %s is %s: start it first", plan.Node, s.State)
	case !beyond.IsZero():
		plan.Refusal = cluster.NewMessage("as-is-ahead", "%s has %s in its GTID state, but the primary does not: correct its GTID state first, or run baton rejoin %s --reclone",
			plan.Node, beyond, plan.Node)
	default:
		plan.WarningMessages = append(plan.WarningMessages, cluster.NewMessage("as-is-unchecked",
			"Baton does not compare the data: if the position of %s (%q) is wrong, it silently skips or repeats transactions",
			plan.Node, s.Executed))
	}
}
