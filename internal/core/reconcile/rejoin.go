package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// rejoin gives this server back to the cluster in the way that the record says.
// It reports false if there is no such thing to do here, or not now: this host
// then does what any other does.
//
// What the server has is touched only once nobody counts on it. A member of the
// ack set stops receiving and waits until the primary has taken it out of the
// set, as it does with whoever falls silent; until then it takes part in an
// election like the others. One that has what the primary lacked takes part in none:
// to undo that is its way into one, and what it has received stays. Where commits wait
// until somebody acknowledges, it may be the only one who can, and is never taken out.
func rejoin(in Input, plan *Plan) bool {
	j := in.Record.RejoinOf(in.Self)
	if j == nil || j.IsDoneOnHost(in.Own) {
		return false
	}
	srv := in.Own.Server
	up := srv.State == cluster.ServerUp
	counted := in.Record.ReliesOn(in.Self)
	begun := in.Host.Rewinding != "" // nobody gets anything from this server before that is over
	awaited := counted && in.Settings.OnEmptyAckSet == cluster.EmptyAckSetWait
	// Where it is awaited it goes on also if nothing is left to undo: an agent that died before it could say so
	// has left it waiting for what never comes.
	undoes := j.Method == cluster.RejoinRewind &&
		(awaited || in.Own.HoldReason != "" && (in.Record.Phase == cluster.PhaseElecting || begun))
	if in.Record.Phase != cluster.PhaseSteady && !undoes &&
		(counted || up && in.Own.HoldReason == "" && in.Settings.Durability != cluster.Lossless) {
		return false // its word may be needed, or its data may be the best there is
	}
	if stays(in) && !undoes {
		return false
	}
	switch {
	case up && srv.Replica.Started:
		plan.Waits = fmt.Sprintf("%s: it stops receiving first", j)
		plan.add(LaneServer, Step{Kind: StopReplication})
	case counted && !undoes:
		plan.Waits = fmt.Sprintf("%s: it has to leave the ack set first", j)
	case up && srv.Replica.SemiSync:
		plan.add(LaneServer, Step{Kind: SemiReplica, On: false})
	case j.Method == cluster.RejoinAsIs:
		plan.add(LaneServer, Step{Kind: AcceptHistory, Asked: j.ID})
	case j.Method == cluster.RejoinReclone:
		plan.Waits = j.String()
		plan.add(LaneServer, Step{Kind: Reclone, Node: j.Donor, Asked: j.ID})
	case j.Method == cluster.RejoinRewind:
		if !up && srv.State != cluster.ServerHung { // it seems to hang while it removes its logs
			plan.Waits = fmt.Sprintf("%s: its server is %s", j, srv.State)
			startServer(in, plan)
			break
		}
		plan.Waits = j.String()
		plan.add(LaneServer, Step{Kind: Rewind, Node: in.Record.Primary, Asked: j.ID})

	default:
		return false // of a later version
	}

	return true
}

// stays reports that this server goes on receiving whatever is wrong with its data: commits
// may wait for it, and while the store is silent nobody can take it out of the ack set.
func stays(in Input) bool { return in.StoreSilent && in.Record.ReliesOn(in.Self) }
