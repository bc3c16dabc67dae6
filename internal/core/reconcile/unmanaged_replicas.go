package reconcile

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// extraAcksSuspension is how long commits do not wait for the acknowledgements of unmanaged
// replicas (replicas outside the cluster) after such a replica has stalled commits.
const extraAcksSuspension = time.Minute

// RecurrenceWindow is how long a recurring risk from an unmanaged replica stays reported after it was last seen.
const RecurrenceWindow = 5 * time.Minute

// UnmanagedReplicaTracker tracks, on the primary, the semi-synchronous replicas that are not nodes
// of the cluster.
//
// The server counts acknowledgements from any replica. On MySQL, the required number of
// acknowledgements can be configured. Baton raises that number by the number of unmanaged replicas,
// so that durability.acks acknowledgements still come from the ack set. Lowering the number
// releases waiting commits, so Baton lowers it only once the ack set has received those commits.
// See docs/dev/safety.md, "Unmanaged replicas".
type UnmanagedReplicaTracker struct {
	// Acks is the summary of the unmanaged replicas that this node publishes.
	Acks cluster.ForeignAcks
	// Compensated is true if commits wait for one additional acknowledgement per unmanaged replica
	// (Acks.Count). Unprotected is true if commits do not wait for those additional
	// acknowledgements, and no change of the required number is pending.
	Compensated, Unprotected bool
	// IsRecurring is true from a return of Unprotected within RecurrenceWindow, until it has been absent that long.
	IsRecurring bool
	// LastReplicas is the last value of Acks.Replicas that was not empty. The server can still count a
	// replica that it no longer lists.
	LastReplicas string
	// Verified is true if the ack set is known to have every commit that was confirmed to a client.
	// It is false in a newly started agent, which also does not know yet whether Acks.Uncompensated
	// should be set.
	Verified bool

	extraAcks           int  // acknowledgements to wait for beyond durability.acks
	mustChangeWaitCount bool // the server's required number of acknowledgements must be changed now

	incarnation    string // identifies the server process
	readCount      uint64
	suspectedCount int  // number of unmanaged replicas according to the last status query alone
	everDetected   bool // an unmanaged replica has been detected at least once
	// checkpoint is the GTID position that was read after the number of unmanaged replicas
	// (Acks.Count) or of required acknowledgements (waitCount) last changed.
	checkpoint    gtid.Set
	hasCheckpoint bool
	waitCount     int

	stuckSince, suspendedUntil, recurrenceEnd cluster.Instant
}

// Update returns the tracker's state after one more tick.
func (t UnmanagedReplicaTracker) Update(in Input) UnmanagedReplicaTracker {
	srv := in.LocalFact.Server
	switch {
	case in.Record.Primary != in.Self || in.Settings.Durability != cluster.Lossless:
		return UnmanagedReplicaTracker{}
	case srv.State != cluster.ServerUp:
		t.mustChangeWaitCount = false
		return t
	case t.incarnation != srv.Incarnation:
		t = UnmanagedReplicaTracker{incarnation: srv.Incarnation}
	}
	if t.readCount != srv.ReadCount {
		t.recordServerStatus(in)
	}

	// If the ack set is empty, an election can choose only the primary's data. So acknowledgements
	// from unmanaged replicas do not matter.
	foreign := t.Acks.Count
	if len(in.Record.CurrentAckQuorum().Members) == 0 {
		foreign = 0
	}
	caughtUp := t.hasCheckpoint && AckSetHasPosition(in, t.checkpoint)
	t.updateRequiredAcks(in, foreign, caughtUp)

	t.Compensated = foreign > 0 && srv.SemiSyncSource.WaitCount >= in.Settings.Acks+foreign
	exposed := foreign > 0 && !t.Compensated
	t.setUnprotected(exposed && (t.extraAcks < foreign || t.hasCheckpoint), in.Now)
	switch {
	case exposed:
		t.Acks.Uncompensated, t.Verified = true, false
	case caughtUp && ServingEpoch(in) != 0:
		t.Acks.Uncompensated, t.Verified = false, true
	}
	return t
}

func (t *UnmanagedReplicaTracker) setUnprotected(is bool, now cluster.Instant) {
	t.IsRecurring = now < t.recurrenceEnd && (t.IsRecurring || is && !t.Unprotected)
	if t.Unprotected = is; is {
		t.recurrenceEnd = now.Add(RecurrenceWindow)
	}
}

// recordServerStatus processes a new status of the server. An unmanaged replica is counted only
// after two consecutive status queries show it, because the server briefly counts a reconnecting
// node twice.
func (t *UnmanagedReplicaTracker) recordServerStatus(in Input) {
	srv := in.LocalFact.Server
	excess, names := countUnmanagedReplicas(in)
	count := min(excess, t.suspectedCount)
	switch {
	case count != t.Acks.Count || excess != count || srv.SemiSyncSource.WaitCount != t.waitCount:
		t.hasCheckpoint = false
	case !t.hasCheckpoint:
		t.checkpoint, t.hasCheckpoint = srv.Executed, true
	}
	t.readCount, t.suspectedCount, t.waitCount = srv.ReadCount, excess, srv.SemiSyncSource.WaitCount
	t.Acks.Count, t.Acks.Replicas, t.everDetected = count, "", t.everDetected || count > 0
	if count > 0 {
		t.Acks.Replicas, t.LastReplicas = names, cmp.Or(names, t.LastReplicas)
	}
}

