package cluster

import "slices"

// LossOutcome is the effect that the loss of some hosts has on the clients.
type LossOutcome string

// The possible effects of losing hosts.
const (
	LossNoChange      LossOutcome = "no-change"      // the primary continues to serve
	LossCommitsStall  LossOutcome = "commits-stall"  // the primary stays, but commits wait until its set of semi-sync replicas has changed
	LossFailover      LossOutcome = "failover"       // another node takes over automatically
	LossNeedsOperator LossOutcome = "needs-operator" // writes stop until an operator acts or the hosts return
	LossUnknown       LossOutcome = "unknown"        // the cluster has no primary, or this node cannot read the cluster's state
)

// AllLossOutcomes returns all possible values of LossOutcome.
func AllLossOutcomes() []LossOutcome {
	return []LossOutcome{LossNoChange, LossCommitsStall, LossFailover, LossNeedsOperator, LossUnknown}
}

// OperatorCommand is a command line that Baton suggests to an operator. It contains only the names
// of nodes, sites and settings, so the API may show it to unauthenticated callers.
type OperatorCommand string

// LossForecast predicts what would happen if a group of hosts, such as all hosts of one site,
// failed together now.
type LossForecast struct {
	// Nodes are the nodes whose loss is simulated.
	Nodes []NodeName `json:"nodes"`
	// Outcome is no-change, commits-stall, failover, needs-operator or unknown.
	Outcome LossOutcome `json:"outcome"`
	// Primary is the node that would be the primary after the loss. It is empty if no node could
	// become primary, or if the node is known only after the operator has acted.
	Primary NodeName `json:"primary,omitempty"`
	// MayLoseWrites is true if the remaining nodes could lack acknowledged writes.
	MayLoseWrites bool `json:"may_lose_writes"`
	// Command is the command with which an operator would restore writes. It is set only for the
	// outcome needs-operator, and is empty if no command would help.
	Command OperatorCommand `json:"command,omitempty"`
	// AssumesStoreSurvives is true if members of an external store (etcd) run on hosts whose
	// location is unknown. The forecast then assumes that those members are not lost.
	AssumesStoreSurvives bool `json:"assumes_store_survives,omitempty"`
	// Reasons explain the outcome and its risks.
	Reasons []ReadinessReason `json:"reasons,omitempty"`
}

// SiteNames returns the names of the sites that have nodes. The sites listed in preferred come
// first, in that order. The other sites follow, sorted by name. Nodes without a configured site
// belong to the site "".
func (s Settings) SiteNames(preferred []string) []string {
	var used []string
	for _, n := range s.Nodes {
		used = append(used, n.Site)
	}
	slices.Sort(used)
	used = slices.Compact(used)
	rank := func(site string) int {
		if i := slices.Index(preferred, site); i >= 0 {
			return i
		}
		return len(preferred)
	}
	slices.SortStableFunc(used, func(a, b string) int { return rank(a) - rank(b) })
	return used
}

// NodesInSite returns the names of the nodes in a site, sorted.
func (s Settings) NodesInSite(site string) []NodeName {
	return slices.DeleteFunc(s.NodeNames(), func(n NodeName) bool { return s.siteOf(n) != site })
}
