package node

import (
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// SetProbeBlockedByServer records whether another node's server refuses this host's probes with
// error 1129 (host blocked after max_connect_errors).
func (n *Node) SetProbeBlockedByServer(server cluster.NodeName, blocked bool) {
	n.probesBlocked = slices.DeleteFunc(n.probesBlocked, func(s cluster.NodeName) bool { return s == server })
	if blocked {
		n.probesBlocked = append(n.probesBlocked, server)
	}
}

// serversBlockingThisHost returns, in sorted order, the nodes whose servers refuse this host's
// probes or replication connection with error 1129 (host blocked).
func (n *Node) serversBlockingThisHost() []cluster.NodeName {
	all := append([]cluster.NodeName(nil), n.probesBlocked...)
	if r := n.Server.Replica; r.HostBlocked && r.Started && r.Source != "" {
		all = append(all, r.Source)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// describeHostBlock returns the detail text for the condition HostBlocked: the given servers refuse
// connections from this host. It returns "" if the list is empty.
func describeHostBlock(servers []cluster.NodeName) string {
	if len(servers) == 0 {
		return ""
	}
	return fmt.Sprintf("this host is blocked by the server of %s after too many aborted connections (error 1129, max_connect_errors)", cluster.JoinNames(servers))
}
