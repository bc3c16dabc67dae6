package reconcile

import (
	"github.com/baton-db/baton/internal/core/cluster"
)

// CommitDelayInput is the state on which MayDelayCommits decides.
type CommitDelayInput struct {
	Self             cluster.NodeName
	Record           cluster.Record
	CatchUp          cluster.CatchUpState
	IsRequestPending bool // the request of CatchUp is in the store and has not been refused
	ShuttingDown     bool
	StoreUnavailable bool
}

// MayDelayCommits reports whether a switchover with --slow-writers may delay this server's commits.
func MayDelayCommits(in CommitDelayInput) bool {
	c, r := in.CatchUp, in.Record
	if !c.SlowWriters || c.Refusal != "" || r.Primary != in.Self || in.ShuttingDown || in.StoreUnavailable {
		return false
	}
	if r.Phase == cluster.PhaseHandoff {
		return r.Request == c.Request
	}
	return r.Phase == cluster.PhaseSteady && in.IsRequestPending
}
