package decide

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// AckSetJoinBackoff tracks, on the primary, the replicas that failed to join an empty ack set (the
// semi-sync replicas). Commits wait for a replica while it joins, so an attempt must be short.
// After a failed attempt, the replica is dropped (see TrackMissingAcks) and tries again with
// exponential backoff. AckSetJoinBackoff is a value type, and the zero value is ready to use.
type AckSetJoinBackoff struct {
	epoch    cluster.Epoch
	joining  cluster.NodeName // the replica that was joining the ack set at the last update
	failures map[cluster.NodeName]int
	retryAt  map[cluster.NodeName]cluster.Instant
}

// maxJoinBackoff is the maximum delay between two attempts of a replica to join the ack set.
const maxJoinBackoff = time.Minute

// Update returns the backoff state after observing the cluster record at now.
func (j AckSetJoinBackoff) Update(w World, now cluster.Instant) AckSetJoinBackoff {
	r := w.Record
	if j.epoch != r.Epoch || w.Self != r.Primary {
		return AckSetJoinBackoff{epoch: r.Epoch, joining: r.Joining}
	}
	if was := j.joining; was != "" && was != r.Joining {
		j.failures, j.retryAt = maps.Clone(j.failures), maps.Clone(j.retryAt)
		if j.failures == nil {
			j.failures, j.retryAt = map[cluster.NodeName]int{}, map[cluster.NodeName]cluster.Instant{}
		}
		if slices.Contains(r.CurrentAckQuorum().Members, was) {
			delete(j.failures, was)
			delete(j.retryAt, was)
		} else {
			j.failures[was]++
			j.retryAt[was] = now.Add(min(w.Settings.AckLeaveTimeout<<min(j.failures[was], 10), maxJoinBackoff))
		}
	}

	j.joining = r.Joining
	return j
}

// isBackingOff reports whether replica n must wait before its next attempt to join the ack set.
func (j AckSetJoinBackoff) isBackingOff(n cluster.NodeName, now cluster.Instant) bool {
	return now < j.retryAt[n]
}

// isJoiningReplicaBlockingCommits reports whether commits are stalled only because a replica is joining the
// empty ack set.
func (w World) isJoiningReplicaBlockingCommits() bool {
	return w.Record.Joining != "" && len(w.Record.CurrentAckQuorum().Members) == 0 && !w.Settings.WaitsOnEmptyAckSet() &&
		w.fact(w.Self).Server.SemiSyncSource.Stuck
}
