package sqlbase

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// NamedChannel is a replication channel other than the default channel. Baton uses only the default
// channel.
type NamedChannel struct {
	Name, Host        string
	Port              int
	Receiver, Applier string // states of the replication threads, such as Yes or No
}

// splitChannelsBySource separates the replication channels whose source is outside the cluster from
// those whose source is a cluster node. Channels from a cluster node conflict with Baton's own
// channel and are returned as text.
func (s *Server) splitChannelsBySource(named []NamedChannel) (outside []cluster.Channel, fromNodes []string) {
	for _, n := range named {
		c := cluster.Channel{Name: n.Name, Source: fmt.Sprintf("%s:%d", n.Host, n.Port),
			Running: n.Receiver != "No" || n.Applier != "No"}
		if _, isNode := s.NodeOf(n.Host, n.Port); isNode {
			fromNodes = append(fromNodes, c.String())
		} else {
			outside = append(outside, c)
		}
	}
	return outside, fromNodes
}

// checkNamedChannels returns an error if a named replication channel replicates from a cluster
// node. Baton does not configure replication while such a channel exists.
func (s *Server) checkNamedChannels(named []NamedChannel) error {
	if _, fromNodes := s.splitChannelsBySource(named); len(fromNodes) > 0 {
		return RefusalError(fromNodes[0] + " replicates from a cluster node, but Baton uses only the default channel: remove the named channel")
	}
	return nil
}