// updateRequiredAcks decides how many acknowledgements commits wait for.
func (t *UnmanagedReplicaTracker) updateRequiredAcks(in Input, unmanagedCount int, ackSetCaughtUp bool) {
	srv := in.LocalFact.Server
	t.extraAcks, t.mustChangeWaitCount = 0, false
	if srv.SemiSyncSource.WaitCount == 0 {
		return
	}
	if !srv.SemiSyncSource.Stuck {
		t.stuckSince = 0
	} else if t.stuckSince == 0 {
		t.stuckSince = in.Now
	}
	// If commits still wait although the ack set has received them, they must be waiting for an
	// unmanaged replica.
	stalled := t.stuckSince != 0 && in.Now.Sub(t.stuckSince) >= in.Settings.AckLeaveTimeout && AckSetHasPosition(in, srv.StuckAt)
	if stalled && t.Compensated {
		t.suspendedUntil = in.Now.Add(extraAcksSuspension)
	}
	suspended := unmanagedCount > 0 && in.Now < t.suspendedUntil
	if !suspended {
		t.extraAcks = unmanagedCount
	}

	// If another program has raised the required number of acknowledgements, keep that number until
	// it blocks commits.
	present := srv.SemiSyncSource.WaitCount - in.Settings.Acks
	mayLower := suspended && stalled || ackSetCaughtUp && unmanagedCount == t.extraAcks && (t.everDetected || srv.SemiSyncSource.Stuck)
	if present > t.extraAcks && !mayLower && srv.SemiSyncSource.Enabled {
		t.extraAcks = present
	}
	t.mustChangeWaitCount = present != t.extraAcks && (t.everDetected || srv.SemiSyncSource.Stuck)
}

// countUnmanagedReplicas returns the number of semi-sync replicas that are not nodes of the
// cluster. The returned names include every connected replica that is not a node, because the
// server does not report which replicas use semi-sync.
func countUnmanagedReplicas(in Input) (count int, names string) {
	srv := in.LocalFact.Server
	nodes, acknowledging, unidentified := map[uint32]bool{}, 0, 0
	for _, n := range in.Settings.DataNodesExcept(in.Self) {
		peer := in.Peers[n].Server
		nodes[peer.ID] = ShouldSendSemiSyncAcks(in.Record, in.Settings, n) || peer.Replica.SemiSync || slices.Contains(in.Host.BlockedReplicas, n)
		if nodes[peer.ID] && !srv.ConnectedKnown {
			acknowledging++
		}
		if peer.ID == 0 && ShouldSendSemiSyncAcks(in.Record, in.Settings, n) {
			unidentified++ // the node's agent cannot query its server, which may still replicate
		}
	}
	var foreign []string
	for _, c := range srv.Connected {
		switch mayAcknowledge, isNode := nodes[c.ID]; {
		case !isNode:
			foreign = append(foreign, c.String())
		case mayAcknowledge:
			acknowledging++
		}
	}
	acknowledging += min(unidentified, len(foreign))
	if srv.ConnectedKnown && len(foreign) == 0 {
		return max(0, srv.SemiSyncSource.Clients-len(srv.Connected)), "" // a semi-sync client may be missing from the list of registered replicas
	}
	return max(0, srv.SemiSyncSource.Clients-acknowledging), strings.Join(foreign, ", ")
}

// ShouldDisconnectUnmanagedReplicas reports whether to end the given number of replication
// connections from hosts that are not nodes. isUnprotected is UnmanagedReplicaTracker.Unprotected.
// The server does not show which connections send semi-sync acknowledgements, so they are ended only
// if all of them do.
func ShouldDisconnectUnmanagedReplicas(isEnabled bool, connections int, acks cluster.ForeignAcks, isUnprotected bool) bool {
	return isEnabled && isUnprotected && connections > 0 && connections == acks.Count
}

// AckSetHasPosition reports whether enough members of the ack set have received the given GTID
// position that any election is certain to find its transactions.
func AckSetHasPosition(in Input, position gtid.Set) bool {
	_, holds := in.Record.CurrentAckQuorum().MembersAfterRemoval(nil, position,
		func(n cluster.NodeName) gtid.Set { return in.Peers[n].Server.Transactions() })
	return holds
}

// CountInLastStatus returns the number of unmanaged replicas that the last status query showed, even
// if a second query has not confirmed them yet.
func (t UnmanagedReplicaTracker) CountInLastStatus() int { return t.suspectedCount }
