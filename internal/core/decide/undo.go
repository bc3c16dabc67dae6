package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// undoToElect begins the way back of a diverged server in the middle of an election that a
// person has forced and nobody else can win: with what it alone has it could neither apply
// what it has received nor be followed. Whoever is sound is waited for. Without anybody to
// be made fit, Why is Nothing.
func undoToElect(w World, promised []cluster.NodeName, now cluster.Instant) Outcome {
	r := w.Record
	if !r.Force || slices.ContainsFunc(promised, func(n cluster.NodeName) bool { return w.fact(n).Errant.IsZero() }) {
		return Outcome{}
	}
	if j := r.Rejoin; j != nil && !j.IsDoneOnHost(w.fact(j.Node)) {
		return stay(cluster.AwaitingPromises, fmt.Sprintf("the %s comes first", j))
	}
	best := cluster.NodeName("")
	var held gtid.Set // in common with the others
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		if !w.alive(n, now) || w.observes(n) || slices.Contains(promised, n) {
			continue
		}
		if f.HoldReason == "" && !slices.Contains(promised, r.Candidate) {
			return stay(cluster.AwaitingPromises, fmt.Sprintf("%s may promise, too", n))
		}
		q := cluster.Request{Kind: cluster.RequestRejoin, Node: n, Method: cluster.RejoinRewind}
		failed := r.Rejoin != nil && r.Rejoin.Node == n // and is over
		node, _ := w.Settings.Node(n)
		if failed || f.Errant.IsZero() || node.NeverPromote || PlanRejoin(w, q, now).Refused != "" {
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
	return rewindToElect(w, best, "as nobody else can take over")
}

// undoHarmless begins the way back of one of those nodes that an election lacks, if what it
// alone has changed no data: nobody has to decide anything about that.
func undoHarmless(w World, lacking, promised []cluster.NodeName, now cluster.Instant) Outcome {
	r := w.Record
	if r.Rejoin != nil && !r.Rejoin.IsDoneOnHost(w.fact(r.Rejoin.Node)) {
		return Outcome{}
	}
	for _, n := range w.Settings.DataNodes() {
		f := w.fact(n)
		failed := r.Rejoin != nil && r.Rejoin.Node == n // and is over
		if f.Errant.IsZero() || !f.ErrantReport.NoDataChanged || failed || !slices.Contains(lacking, n) || slices.Contains(promised, n) ||
			slices.Contains(r.HeldNodes, n) || !w.alive(n, now) {
			continue
		}
		if PlanRejoin(w, cluster.Request{Kind: cluster.RequestRejoin, Node: n, Method: cluster.RejoinRewind}, now).Refused == "" {
			return rewindToElect(w, n, "as its word is needed and no data changed")
		}
	}
	return Outcome{}
}

func rewindToElect(w World, n cluster.NodeName, why string) Outcome {
	next := w.Record
	next.Rejoin = &cluster.Rejoin{ID: fmt.Sprintf("elect-%d-%s", w.RecordRev, n), Node: n, Method: cluster.RejoinRewind}
	next.Rejoined = nil
	return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.RejoinBegan, next.Rejoin.String()+", "+why)
}
