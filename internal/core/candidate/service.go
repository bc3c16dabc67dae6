package candidate

import (
	"cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

// rejectIneligibleServiceNode rejects a node of a service cluster if the node must not be chosen.
// In a failover, a node with failing health checks stays eligible as a last resort. In a switchover
// from a healthy node, a node with failing checks is rejected, because a failover would move the
// VIP back at once.
func (r *evaluatedReplica) rejectIneligibleServiceNode(e Election) {
	switch {
	case r.AgentUnresponsive:
		r.reject(cluster.RejectedServerDown, "its agent has not reported recently")
	case !r.isUp():
		r.reject(cluster.RejectedServerDown, cmp.Or(r.Service.DescribeClosedPorts(), "the state of its service is unknown"))
	case !e.Planned && r.Promise == nil:
		r.reject(cluster.RejectedNoPromise, "it has not voted in the election yet")
	case e.Planned && r.Service.HasFailingCheck() && !e.OldPrimaryFailsCheck:
		r.reject(cluster.CheckFailed, r.Service.DescribeProblems())
	}
}

func (r *evaluatedReplica) describeFlapping() string {
	if !r.Service.IsFlapping() {
		return ""
	}
	return "its checks have failed and recovered repeatedly"
}
