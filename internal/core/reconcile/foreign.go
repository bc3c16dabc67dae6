package reconcile

import (
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// compensationRetry is how long a primary stops waiting for a foreign replica that has stalled commits.
const compensationRetry = time.Minute

// ForeignTracker tracks, on the primary, the semi-synchronous replicas that are not nodes of the
// cluster.
//
// The server counts acknowledgements from any replica. On MySQL, the required number can be
// configured. It is raised by the number of foreign replicas, so that durability.acks
// acknowledgements still come from the ack set. Lowering it releases waiting commits, so that
// happens only once the ack set has them. See docs/dev/safety.md, "Foreign replicas".
type ForeignTracker struct {
	// Acks is the result for the node's fact.
	Acks cluster.ForeignAcks
	// Compensated is true if commits wait for Acks.Count additional acknowledgements. Unprotected
	// is true if they do not, and no adjustment is pending.
	Compensated, Unprotected bool
	// Verified is true if the ack set is known to have every commit that was confirmed to a client.
	// A newly started agent knows neither this nor Acks.Uncompensated.
	Verified bool

	extra  int  // acknowledgements to wait for beyond durability.acks
	adjust bool // the server's setting must be changed now

	incarnation string // identifies the server process
	reading     uint64
	excess      int  // foreign replicas according to the last reading alone
	seen        bool // there has been a foreign replica
	// checkpoint is a position that was read after Acks.Count or waitCount last changed.
	checkpoint    gtid.Set
	hasCheckpoint bool
	waitCount     int

	stuckSince, suspendedUntil cluster.Instant
}

// Update returns the tracker's state after one more tick.
func (t ForeignTracker) Update(in Input) ForeignTracker {
	srv := in.Own.Server
	switch {
	case in.Record.Primary != in.Self || in.Settings.Durability != cluster.Lossless:
		return ForeignTracker{}
	case srv.State != cluster.ServerUp:
		t.adjust = false
		return t
	case t.incarnation != srv.Incarnation:
		t = ForeignTracker{incarnation: srv.Incarnation}
	}
	if t.reading != srv.ReadCount {
		t.recordReading(in)
	}

	// With an empty ack set, only the primary's data can be elected, so foreign acknowledgements do
	// not matter.
	foreign := t.Acks.Count
	if len(in.Record.CurrentAckQuorum().Members) == 0 {
		foreign = 0
	}
	caughtUp := t.hasCheckpoint && ackSetHolds(in, t.checkpoint)
	t.compensate(in, foreign, caughtUp)

	t.Compensated = foreign > 0 && srv.SemiSyncSource.WaitCount >= in.Settings.Acks+foreign
	exposed := foreign > 0 && !t.Compensated
	t.Unprotected = exposed && (t.extra < foreign || t.hasCheckpoint)
	switch {
	case exposed:
		t.Acks.Uncompensated, t.Verified = true, false
	case caughtUp && ServingEpoch(in) != 0:
		t.Acks.Uncompensated, t.Verified = false, true
	}
	return t
}

// recordReading processes a new reading of the server. A foreign replica counts once two
// consecutive readings show it, because the server briefly counts a reconnecting node twice.
func (t *ForeignTracker) recordReading(in Input) {
	srv := in.Own.Server
	excess, names := countForeign(in)
	count := min(excess, t.excess)
	switch {
	case count != t.Acks.Count || excess != count || srv.SemiSyncSource.WaitCount != t.waitCount:
		t.hasCheckpoint = false
	case !t.hasCheckpoint:
		t.checkpoint, t.hasCheckpoint = srv.Executed, true
	}
	t.reading, t.excess, t.waitCount = srv.ReadCount, excess, srv.SemiSyncSource.WaitCount
	t.Acks.Count, t.Acks.Replicas, t.seen = count, "", t.seen || count > 0
	if count > 0 {
		t.Acks.Replicas = names
	}
}

// compensate decides how many acknowledgements commits wait for.
func (t *ForeignTracker) compensate(in Input, foreign int, caughtUp bool) {
	srv := in.Own.Server
	t.extra, t.adjust = 0, false
	if srv.SemiSyncSource.WaitCount == 0 {
		return
	}
	if !srv.SemiSyncSource.Stuck {
		t.stuckSince = 0
	} else if t.stuckSince == 0 {
		t.stuckSince = in.Now
	}
	// If commits still wait although the ack set has them, they wait for a foreign replica.
	stalled := t.stuckSince != 0 && in.Now.Sub(t.stuckSince) >= in.Settings.AckLeaveTimeout && ackSetHolds(in, srv.Executed)
	if stalled && t.Compensated {
		t.suspendedUntil = in.Now.Add(compensationRetry)
	}
	suspended := foreign > 0 && in.Now < t.suspendedUntil
	if !suspended {
		t.extra = foreign
	}

	// A higher count that this agent did not set is kept until it blocks commits.
	present := srv.SemiSyncSource.WaitCount - in.Settings.Acks
	mayLower := suspended && stalled || caughtUp && foreign == t.extra && (t.seen || srv.SemiSyncSource.Stuck)
	if present > t.extra && !mayLower && srv.SemiSyncSource.Enabled {
		t.extra = present
	}
	t.adjust = present != t.extra && (t.seen || srv.SemiSyncSource.Stuck)
}

// countForeign returns the number of semi-synchronous replicas that are not nodes. It also returns
// the names of all connected replicas that are not nodes, because the server does not report which
// of them acknowledge.
func countForeign(in Input) (count int, names string) {
	srv := in.Own.Server
	nodes, acknowledging, unidentified := map[uint32]bool{}, 0, 0
	for _, n := range in.Settings.DataNodesExcept(in.Self) {
		peer := in.Peers[n].Server
		nodes[peer.ID] = ShouldAcknowledge(in.Record, in.Settings, n) || peer.Replica.SemiSync || slices.Contains(in.Host.CutReplicas, n)
		if nodes[peer.ID] && !srv.ConnectedKnown {
			acknowledging++
		}
		if peer.ID == 0 && ShouldAcknowledge(in.Record, in.Settings, n) {
			unidentified++ // its agent cannot read its server, which may still replicate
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
		return max(0, srv.SemiSyncSource.Clients-len(srv.Connected)), "" // a client need not register
	}
	return max(0, srv.SemiSyncSource.Clients-acknowledging), strings.Join(foreign, ", ")
}

// ackSetHolds reports whether enough members of the ack set have a position that any election will
// find it.
func ackSetHolds(in Input, position gtid.Set) bool {
	_, holds := in.Record.CurrentAckQuorum().WithoutMembers(nil, position,
		func(n cluster.NodeName) gtid.Set { return in.Peers[n].Server.Transactions() })
	return holds
}

// SuspectedCount returns the number of foreign replicas in the last reading, whether confirmed or
// not.
func (t ForeignTracker) SuspectedCount() int { return t.excess }
