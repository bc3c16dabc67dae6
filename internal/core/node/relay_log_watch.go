package node

import (
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// relayLogWatch detects that a semi-sync replica no longer has transactions that it has acknowledged.
// RESET REPLICA discards the relay log, and on MariaDB so does a restart of both replication threads.
type relayLogWatch struct {
	unapplied gtid.Set // the primary's transactions that were seen in the relay log
	discarded cluster.Position
}

// watchRelayLog compares the server's transactions with those that it had earlier in the epoch.
func (n *Node) watchRelayLog() {
	w, r, s := &n.relayLog, n.Cache.Record, n.Server
	if n.Cache.RecordRev == 0 || s.State != cluster.ServerUp || s.LoginError != "" {
		return
	}
	isReliedOn := func(q cluster.AckQuorum) bool {
		return q.Epoch == w.discarded.Epoch && (slices.Contains(q.Members, n.Self) || r.Joining == n.Self)
	}
	q := r.CurrentAckQuorum()
	if !slices.ContainsFunc(r.Quorums, isReliedOn) {
		*w = relayLogWatch{discarded: cluster.Position{Epoch: q.Epoch}}
	}
	if s.Replica.Source == q.Primary && s.Replica.Receiver {
		primary := n.Cache.Facts[q.Primary].Value.Server
		w.unapplied = w.unapplied.Union(s.Replica.Received.FilterByServer(primary.ID, primary.UUID))
	}
	w.unapplied = w.unapplied.Subtract(s.Executed)

	held := s.Transactions()
	if p := n.Promise; p != nil && p.Epoch == r.Epoch && r.Phase == cluster.PhaseElecting {
		held = p.Transactions() // it can be more recent than the status
	}
	if missing := w.unapplied.Subtract(held); missing.IsZero() {
		w.discarded.At = gtid.Set{}
	} else {
		w.discarded.At = w.discarded.At.Union(missing) // it stays constant while the replica receives them again
	}
}

// report returns the value of cluster.Fact.Discarded.
func (w relayLogWatch) report() *cluster.Position {
	if w.discarded.At.IsZero() {
		return nil
	}
	return &w.discarded
}

// DiscardedRelayLog returns the acknowledged transactions that the server has discarded, or the zero
// value. The caller must save them.
func (n *Node) DiscardedRelayLog() cluster.Position {
	if p := n.relayLog.report(); p != nil {
		return *p
	}
	return cluster.Position{}
}
