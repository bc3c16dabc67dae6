package node

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// updateForeignAckConditions sets the conditions for replicas that acknowledge although they are
// not in the ack set.
func (n *Node) updateForeignAckConditions(srv cluster.ServerFact, serving bool) {
	foreign := n.Foreign.Acks
	var critical, compensated string
	switch {
	case !serving:
	case n.Foreign.Unprotected:
		critical = n.describeForeign(srv, "a failover can lose acknowledged writes")
	case n.Foreign.Compensated:
		compensated = n.describeForeign(srv, fmt.Sprintf("commits wait for %d acknowledgements instead of %d",
			srv.SemiSyncSource.WaitCount, n.Settings.Acks))
	case foreign.Count > 0 && len(n.Cache.Record.CurrentAckQuorum().Members) == 0:
		critical = n.describeForeign(srv, "a failover can lose acknowledged writes once a node acknowledges again")
	case srv.SemiSyncSource.Clients-n.Foreign.SuspectedCount() > n.expectedAckCount():
		critical = fmt.Sprintf("%d replicas acknowledge, but the record lists %d", srv.SemiSyncSource.Clients, n.expectedAckCount())
	}
	n.Conditions.Set(cluster.SemiSyncUnexpectedReplica, critical)
	n.Conditions.Set(cluster.SemiSyncCompensated, compensated)
}

// describeForeign names the foreign replicas, their effect and the remedy.
func (n *Node) describeForeign(srv cluster.ServerFact, effect string) string {
	statements := "SET GLOBAL rpl_semi_sync_slave_enabled = OFF; STOP SLAVE IO_THREAD; START SLAVE IO_THREAD"
	if srv.Flavor == "mysql" {
		statements = "SET GLOBAL rpl_semi_sync_replica_enabled = OFF; STOP REPLICA IO_THREAD; START REPLICA IO_THREAD"
	}
	who := "a replica outside the cluster acknowledges"
	if count := n.Foreign.Acks.Count; count > 1 {
		who = fmt.Sprintf("%d replicas outside the cluster acknowledge", count)
	}
	connected := cmp.Or(n.Foreign.Acks.Replicas, "see SHOW PROCESSLIST")
	if !strings.Contains(connected, n.ForeignHosts) {
		connected += ", from " + n.ForeignHosts
	}
	return fmt.Sprintf("%s commits (connected: %s), so %s. Run on that replica: %s; also remove the setting from its option file",
		who, connected, effect, statements)
}
