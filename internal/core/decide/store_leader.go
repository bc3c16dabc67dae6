package decide

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// StoreLeaderPolicy decides which node is the leader of the embedded store.
//
// If the store grants the lease, the primary is the leader, so that the loss of another node never
// disturbs lease renewals. If the voting nodes grant the lease, any node except the primary is the
// leader, so that the loss of the primary causes no leader election in the store.
type StoreLeaderPolicy struct {
	Record   cluster.Record
	Settings cluster.Settings
}

// shouldFollowPrimarySite reports whether the store's leader should be in the primary's site, with
// a witness as the second choice. This is the case if the cluster has several sites. If only the
// link between two sites fails, a leader in the other site keeps its majority. The primary then
// cannot use the store, so it cannot replace the replicas whose acknowledgements it is waiting for.
func (p StoreLeaderPolicy) shouldFollowPrimarySite() bool { return len(p.Settings.SiteNames(nil)) > 1 }

// leaderRank returns how suitable a node is as the store's leader while the voting nodes grant the
// lease. The lowest rank is best. Witnesses come before data nodes, because a witness's disk is
// otherwise idle.
func (p StoreLeaderPolicy) leaderRank(name cluster.NodeName) int {
	n, _ := p.Settings.Node(name)
	switch {
	case name == p.Record.Primary:
		return 3
	case p.shouldFollowPrimarySite() && p.Settings.AreAtSameSite(p.Record.Primary, name):
		return 0
	case n.Role == cluster.WitnessRole:
		return 1
	}
	return 2
}

// AlternativeLeaders returns the nodes that should become the store's leader instead of the node
// self, best first.
func (p StoreLeaderPolicy) AlternativeLeaders(self cluster.NodeName) (names []cluster.NodeName) {
	if len(p.Record.Voters) == 0 {
		return []cluster.NodeName{p.Record.Primary}
	}
	for _, n := range p.Settings.Nodes {
		if n.Name != p.Record.Primary && n.Name != self {
			names = append(names, n.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b cluster.NodeName) int { return cmp.Compare(p.leaderRank(a), p.leaderRank(b)) })
	return names
}

// BetterLeaders returns the nodes to which the store's current leader should transfer the
// leadership now, best first.
func (p StoreLeaderPolicy) BetterLeaders(leader cluster.NodeName) []cluster.NodeName {
	usesVoters := len(p.Record.Voters) > 0
	switch {
	case p.Record.Phase != cluster.PhaseSteady:
		return nil
	case usesVoters == (leader == p.Record.Primary):
		return p.AlternativeLeaders(leader)
	case usesVoters && p.shouldFollowPrimarySite():
		return slices.DeleteFunc(p.AlternativeLeaders(leader), func(n cluster.NodeName) bool { return p.leaderRank(n) >= p.leaderRank(leader) })
	}
	return nil
}
