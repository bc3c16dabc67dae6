package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// maxReconnectLag is the maximum number of unapplied transactions for a repair of a connected
// replica's channel. The replica receives nothing until it has applied them.
const maxReconnectLag = 1000

// ChannelNeedsReconnect reports whether a node's replication channel has outdated TLS options or
// credentials, and can be reconnected now.
func ChannelNeedsReconnect(r cluster.Record, f cluster.Fact) bool {
	s := f.Server
	if !s.Connection.Drifted || f.Mode == cluster.ModeObserve || f.HoldReason != "" || r.Phase != cluster.PhaseSteady ||
		r.Paused != nil || r.MaintenanceOf(f.Node) != nil || !s.Replica.Applier {
		return false
	}
	return !s.Replica.Receiver || s.Replica.Delay > 0 || s.Replica.Received.CountMissingFrom(s.Executed) <= maxReconnectLag
}

// MustWaitForPeerToReconnect reports whether this node must wait for peer before it interrupts its own
// replication channel: the peer is about to connect, or it is the peer's turn. A delayed replica
// never acknowledges, so no replica waits for it.
func MustWaitForPeerToReconnect(r cluster.Record, self cluster.NodeName, peer cluster.Fact) bool {
	rep := peer.Server.Replica
	if peer.Node == self || peer.Server.State != cluster.ServerUp || rep.Source != r.Primary || rep.Delay > 0 {
		return false
	}
	if ChannelNeedsReconnect(r, peer) {
		return peer.Node < self || !rep.Receiver
	}
	return !rep.Receiver && rep.Error == "" && peer.HoldReason == "" && peer.Mode != cluster.ModeObserve && r.MaintenanceOf(peer.Node) == nil
}

// isReconnectDue reports whether this replica should reconnect with updated connection settings
// now. A disconnected channel has nothing to interrupt, so it does not wait for its turn. A delayed
// replica would lose its relay log, so it waits while the primary has purged some of those
// transactions.
func isReconnectDue(in Input) bool {
	if srv := in.LocalFact.Server; srv.Replica.Delay > 0 && !in.Peers[in.Record.Primary].Server.Purged.Subtract(srv.Executed).IsZero() {
		return false
	}
	return ChannelNeedsReconnect(in.Record, in.LocalFact) && (in.ReconnectTurn || !in.LocalFact.Server.Replica.Receiver)
}

// preventTLSDowngrade reports whether an encrypted channel must not be pointed at source, and adds
// the wait or the stop to the plan. MariaDB would connect in plain text to a source without TLS,
// unless the channel verifies the certificate. An adopted channel that works with another host name
// is left unchanged if it would fail with the node's address.
func preventTLSDowngrade(in Input, source cluster.NodeName, plan *Plan) bool {
	srv, sourceConn := in.LocalFact.Server, in.Peers[source].Server.Connection
	if r := srv.Replica; r.Receiver && r.Source == "" && r.TLS.Verify && (sourceConn.UnfitReason != "" || sourceConn.Support == cluster.TLSUnknown) {
		plan.WaitReason = fmt.Sprintf("it stays connected to %s until the certificate of %s is valid for that node", r.Host, source)
		return true
	}
	if !srv.Connection.NeedsTLS || sourceConn.Support != cluster.TLSNone {
		return false
	}
	plan.WaitReason = fmt.Sprintf("%s offers no TLS, and replication was encrypted", source)
	if srv.Replica.Started && srv.Replica.Source == source {
		plan.addStep(LaneServer, Step{StepKind: StepStopReplication})
	}
	return true
}
