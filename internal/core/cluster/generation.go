package cluster

import (
	"cmp"
	"slices"
)

// Generation numbers the recoveries of a cluster from the loss of its majority (baton recover). A
// new cluster is in generation 0. A higher generation proves that an operator has replaced the lower
// one.
type Generation uint64

// epochsPerGeneration is more than the number of epochs that a cluster uses in its lifetime, so the
// lost nodes cannot reach the epochs of the recovered cluster.
const epochsPerGeneration = 1_000_000

// Generation returns the generation that e belongs to.
func (e Epoch) Generation() Generation { return Generation(e / epochsPerGeneration) }

// StartEpoch returns the lowest epoch of g. The first primary of g has the epoch after it.
func (g Generation) StartEpoch() Epoch { return Epoch(g) * epochsPerGeneration }

// NextGeneration returns the generation of the cluster that the survivors form. s must still list
// the lost nodes.
//
// Two disjoint groups of survivors never get the same generation, so if operators recover both, one
// supersedes the other. For that, each node has a rank, and the lowest rank of the survivors is
// added. The data nodes of the smallest site rank first, because they are the usual survivors.
func (s Settings) NextGeneration(current Generation, survivors []NodeName) Generation {
	ranked := slices.Clone(s.Nodes)
	slices.SortFunc(ranked, func(a, b Node) int {
		return cmp.Or(cmp.Compare(a.Role, b.Role), // DataRole sorts before WitnessRole
			cmp.Compare(s.countNodesAt(a.Site), s.countNodesAt(b.Site)), cmp.Compare(a.Name, b.Name))
	})
	rank := slices.IndexFunc(ranked, func(n Node) bool { return slices.Contains(survivors, n.Name) })
	return current + 1 + Generation(max(rank, 0))
}
