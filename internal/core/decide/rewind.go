package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
)

// shouldRecloneInsteadOfRewind reports whether a reclone replaces the configured rewind. That requires
// unacknowledged transactions that cannot be undone, and data within rejoin.reclone_limit.
func (w World) shouldRecloneInsteadOfRewind(f cluster.Fact) bool {
	size := f.ErrantReport.RecloneBytes
	return w.allowsRecloneInsteadOfRewind(f.ErrantReport) && size > 0 && size <= w.Settings.Rejoin.RecloneLimit
}

// allowsRecloneInsteadOfRewind is shouldRecloneInsteadOfRewind without the size, which the node may
// still have to measure.
func (w World) allowsRecloneInsteadOfRewind(report cluster.ErrantSummary) bool {
	policy := w.Settings.Rejoin
	return policy.Unacknowledged == cluster.RejoinRewind && policy.RecloneLimit > 0 && report.Unacknowledged &&
		(!report.Undoable || report.RewindRefused)
}

// shouldHoldAfterFailure reports whether the node of a failed rejoin must wait for the operator.
func (w World) shouldHoldAfterFailure(j cluster.Rejoin, now cluster.Instant) bool {
	f, isAutomatic := w.fact(j.Node), j.By == ""
	switch {
	case j.Method == cluster.RejoinRewind && f.RejoinResult.Failed == "":
		return false // the transactions were undone
	case j.Donor != "" && !w.isAlive(j.Donor, now):
		return false // a retry can use another donor
	case f.ErrantReport.RewindRefused && w.allowsRecloneInsteadOfRewind(f.ErrantReport):
		return !isAutomatic // a reclone follows, unless the operator has asked for a rewind
	}
	return isAutomatic // an automatic retry would fail in the same way
}

// rewindForForcedElection starts the rewind of a server with errant transactions during a forced
// election that no other node can win. With those transactions, the server could neither apply its
// relay log nor be a source. The election first waits for nodes without errant transactions. The
// outcome's reason is NoReason if no node can be rewound.
func rewindForForcedElection(w World, votedNodes []cluster.NodeName, now cluster.Instant) Outcome {
	r := w.Record
	if !r.Force || slices.ContainsFunc(votedNodes, func(n cluster.NodeName) bool { return w.fact(n).Errant.IsZero() }) {
		return Outcome{}
	}
	if j := r.Rejoin; j != nil && !j.IsLocalWorkFinished(w.fact(j.Node)) {
		return noChange(cluster.AwaitingPromises, fmt.Sprintf("waiting for the %s", j))
	}
	best := cluster.NodeName("")
	var held gtid.Set // the best node's transactions, without the errant ones
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		if !w.isAlive(n, now) || w.isObserveOnly(n) || slices.Contains(votedNodes, n) {
			continue
		}
		if f.HoldReason == "" && !slices.Contains(votedNodes, r.Candidate) {
			return noChange(cluster.AwaitingPromises, fmt.Sprintf("waiting for the vote of %s", n))
		}
		q := cluster.Request{Kind: cluster.RequestRejoin, Node: n, Method: cluster.RejoinRewind}
		failed := r.Rejoin != nil && r.Rejoin.Node == n // the node's rejoin has already failed
		node, _ := w.Settings.Node(n)
		// MySQL needs no rewind, because the other servers can replicate its errant transactions.
		if failed || f.Errant.IsZero() || f.Server.Flavor == flavor.MySQL || node.NeverPromote || PlanRejoin(w, q, now).Refused != "" {
			continue
		}
		common := f.Server.Transactions().Subtract(f.Errant)
		if best == "" || n == r.Candidate || best != r.Candidate && common.Contains(held) && !held.Contains(common) {
			best, held = n, common
		}
	}

	if best == "" {
		return Outcome{}
	}
	return startRewindDuringElection(w, best, "because no other node can take over")
}

// rewindNoOpTransactions starts to undo (rewind) a node's errant transactions if they changed no
// data and the election needs the node's vote. This rewind needs no approval from the operator.
func rewindNoOpTransactions(w World, neededVoters, votedNodes []cluster.NodeName, now cluster.Instant) Outcome {
	r := w.Record
	if r.Rejoin != nil && !r.Rejoin.IsLocalWorkFinished(w.fact(r.Rejoin.Node)) {
		return Outcome{}
	}
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		failed := r.Rejoin != nil && r.Rejoin.Node == n // the node's rejoin has already failed
		if f.Errant.IsZero() || !f.ErrantReport.NoDataChanged || failed || !slices.Contains(neededVoters, n) || slices.Contains(votedNodes, n) ||
			slices.Contains(r.HeldNodes, n) || !w.isAlive(n, now) {
			continue
		}
		if PlanRejoin(w, cluster.Request{Kind: cluster.RequestRejoin, Node: n, Method: cluster.RejoinRewind}, now).Refused == "" {
			return startRewindDuringElection(w, n, "because the election needs its vote and no data changed")
		}
	}
	return Outcome{}
}

func startRewindDuringElection(w World, n cluster.NodeName, why string) Outcome {
	next := w.beginRejoin(w.Record, cluster.Rejoin{ID: fmt.Sprintf("elect-%d-%s", w.RecordRev, n), Node: n, Method: cluster.RejoinRewind})
	return replaceRecord(next, w.Record.Reason, w.Record.Detail).withReason(cluster.RejoinBegan, next.Rejoin.String()+", "+why)
}
