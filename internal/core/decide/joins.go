package decide

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Joins is what the primary's node remembers of the replicas that were to join an empty
// ack set. Commits wait for one while it joins, and none is worth more than a moment of
// that: who does not manage is let go (TrackAcks), and asked again after a pause that
// grows. It is a value; the zero value remembers nothing.
type Joins struct {
	epoch   cluster.Epoch
	joining cluster.NodeName // at the last look
	failed  map[cluster.NodeName]int
	until   map[cluster.NodeName]cluster.Instant
}

// longestPause is how long a replica that never manages to join is left alone at most.
const longestPause = time.Minute

// Look takes in the record as it is at now.
func (j Joins) Look(w World, now cluster.Instant) Joins {
	r := w.Record
	if j.epoch != r.Epoch || w.Self != r.Primary {
		return Joins{epoch: r.Epoch, joining: r.Joining}
	}
	if was := j.joining; was != "" && was != r.Joining {
		j.failed, j.until = maps.Clone(j.failed), maps.Clone(j.until)
		if j.failed == nil {
			j.failed, j.until = map[cluster.NodeName]int{}, map[cluster.NodeName]cluster.Instant{}
		}
		if slices.Contains(r.CurrentAckQuorum().Members, was) {
			delete(j.failed, was)
			delete(j.until, was)
		} else {
			j.failed[was]++
			j.until[was] = now.Add(min(w.Settings.AckLeaveTimeout<<min(j.failed[was], 10), longestPause))
		}
	}

	j.joining = r.Joining
	return j
}

// pauses reports that n is not to join yet.
func (j Joins) pauses(n cluster.NodeName, now cluster.Instant) bool { return now < j.until[n] }

// heldUp reports that clients' commits stand still for the one that is joining, although
// they need not wait for anybody.
func (w World) heldUp() bool {
	return w.Record.Joining != "" && len(w.Record.CurrentAckQuorum().Members) == 0 && w.Settings.OnEmptyAckSet != cluster.EmptyAckSetWait &&
		w.fact(w.Self).Server.SemiSyncSource.Stuck
}
