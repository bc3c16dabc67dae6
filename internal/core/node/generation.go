package node

import (
	"fmt"
	"math"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ReceiveGeneration processes a message that the cluster has been recovered without this node, in
// generation g. It reports whether the message has superseded this node. The caller must then save
// SupersededBy, pass it to Supersede at every start, and forward it to the other lost nodes.
func (n *Node) ReceiveGeneration(g cluster.Generation, now cluster.Instant) bool {
	if g <= n.Cache.NewestEpoch.Generation() {
		return false
	}
	n.Supersede(g, now)
	return true
}

// Supersede replaces this node's cluster record with a local one that fences the node. No record
// from the old store can replace it. See docs/dev/safety.md, rule 40.
func (n *Node) Supersede(g cluster.Generation, now cluster.Instant) {
	n.SupersededBy = g
	detail := fmt.Sprintf("the cluster was recovered without %s and continues in generation %d", n.Self, g)
	n.Conditions.Set(cluster.Superseded, detail)
	n.Cache.RecordRev = min(n.Cache.RecordRev, supersededRecordRev-1) // a higher generation replaces an earlier local record
	n.ReceiveRecord(cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: g.StartEpoch(), Phase: cluster.PhaseFencing,
		Previous: n.Self, Reason: cluster.Superseded, Detail: detail}, supersededRecordRev, now)
}

// supersededRecordRev is the revision of the local cluster record of a superseded node.
const supersededRecordRev = cluster.Revision(math.MaxInt64)

// ObserveEndpointEpoch processes the epoch that this node has read from a shared endpoint, such as a
// DNS name. An epoch of a higher generation supersedes a primary. The result is the same as for
// ReceiveGeneration.
func (n *Node) ObserveEndpointEpoch(observed cluster.Epoch, now cluster.Instant) bool {
	r := n.Cache.Record
	if r.Primary != n.Self || observed.Generation() <= r.Epoch.Generation() {
		return false
	}
	return n.ReceiveGeneration(observed.Generation(), now)
}
