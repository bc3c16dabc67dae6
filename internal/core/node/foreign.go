package node

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// updateUnexpectedAckReplicaConditions sets the conditions for replicas that acknowledge commits
// although they are not in the ack set.
func (n *Node) updateUnexpectedAckReplicaConditions(srv cluster.ServerFact, serving bool) {
	foreign := n.UnmanagedReplicas.Acks
	var critical, compensated string
	switch {
	case !serving:
	case n.UnmanagedReplicas.Unprotected:
		critical = n.describeUnmanagedReplicas(srv, "a failover can lose acknowledged writes")
	case n.UnmanagedReplicas.Compensated:
		compensated = n.describeUnmanagedReplicas(srv, fmt.Sprintf("commits wait for %d acknowledgements instead of %d",
			srv.SemiSyncSource.WaitCount, n.Settings.Acks))
	case foreign.Count > 0 && len(n.Cache.Record.CurrentAckQuorum().Members) == 0:
		critical = n.describeUnmanagedReplicas(srv, "a failover can lose acknowledged writes once a node acknowledges again")
	case n.UnmanagedReplicas.IsRecurring:
		critical = n.describeUnmanagedReplicas(srv, fmt.Sprintf("a failover can lose acknowledged writes each time that it reconnects. "+
			"This condition ends when it has stayed away for %.0f minutes", reconcile.RecurrenceWindow.Minutes()))
	case srv.SemiSyncSource.Clients-n.UnmanagedReplicas.CountInLastStatus() > n.expectedAckReplicaCount():
		critical = fmt.Sprintf("%d replicas acknowledge, but the cluster record lists %d. If the agent of a node is stopped, start it: "+
			"only that agent disables its server's acknowledgements", srv.SemiSyncSource.Clients, n.expectedAckReplicaCount())
	}
	n.Conditions.Set(cluster.SemiSyncUnexpectedReplica, critical)
	n.Conditions.Set(cluster.SemiSyncCompensated, compensated)
}

// describeUnmanagedReplicas returns a message about the semi-sync replicas outside the cluster. The
// message names the replicas, the given effect and the remedy.
func (n *Node) describeUnmanagedReplicas(srv cluster.ServerFact, effect string) string {
	statements := "SET GLOBAL rpl_semi_sync_slave_enabled = OFF; STOP SLAVE IO_THREAD; START SLAVE IO_THREAD"
	if srv.Flavor == "mysql" {
		statements = flavor.TranslatorForVersion(srv.Version).Translate("SET GLOBAL rpl_semi_sync_replica_enabled = OFF; STOP REPLICA IO_THREAD; START REPLICA IO_THREAD")
	}
	who := "a replica outside the cluster acknowledges"
	if count := n.UnmanagedReplicas.Acks.Count; count > 1 {
		who = fmt.Sprintf("%d replicas outside the cluster acknowledge", count)
	}
	connected := cmp.Or(n.UnmanagedReplicas.Acks.Replicas, n.UnmanagedReplicas.LastReplicas, "see SHOW PROCESSLIST")
	if !strings.Contains(connected, n.UnmanagedReplicaHosts) {
		connected += ", from " + n.UnmanagedReplicaHosts
	}
	return fmt.Sprintf("%s commits (connected: %s), so %s. Run on that replica: %s; also remove the setting from its option file",
		who, connected, effect, statements)
}
