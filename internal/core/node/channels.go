package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

// classifyDefaultReplicationChannel decides whether Baton or the operator manages the default
// replication channel. The operator manages the channel if it replicates from outside the cluster,
// and already did so while this server was the writable primary. The channel is then moved from
// s.Replica to s.Channels. In all other cases Baton manages the default channel, whatever its
// source is.
func (n *Node) classifyDefaultReplicationChannel(s *cluster.ServerFact) {
	rep, primary, unmanaged := s.Replica, n.Cache.Record.Primary == n.Self, n.Cache.NewestEpoch == 0
	if s.Incarnation == "" {
		return // the server's status has not been read yet
	}
	fromNode := rep.SourceID != 0 && slices.ContainsFunc(n.Settings.DataNodesExcept(n.Self),
		func(m cluster.NodeName) bool { return n.Cache.Facts[m].Value.Server.ID == rep.SourceID })
	switch {
	case rep.ExternalSource == "" || fromNode:
		n.OutsideSource = ""
	case !s.ReadOnly && (primary || unmanaged):
		n.OutsideSource = rep.ExternalSource
	case rep.ExternalSource != n.OutsideSource || unmanaged:
		n.OutsideSource = ""
	}
	if n.OutsideSource == "" {
		return
	}
	s.Channels = append([]cluster.Channel{{Source: rep.ExternalSource, Running: rep.Started || rep.Applier}}, s.Channels...)
	s.Replica = cluster.ReplicaFact{SemiSync: rep.SemiSync,
		Foreign: strings.TrimPrefix(strings.TrimPrefix(rep.Foreign, rep.ExternalSource), ", ")}
}

// updateExternalChannelConditions sets the conditions (reported problems) about replication
// channels whose source is outside the cluster.
func (n *Node) updateExternalChannelConditions(srv cluster.ServerFact, serving bool) {
	var misplaced, leftBehind []string
	primary := n.Cache.Record.Primary
	for _, c := range srv.Channels {
		if primary == "" || primary == n.Self || srv.State != cluster.ServerUp || !c.PreventsBecomingReplica() {
			continue
		}
		effect := fmt.Sprintf("runs although %s is the primary, and what it applies becomes errant transactions", primary)
		if c.Name == "" {
			effect = fmt.Sprintf("keeps this server from replicating from %s; note its settings first", primary)
		}
		misplaced = append(misplaced, fmt.Sprintf("%s %s. Run on %s: %s", c, effect, n.Self, flavor.TranslatorForVersion(srv.Version).Translate(c.StatementsToAllowReplicaRole(srv.Flavor))))
	}

	// The primary reports the external replication channels that remain on other nodes, because
	// those nodes may be down.
	for _, m := range n.Settings.DataNodesExcept(n.Self) {
		other := n.Cache.Facts[m].Value.Server
		names := flavor.TranslatorForVersion(other.Version)
		for _, c := range other.Channels {
			if serving && !slices.ContainsFunc(srv.Channels, func(own cluster.Channel) bool {
				return own.Running && (own.Source == c.Source || own.Name != "" && own.Name == c.Name)
			}) {
				leftBehind = append(leftBehind, fmt.Sprintf("%s is on %s and does not run on the primary. Start it on %s as a named channel, "+
					"from the last transaction that %[3]s has applied (%[2]s may be ahead), or remove it on %[2]s: %[4]s; %[5]s",
					c, m, n.Self, names.Translate(c.StopStatement(other.Flavor)), names.Translate(c.ResetStatement(other.Flavor))))
			}
		}
	}
	n.Conditions.Set(cluster.ChannelOnReplica, strings.Join(misplaced, ". "))
	n.Conditions.Set(cluster.ChannelNotOnPrimary, strings.Join(leftBehind, ". "))
}
