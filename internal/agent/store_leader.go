package agent

import (
	"cmp"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// storeLeaderPolicy decides which node leads the embedded store.
//
// If the store grants the lease, the leader is the primary, so that the loss of another node never
// disturbs renewals. If the voters grant it, the leader is any node but the primary, so that the loss
// of the primary causes no election in the store.
type storeLeaderPolicy struct {
	record   cluster.Record
	settings cluster.Settings
}

// followsSite reports whether the leader belongs in the primary's site, or else on a witness. A leader
// in the other data centre keeps its majority when only the link between the two fails. The primary
// then has no store, and cannot replace the replicas whose acknowledgements it is waiting for.
func (p storeLeaderPolicy) followsSite() bool { return len(p.settings.SiteNames(nil)) > 1 }

// rank orders the nodes as leaders while the voters grant the lease; the lowest is best. Witnesses come
// before data nodes, because their disks are otherwise idle.
func (p storeLeaderPolicy) rank(name cluster.NodeName) int {
	n, _ := p.settings.Node(name)
	switch {
	case name == p.record.Primary:
		return 3
	case p.followsSite() && p.settings.AreAtSameSite(p.record.Primary, name):
		return 0
	case n.Role == cluster.WitnessRole:
		return 1
	}
	return 2
}

// successors returns the nodes that should lead the store if self cannot, best first.
func (p storeLeaderPolicy) successors(self cluster.NodeName) (names []cluster.NodeName) {
	if len(p.record.Voters) == 0 {
		return []cluster.NodeName{p.record.Primary}
	}
	for _, n := range p.settings.Nodes {
		if n.Name != p.record.Primary && n.Name != self {
			names = append(names, n.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b cluster.NodeName) int { return cmp.Compare(p.rank(a), p.rank(b)) })
	return names
}

// betterLeaders returns the nodes to which the leader should transfer its role now, best first.
func (p storeLeaderPolicy) betterLeaders(leader cluster.NodeName) []cluster.NodeName {
	usesVoters := len(p.record.Voters) > 0
	switch {
	case p.record.Phase != cluster.PhaseSteady:
		return nil
	case usesVoters == (leader == p.record.Primary):
		return p.successors(leader)
	case usesVoters && p.followsSite():
		return slices.DeleteFunc(p.successors(leader), func(n cluster.NodeName) bool { return p.rank(n) >= p.rank(leader) })
	}
	return nil
}
