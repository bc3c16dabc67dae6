package decide

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// holders are the data nodes whose server holds somebody's data, or may: a stopped
// one is not known to be empty.
func (w World) holders() []cluster.NodeName {
	return slices.DeleteFunc(w.Settings.DataNodes(), func(n cluster.NodeName) bool { return w.fact(n).Server.Empty })
}

// hasData reports that an empty server would lose the cluster's data if it became
// primary. What was last heard of a dead node counts.
func (w World) hasData() bool { return len(w.holders()) > 0 }

// fillByPolicy has an empty server get a copy of the cluster's data, as it has
// nothing to lose. What keeps it from that is told as a reason.
func fillByPolicy(w World, now cluster.Instant) Outcome {
	for _, n := range w.Settings.DataNodes() {
		if !w.Record.NeedsInitialCopy(n, w.fact(n).Server) || slices.Contains(w.Record.HeldNodes, n) {
			continue
		}
		q := cluster.Request{ID: fmt.Sprintf("empty-%d-%s", w.RecordRev, n), Kind: cluster.RequestRejoin,
			Node: n, Method: cluster.RejoinReclone}
		p := PlanRejoin(w, q, now)
		if p.Refused != "" {
			continue
		}
		next := w.Record
		next.Rejoin = &cluster.Rejoin{ID: q.ID, Node: n, Method: p.Method, Donor: p.Donor}
		next.Rejoined = nil
		return swap(next, w.Record.Reason, w.Record.Detail).because(cluster.RejoinBegan,
			next.Rejoin.String()+", as its server is empty")
	}
	return Outcome{}
}
