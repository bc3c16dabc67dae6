package reconcile

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ackAgain repeats an acknowledgement that got lost. A replica that received a
// transaction, lost the connection before its acknowledgement arrived, and came
// back by GTID is never asked for it again; the primary would wait for ever.
func ackAgain(in Input, plan *Plan) {
	if s, under := reconnecting(in, true); under {
		plan.add(LaneServer, s) // newer news of the same would only begin it again
		return
	}
	p := in.Peers[in.Record.Primary]
	asked := cluster.Epoch(p.Server.ReadCount) // once per news of it
	if !p.Server.SemiSyncSource.Stuck || p.ServingEpoch != in.Record.Epoch || !in.Own.Server.Transactions().Contains(p.Server.Executed) ||
		in.Host.Done[AckAgain] == asked {
		return
	}
	turns := turnsBefore(in)
	if !in.Own.Server.Executed.Contains(p.Server.Executed) {
		// It would stop receiving until it has applied its backlog. And after a large transaction, the
		// primary's report is usually older than the acknowledgement.
		turns += len(in.Record.CurrentAckQuorum().Members)
	}
	if at := in.StuckSince.Add(time.Duration(turns) * turn); in.Now < at {
		plan.wake(at)
		return
	}
	plan.add(LaneServer, Step{Kind: AckAgain, Epoch: asked})
}

// turn is how long a replica is given to acknowledge again before the next one does, too.
// While they connect anew, commits wait: not all of them are to do that at once.
const turn = time.Second

// turnsBefore is how many other replicas are to try it first. As many as commits wait for
// do it together. Whoever of them has not received everything yet acknowledges it with the rest.
func turnsBefore(in Input) int {
	first := 1 - max(in.Record.CurrentAckQuorum().K, 1)
	for _, m := range in.Record.CurrentAckQuorum().Members {
		r := in.Peers[m].Server
		if m < in.Self && r.State == cluster.ServerUp && r.Replica.Receiver && r.Replica.SemiSync {
			first++
		}
	}
	return max(first, 0)
}

// reconnecting is the step under way that has the receiver connect anew to the same
// source. Seen from outside replication stands still meanwhile, and whoever had it
// follow again would stop that step half-way, for ever anew. Where somebody works on the
// node, it is not stopped at all: what then stands still would be taken for their doing.
func reconnecting(in Input, acknowledge bool) (Step, bool) {
	maintained := in.Record.MaintenanceOf(in.Self) != nil
	i := slices.IndexFunc(in.Running, func(s Step) bool {
		return s.Kind == SemiReplica && (s.On == acknowledge || maintained) || s.Kind == AckAgain && (acknowledge || maintained) ||
			s.Kind == Reconnect && s.Epoch == in.Record.Epoch && (acknowledge || !s.On || maintained)
	})
	if i < 0 {
		return Step{}, false
	}
	return in.Running[i], true
}
