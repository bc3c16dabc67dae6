package cluster

import (
	"cmp"
	"slices"
)

// Generation numbers the recoveries (baton recover) of a cluster that has lost its majority. A new
// cluster is in generation 0. If a higher generation exists, an operator has replaced the cluster
// of the lower generation.
type Generation uint64

// epochsPerGeneration is larger than the number of epochs that a cluster uses in its lifetime. So
// nodes that were declared lost and keep running never reach the epoch numbers of the recovered
// cluster.
const epochsPerGeneration = 1_000_000

// Generation returns the generation that e belongs to.
func (e Epoch) Generation() Generation { return Generation(e / epochsPerGeneration) }

// StartEpoch returns the lowest epoch of generation g. The first primary of that generation has
// epoch StartEpoch + 1.
func (g Generation) StartEpoch() Epoch { return Epoch(g) * epochsPerGeneration }

// NextGeneration returns the generation of the cluster that the surviving nodes form in a recovery.
// s must still list the lost nodes.
//
// Two disjoint groups of survivors never get the same generation. So if operators recover both
// groups, the group with the higher generation replaces the other. To ensure this, each node has a
// unique rank, and the result is current + 1 + the lowest rank among the survivors. The data nodes
// of the smallest site have the lowest ranks, because they are the usual survivors.
func (s Settings) NextGeneration(current Generation, survivors []NodeName) Generation {
	ranked := slices.Clone(s.Nodes)
	slices.SortFunc(ranked, func(a, b Node) int {
		return cmp.Or(cmp.Compare(a.Role, b.Role), // DataRole sorts before WitnessRole
			cmp.Compare(s.countNodesAt(a.Site), s.countNodesAt(b.Site)), cmp.Compare(a.Name, b.Name))
	})
	rank := slices.IndexFunc(ranked, func(n Node) bool { return slices.Contains(survivors, n.Name) })
	return current + 1 + Generation(max(rank, 0))
}
