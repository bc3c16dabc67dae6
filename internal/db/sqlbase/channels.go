package sqlbase

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
)

// NamedChannel is a replication channel other than the default one, which Baton uses.
type NamedChannel struct {
	Name, Host        string
	Port              int
	Receiver, Applier string // the states of its threads, as in Replica
}

// SplitChannels separates the channels from outside the cluster from those whose source is a node.
// The latter, returned as text, compete with Baton's own channel.
func (s *Server) SplitChannels(named []NamedChannel) (outside []cluster.Channel, fromNodes []string) {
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

// CheckChannels refuses to configure replication while a named channel replicates from a node.
func (s *Server) CheckChannels(named []NamedChannel) error {
	if _, fromNodes := s.SplitChannels(named); len(fromNodes) > 0 {
		return Refusal(fromNodes[0] + " replicates from a node of the cluster, and Baton uses only the default channel: remove it")
	}
	return nil
}
