package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// needsBackfill reports whether a candidate must still do the backfill: fetch the transactions that
// the previous primary committed and no replica received. A candidate does so once per epoch.
// Lossless mode needs no backfill, because a commit without an acknowledgement was never confirmed
// to a client.
func needsBackfill(in Input) bool {
	r, s := in.Record, in.Settings
	return s.Durability == cluster.Async && s.BackFill > 0 && !r.Planned && r.LastWritablePrimary() != "" && r.LastWritablePrimary() != in.Self &&
		in.Host.CompletedSteps[StepBackfill] != r.Epoch
}

func planBackfill(in Input, plan *Plan) {
	if n := in.Record.LastWritablePrimary(); needsBackfill(in) {
		plan.addStep(LaneServer, Step{StepKind: StepBackfill, Epoch: in.Record.Epoch, Node: n, SkipReason: WhyBinlogCannotBeFetched(n, in.Peers[n])})
	}
}

// isBackfillSource reports whether the failover candidate may be reading the binary log of this
// host's stopped server. Starting the server would run crash recovery, which may truncate that log.
func isBackfillSource(in Input) bool {
	r, s := in.Record, in.Settings
	return s.Durability == cluster.Async && s.BackFill > 0 && !r.Planned &&
		r.Phase == cluster.PhasePromoting && r.LastWritablePrimary() == in.Self &&
		in.Peers[r.Primary].ServingEpoch != r.Epoch
}

// WhyBinlogCannotBeFetched returns why the binary log of node n cannot be fetched, according to the
// node's published state f. It returns "" if a fetch can be tried. The server must be dead, because
// only then is its log guaranteed not to change.
func WhyBinlogCannotBeFetched(n cluster.NodeName, f cluster.Fact) string {
	switch {
	case f.Node == "":
		return fmt.Sprintf("the agent of %s has not reported yet", n)
	case f.Mode == cluster.ModeObserve:
		return fmt.Sprintf("the agent of %s only observes (mode: observe)", n)
	}
	switch f.Server.State {
	case cluster.ServerStopped, cluster.ServerExiting, cluster.ServerHung:
		return "" // a hung server counts as dead, because fencing is killing it
	case cluster.ServerUp, cluster.ServerStarting:
		return fmt.Sprintf("the agent of %s reports that its server is running, or has stopped reporting", n)
	}
	return fmt.Sprintf("the agent of %s does not know the state of its server", n)
}
