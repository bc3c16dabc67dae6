package node

import (
	"fmt"
	"math"

	"github.com/baton-db/baton/internal/core/cluster"
)

// HandleRecoveryWithoutThisNode handles a message that `baton recover` has continued the cluster
// without this node. g is the recovered cluster's generation, a number that each recovery
// increases. If g is newer than this node's generation, the node fences itself and the result is
// true. The caller must then save SupersededBy, pass it to FenceAsSuperseded at every start, and
// forward it to the other lost nodes.
func (n *Node) HandleRecoveryWithoutThisNode(g cluster.Generation, now cluster.Instant) bool {
	if g <= n.Cache.NewestEpoch.Generation() {
		return false
	}
	n.FenceAsSuperseded(g, now)
	return true
}

// FenceAsSuperseded fences this node because the cluster was recovered without it, in generation g.
// It replaces the node's cluster record with a local record in the fencing phase. No record from
// the old store can replace that local record. See docs/dev/safety.md, rule 40.
func (n *Node) FenceAsSuperseded(g cluster.Generation, now cluster.Instant) {
	// This node may already have read the recovered cluster's record from an external store, so
	// lower the newest known epoch again.
	n.Cache.NewestEpoch = min(n.Cache.NewestEpoch, g.StartEpoch())
	n.SupersededBy = g
	detail := fmt.Sprintf("the cluster was recovered without %s and continues in generation %d", n.Self, g)
	n.Conditions.Set(cluster.Superseded, detail)
	n.Cache.RecordRev = min(n.Cache.RecordRev, supersededRecordRev-1) // lower the revision, so that the new local record replaces an earlier one
	n.ReceiveRecord(cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: g.StartEpoch(), Phase: cluster.PhaseFencing,
		Previous: n.Self, Reason: cluster.Superseded, Detail: detail}, supersededRecordRev, now)
}

// supersededRecordRev is the revision of the local cluster record that FenceAsSuperseded creates.
// It is higher than any revision in the store.
const supersededRecordRev = cluster.Revision(math.MaxInt64)

// FenceIfEndpointShowsRecovery handles the epoch that this node has read from a shared endpoint,
// such as a DNS name. An epoch of a newer generation shows that the cluster was recovered without
// this node. If this node is the primary, it then fences itself and the result is true. The caller
// must then act as described for HandleRecoveryWithoutThisNode.
func (n *Node) FenceIfEndpointShowsRecovery(endpointEpoch cluster.Epoch, now cluster.Instant) bool {
	r := n.Cache.Record
	if r.Primary != n.Self || endpointEpoch.Generation() <= r.Epoch.Generation() {
		return false
	}
	return n.HandleRecoveryWithoutThisNode(endpointEpoch.Generation(), now)
}

// MayMissRecovery reports whether an operator could recover the cluster at a data node that has no
// way to tell this node: that data node is silent, and so are all other sites. A primary can then
// learn of the recovery only from a shared endpoint.
func (n *Node) MayMissRecovery(now cluster.Instant) bool {
	hasSilentDataNode := false
	for _, m := range n.Settings.Nodes {
		seen, isKnown := n.Cache.Facts[m.Name]
		switch {
		case m.Name == n.Self:
		case !isKnown || now.Sub(seen.At) > confirmationLifetime:
			hasSilentDataNode = hasSilentDataNode || m.Role == cluster.DataRole
		case n.isAtOtherSite(m.Name):
			return false
		}
	}
	return hasSilentDataNode
}
