package reconcile

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// MayKillBlockingSessions reports whether sessions that block this server may be killed once they
// have blocked it for limit. A limit of 0 disables killing.
func MayKillBlockingSessions(self cluster.NodeName, r cluster.Record, own cluster.Fact, limit time.Duration) bool {
	return limit > 0 && isClusterWaitingForNode(self, r, own)
}

// MayKillBackupLockHolders reports whether the sessions that the server reports as holders of its backup
// lock may be killed after limit. That lock keeps a promotion from removing the replication source and
// from enabling the scheduled events.
func MayKillBackupLockHolders(self cluster.NodeName, r cluster.Record, own cluster.Fact, limit time.Duration) bool {
	return limit > 0 && r.Phase == cluster.PhasePromoting && r.Primary == self && own.Server.Reading().Replica.Source != ""
}

// isClusterWaitingForNode reports whether the cluster has no writable primary and is waiting for
// this server. That happens in three cases:
//   - This server is the new primary and has not committed its first transaction yet.
//   - This server must apply transactions that the new primary needs.
//   - This node has not voted in the election yet.
func isClusterWaitingForNode(self cluster.NodeName, r cluster.Record, own cluster.Fact) bool {
	switch r.Phase {
	case cluster.PhasePromoting:
		return r.Primary == self && own.MarkerAckedEpoch != r.Epoch || IsPromotionWaitingForApplier(self, r, own.Server)
	case cluster.PhaseElecting:
		return own.Promise == nil || own.Promise.Epoch != r.Epoch
	}
	return false
}

// IsPromotionWaitingForApplier reports whether the promotion of a new primary is waiting for this
// server to apply its relay log.
func IsPromotionWaitingForApplier(self cluster.NodeName, r cluster.Record, s cluster.ServerFact) bool {
	return r.Phase == cluster.PhasePromoting && (r.Primary == self || r.Source == self) && !s.Executed.Contains(r.Required)
}

// BlockingSessionTracker decides when the sessions that block this server are killed. Its state is
// valid only while MayKillBlockingSessions is true.
type BlockingSessionTracker struct {
	// IncludePossible is true after the first kill. If the server is still blocked, every session
	// that could hold the lock then counts as blocking.
	IncludePossible bool
	blockedSince    cluster.Instant // 0 if no session blocks the server
}

// Update returns the tracker's state after a successful check of the server, and whether to kill the
// sessions that the check found. The limit starts again after a kill: the statement that was blocked
// needs time to proceed, and may wait briefly for the sessions that were queued behind it.
func (t BlockingSessionTracker) Update(isBlocked bool, now cluster.Instant, limit time.Duration) (next BlockingSessionTracker, kill bool) {
	if !isBlocked {
		return BlockingSessionTracker{}, false
	}
	if t.blockedSince == 0 {
		t.blockedSince = now
	}
	if now.Sub(t.blockedSince) < limit {
		return t, false
	}
	return BlockingSessionTracker{IncludePossible: true, blockedSince: now}, true
}
