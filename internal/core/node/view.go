package node

import (
	"maps"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// UpdateView applies the result of a health check of another node to this node's view.
func (n *Node) UpdateView(of cluster.NodeName, change func(*cluster.NodeView)) {
	if n.View == nil {
		n.View = map[cluster.NodeName]cluster.NodeView{}
	}
	v := n.View[of]
	change(&v)
	n.View[of] = v
	n.ViewChanged = true
}

// maskBlockedPeers tracks the nodes that this node cannot check because one of Baton's gates is in
// the way: it has blocked its own path, or was cut off. Its health checks of those servers show
// only the gate. They stay masked for one grace period afterwards, which is longer than two checks
// take, because results may still be stale.
func (n *Node) maskBlockedPeers(now cluster.Instant) {
	for of := range n.View {
		if slices.Contains(n.Host.Blocked, of) || n.Cache.Facts[of].Value.BlocksReplicationTo(n.Self) {
			if n.maskedUntil == nil {
				n.maskedUntil = map[cluster.NodeName]cluster.Instant{}
			}
			if _, masked := n.maskedUntil[of]; !masked {
				n.ViewChanged = true
			}
			n.maskedUntil[of] = now.Add(n.Settings.GracePeriod())
		}
	}

	for of, until := range n.maskedUntil {
		if now >= until {
			delete(n.maskedUntil, of)
			n.ViewChanged = true
		}
	}
}

// viewToPublish returns this node's view if it has changed or the rewrite interval has passed, and
// otherwise nil.
func (n *Node) viewToPublish(now cluster.Instant) *cluster.View {
	due := now.Sub(n.viewAt) >= n.rewriteInterval()
	if !n.ViewChanged && !due || n.coalesceUntil(now) != 0 {
		return nil
	}
	n.ViewChanged = false
	v := cluster.View{Schema: cluster.SchemaVersion, Observer: n.Self, Agent: n.Agent, Seq: n.viewSeq + 1,
		Nodes: map[cluster.NodeName]cluster.NodeView{}}
	for of, seen := range n.View {
		if _, masked := n.maskedUntil[of]; masked {
			seen = cluster.NodeView{Host: seen.Host}
		}
		v.Nodes[of] = seen
	}
	if !due && maps.Equal(v.Nodes, n.publishedView) {
		return nil // the change concerns a masked node
	}
	n.viewSeq, n.viewAt, n.publishedView = v.Seq, now, v.Nodes
	return &v
}
