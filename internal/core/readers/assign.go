// Package readers assigns the reader VIPs to nodes, and decides when a node may take one.
//
// A reader VIP never permits writes. Each VIP is granted to one node at a time. It moves to another
// node only after the previous holder has reported that it no longer has the VIP, or its grant has
// expired.
package readers

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Candidate is a node that can serve reads.
type Candidate struct {
	Name cluster.NodeName
	// Lag is the node's replication lag.
	Lag time.Duration
	// CaughtUp is true if the lag is low enough for the node to get additional VIPs. A node with a
	// higher lag keeps the VIPs that it has, up to the maximum lag. With only one limit, a node
	// near that limit would constantly lose and regain VIPs.
	CaughtUp bool
}

// AssignVIPs assigns each reader VIP to a healthy node, or else to the fallback node. If fallback
// is empty, a VIP without a healthy node is omitted. Current assignments are kept where possible: a
// healthy node keeps a VIP unless another node has at least two fewer VIPs. The function barred
// reports whether a node has recently failed to bind a VIP.
func AssignVIPs(addresses []netip.Addr, healthy []Candidate, fallback cluster.NodeName, current map[netip.Addr]cluster.NodeName,
	barred func(cluster.NodeName, netip.Addr) bool) map[netip.Addr]cluster.NodeName {
	to, count := map[netip.Addr]cluster.NodeName{}, map[cluster.NodeName]int{}
	give := func(a netip.Addr, n cluster.NodeName) {
		if before, is := to[a]; is {
			count[before]--
		}
		to[a] = n
		count[n]++
	}

	for _, a := range addresses {
		if n := current[a]; slices.ContainsFunc(healthy, func(w Candidate) bool { return w.Name == n }) && !barred(n, a) {
			give(a, n)
		}
	}

	next := func(a netip.Addr) (Candidate, bool) {
		return bestCandidate(healthy, count, func(n cluster.NodeName) bool { return barred(n, a) })
	}
	for _, a := range addresses {
		if _, is := to[a]; is {
			continue
		}
		if n, ok := next(a); ok {
			give(a, n.Name)
		} else if fallback != "" {
			to[a] = fallback
		}
	}

	for _, a := range slices.SortedFunc(maps.Keys(to), netip.Addr.Compare) {
		if n, ok := next(a); ok && n.CaughtUp && count[to[a]] >= count[n.Name]+2 {
			give(a, n.Name)
		}
	}

	return to
}

// bestCandidate chooses the node for a reader VIP. It prefers nodes that are caught up, then those
// with the fewest VIPs, then the lowest lag in whole seconds. The node name breaks ties.
func bestCandidate(healthy []Candidate, vipCounts map[cluster.NodeName]int, hasFailedToBind func(cluster.NodeName) bool) (Candidate, bool) {
	able := slices.DeleteFunc(slices.Clone(healthy), func(n Candidate) bool { return hasFailedToBind(n.Name) })
	if len(able) == 0 {
		return Candidate{}, false
	}
	return slices.MinFunc(able, func(a, b Candidate) int {
		return cmp.Or(boolToInt(b.CaughtUp)-boolToInt(a.CaughtUp), vipCounts[a.Name]-vipCounts[b.Name],
			cmp.Compare(a.Lag/time.Second, b.Lag/time.Second), cmp.Compare(a.Name, b.Name))
	}), true
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
