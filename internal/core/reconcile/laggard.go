package reconcile

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// RelayLogAction says what a Follow step does with transactions that are received and not applied.
type RelayLogAction string

// The actions. With the zero value the step refuses while anything is unapplied.
const (
	// KeepRelayLog repoints only the receiver. Where the server refuses that, the backlog is applied first.
	KeepRelayLog RelayLogAction = "keep"
	// DiscardRelayLog also allows the replica to drop its backlog and fetch it from the new source.
	DiscardRelayLog RelayLogAction = "discard"
)

// relayLogAction decides how a lagging replica can replicate from the primary, and so acknowledge,
// before it has applied its backlog. The zero value means that it must apply the backlog first.
func relayLogAction(in Input) RelayLogAction {
	r, srv := in.Record, in.Own.Server
	rep, primary := srv.Replica, in.Peers[r.Primary].Server
	primaryHasBacklog := primary.State == cluster.ServerUp && primary.Executed.Contains(rep.Received.Subtract(srv.Executed))
	switch {
	case rep.Broken, !srv.MissingOwnTransactions(r.Required.Union(primary.Transactions())).IsZero():
		return ""
	case r.Source == in.Self && !primaryHasBacklog:
		return "" // the primary still fetches from this replica
	case rep.Source != r.Primary && primaryHasBacklog && appliesSlowly(in, srv, rep.Received) && canDiscard(in):
		return DiscardRelayLog
	case rep.Applier && (srv.Flavor == "mysql" || rep.Source == r.Primary):
		return KeepRelayLog
	}
	return ""
}

// canDiscard reports whether this replica may drop a backlog that the primary has applied: the primary
// can send it again, and no election relies on this copy of it (docs/dev/safety.md, rule 21).
func canDiscard(in Input) bool {
	r, srv := in.Record, in.Own.Server
	if !in.Peers[r.Primary].Server.Purged.Subtract(srv.Executed).IsZero() || isPastHalfway(srv.Replica.Backlog.Current) {
		return false
	}
	// With one acknowledgement, an election needs the promise of every member of an earlier ack set.
	// If the primary is one of them, its copy takes the place of this one.
	return !slices.ContainsFunc(r.Quorums, func(q cluster.AckQuorum) bool {
		replaced := q.K <= 1 && slices.Contains(q.Members, r.Primary) && isLossDetectable(in)
		return q.Epoch < r.Epoch && slices.Contains(q.Members, in.Self) && !replaced
	})
}

// isLossDetectable reports whether the next election would notice that the primary has lost its copy
// in a crash (decide.lostDiscardedBacklog). The record keeps an epoch's ack set only if its primary
// took the lease, and agents of earlier versions do not make that check.
func isLossDetectable(in Input) bool {
	hasOldAgent := slices.ContainsFunc(in.Settings.Nodes, func(n cluster.Node) bool {
		return n.Name != in.Self && !in.Peers[n.Name].RunsCatchUp
	})
	return in.Peers[in.Record.Primary].ServingEpoch == in.Record.Epoch && !hasOldAgent
}

// isPastHalfway reports that a long transaction is likely to commit sooner than it could be rolled back.
// One of unknown size is finished, too.
func isPastHalfway(t cluster.LongTransaction) bool {
	return t.State == cluster.ApplierRows && 2*t.Rows >= t.TotalRows
}

// runningRefetch returns the Follow step that discards the backlog, if one is under way for the present
// record. Its own intermediate states, such as a stopped applier, are no reason to cancel it.
func runningRefetch(in Input, acknowledge bool) (Step, bool) {
	i := slices.IndexFunc(in.Running, func(s Step) bool {
		return s.Kind == Follow && s.RelayLog == DiscardRelayLog && s.Epoch == in.Record.Epoch && s.On == acknowledge
	})
	if i < 0 {
		return Step{}, false
	}
	return in.Running[i], true
}

// shortBacklog is an apply time that is shorter than the ways around a backlog.
const shortBacklog = 50 * time.Millisecond

// appliesSlowly reports that a server needs longer than that for target, or has already taken longer.
func appliesSlowly(in Input, s cluster.ServerFact, target gtid.Set) bool {
	needs, known := s.ApplyTime(target)
	return !known || needs > shortBacklog || in.Now.Sub(in.PhaseAt) > 2*shortBacklog
}

// relayFetch returns the step by which a candidate gets what it lacks from the relay log of a lagging
// source. It is tried once in an epoch, and runs to its end.
func relayFetch(in Input) (Step, bool) {
	r, srv := in.Record, in.Own.Server
	step := Step{Kind: FetchRelayLog, Epoch: r.Epoch, Node: r.Source}
	if slices.ContainsFunc(in.Running, func(s Step) bool { return s.Key() == step.Key() }) {
		return step, true
	}
	if r.Source == "" || in.Host.Done[FetchRelayLog] == r.Epoch || srv.Transactions().Contains(r.Required) ||
		!srv.Executed.Contains(srv.Replica.Received) || !srv.MissingOwnTransactions(r.Required).IsZero() {
		return Step{}, false
	}
	source := in.Peers[r.Source].Server
	if source.Executed.Contains(source.Replica.Received) || !srv.Executed.Contains(source.Executed) {
		return Step{}, false // the next transactions are in its binary log
	}
	return step, appliesSlowly(in, source, r.Required)
}
