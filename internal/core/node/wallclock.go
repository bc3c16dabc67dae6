package node

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// medianWallTime returns the median of all known wall clocks, in Unix seconds. With an even number
// of clocks, it returns this node's time, clamped to the two middle values.
//
// The limits on automatic failovers use this time, also across restarts of agents. The median
// prevents a node with a wrong clock from bypassing the limits or blocking other nodes.
func (n *Node) medianWallTime(own time.Time, now cluster.Instant) int64 {
	self := own.Unix()
	all := []int64{self}
	for node, wall := range n.Cache.WallOffsets {
		if _, member := n.Settings.Node(node); member && node != n.Self {
			all = append(all, wall+instantToSeconds(now))
		}
	}
	slices.Sort(all)
	low, high := all[(len(all)-1)/2], all[len(all)/2]
	return min(max(self, low), high)
}

// instantToSeconds converts an instant to whole seconds, the unit in which nodes publish their wall
// clocks.
func instantToSeconds(t cluster.Instant) int64 { return int64(t / cluster.Instant(time.Second)) }
