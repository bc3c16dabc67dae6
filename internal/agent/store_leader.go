package agent

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// storeLeaderPolicy decides which node is the leader of the embedded store.
//
// If the store grants the lease, the primary is the leader, so that the loss of another node never
// disturbs lease renewals. If the voting nodes grant the lease, any node except the primary is the
// leader, so that the loss of the primary causes no leader election in the store.
type storeLeaderPolicy struct {
	record   cluster.Record
	settings cluster.Settings
}

// shouldFollowPrimarySite reports whether the store's leader should be in the primary's site, with
// a witness as the second choice. This is the case if the cluster has several sites. If only the
// link between two sites fails, a leader in the other site keeps its majority. The primary then
// cannot use the store, so it cannot replace the replicas whose acknowledgements it is waiting for.
func (p storeLeaderPolicy) shouldFollowPrimarySite() bool { return len(p.settings.SiteNames(nil)) > 1 }

// leaderRank returns how suitable a node is as the store's leader while the voting nodes grant the
// lease. The lowest rank is best. Witnesses come before data nodes, because a witness's disk is
// otherwise idle.
func (p storeLeaderPolicy) leaderRank(name cluster.NodeName) int {
	n, _ := p.settings.Node(name)
	switch {
	case name == p.record.Primary:
		return 3
	case p.shouldFollowPrimarySite() && p.settings.AreAtSameSite(p.record.Primary, name):
		return 0
	case n.Role == cluster.WitnessRole:
		return 1
	}
	return 2
}

// alternativeLeaders returns the nodes that should become the store's leader instead of the node
// self, best first.
func (p storeLeaderPolicy) alternativeLeaders(self cluster.NodeName) (names []cluster.NodeName) {
	if len(p.record.Voters) == 0 {
		return []cluster.NodeName{p.record.Primary}
	}
	for _, n := range p.settings.Nodes {
		if n.Name != p.record.Primary && n.Name != self {
			names = append(names, n.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b cluster.NodeName) int { return cmp.Compare(p.leaderRank(a), p.leaderRank(b)) })
	return names
}

// betterLeaders returns the nodes to which the store's current leader should transfer the
// leadership now, best first.
func (p storeLeaderPolicy) betterLeaders(leader cluster.NodeName) []cluster.NodeName {
	usesVoters := len(p.record.Voters) > 0
	switch {
	case p.record.Phase != cluster.PhaseSteady:
		return nil
	case usesVoters == (leader == p.record.Primary):
		return p.alternativeLeaders(leader)
	case usesVoters && p.shouldFollowPrimarySite():
		return slices.DeleteFunc(p.alternativeLeaders(leader), func(n cluster.NodeName) bool { return p.leaderRank(n) >= p.leaderRank(leader) })
	}
	return nil
}
