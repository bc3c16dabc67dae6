package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// needsBackfill reports whether a candidate must still fetch the transactions that the previous
// primary committed and no replica received. It does so once per epoch. Lossless mode needs no
// backfill, because a commit without an acknowledgement was never confirmed to a client.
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

// isBackfillSource reports whether the candidate may be reading the binary log of this host's
// server. Starting the server would run crash recovery, which may truncate that log.
func isBackfillSource(in Input) bool {
	r, s := in.Record, in.Settings
	return s.Durability == cluster.Async && s.BackFill > 0 && !r.Planned &&
		r.Phase == cluster.PhasePromoting && r.LastWritablePrimary() == in.Self &&
		in.Peers[r.Primary].ServingEpoch != r.Epoch
}

// WhyBinlogCannotBeFetched returns why the binary log of a node's server cannot be fetched, according to
// the node's published state, or "" if it can be tried. Only the log of a dead server is guaranteed
// not to change.
func WhyBinlogCannotBeFetched(n cluster.NodeName, f cluster.Fact) string {
	switch {
	case f.Node == "":
		return fmt.Sprintf("the agent of %s has not reported yet", n)
	case f.Mode == cluster.ModeObserve:
		return fmt.Sprintf("the agent of %s only observes (mode: observe)", n)
	}
	switch f.Server.State {
	case cluster.ServerStopped, cluster.ServerExiting, cluster.ServerHung:
		return "" // the fence is killing a hung server
	case cluster.ServerUp, cluster.ServerStarting:
		return fmt.Sprintf("the agent of %s reports that its server is running, or has stopped reporting", n)
	}
	return fmt.Sprintf("the agent of %s does not know the state of its server", n)
}
