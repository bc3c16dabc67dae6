package verify

import (
	"errors"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/compare"
)

// The reasons why a node is not compared, in addition to those of package compare.
const (
	reasonNoPrimary      compare.Reason = "no_primary"
	reasonIsPrimary      compare.Reason = "is_primary"
	reasonPrimaryChange  compare.Reason = "primary_change"
	reasonNotReplicating compare.Reason = "not_replicating"
	reasonBusy           compare.Reason = "busy"
	reasonInterrupted    compare.Reason = "interrupted"
	reasonNeverCompared  compare.Reason = "never_compared"
	reasonNoLink         compare.Reason = "no_link"
	reasonOldAgent       compare.Reason = "old_agent"
	reasonFailed         compare.Reason = "failed"
)

var (
	errPrimaryChange = new(notCompared(reasonPrimaryChange, "a failover or switchover has started; run `baton verify` when it has ended"))
	errCanceled      = new(notCompared(reasonInterrupted, "an operator canceled the comparison"))
	errReplaced      = new(notCompared(reasonInterrupted, "an operator started another comparison"))
	errAgentStopped  = new(notCompared(reasonInterrupted, "its agent stopped during the comparison"))
	errNeverCompared = new(notCompared(reasonNeverCompared, "no comparison has run; run `baton verify`"))
	errNoLink        = new(notCompared(reasonNoLink, "the agents exchange checksums only with node certificates; set tls in the configuration"))
)

func notCompared(reason compare.Reason, detail string) compare.NotComparedError {
	return compare.NotComparedError{Reason: reason, Detail: detail}
}

// explain returns the reason code and the message for an error that prevented or ended a comparison.
func explain(err error) (reason, detail string) {
	if known, ok := errors.AsType[*compare.NotComparedError](err); ok {
		return string(known.Reason), known.Detail
	}
	if errors.Is(err, peer.ErrUnknownRequest) {
		return string(reasonOldAgent), "its agent or the primary's is too old to compare data; finish the upgrade"
	}
	return string(reasonFailed), err.Error()
}

func failedResult(n cluster.NodeName, err error) api.NodeVerification {
	result := api.NodeVerification{Node: n, Outcome: cluster.DataNotCompared}
	result.Reason, result.Detail = explain(err)
	return result
}
