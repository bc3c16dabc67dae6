package node

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// silentBeats is after how many missed heartbeats a replica no longer counts as connected.
const silentBeats = 10

// assessHistory sets the conditions about GTID history and server identity.
func (n *Node) assessHistory(f cluster.Fact, now cluster.Instant) {
	n.Conditions.Put(cluster.HistoryChanged, n.historyProblem(f.Server))
	n.Conditions.Put(cluster.LogsPurged, n.purgedTooEarly(f.Server, now))
	n.Conditions.Put(cluster.ClonedServer, n.identityProblem(f.Server))
}

func (n *Node) historyProblem(srv cluster.ServerFact) string {
	r := n.Board.Record
	switch {
	case r.Primary != n.Self && r.HistoryHoldReason(n.Self, srv) != "":
		return "this server cannot replicate and is not promoted; its data is kept. To repair: baton rejoin --all"
	case r.Primary != n.Self:
		return ""
	case r.Reset != nil && len(r.Reset.Outdated) > 0:
		return fmt.Sprintf("%s: %s; no replication or failover to %v. To repair: baton rejoin --all",
			r.Reset.Node, r.Reset.What, r.Reset.Outdated)
	case r.IsUnrecorded(srv.History):
		return srv.History.What
	case !srv.StrayPosition.IsZero():
		return fmt.Sprintf("gtid_slave_pos names %s, which is in no binary log, as after a restored dump; a switchover cannot finish. "+
			"To repair, on this server: SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos", srv.StrayPosition)
	}
	return ""
}

// purgedTooEarly names the disconnected replicas that need what the primary has purged. The
// position that a connected replica last published may be outdated, and the server does not
// purge a file that it is sending.
func (n *Node) purgedTooEarly(srv cluster.ServerFact, now cluster.Instant) string {
	r := n.Board.Record
	if r.Primary != n.Self || r.Phase != cluster.PhaseSteady || r.Reset != nil || srv.Purged.IsZero() {
		return ""
	}
	var found []string
	for _, name := range n.Settings.DataNodesExcept(n.Self) {
		seen := n.Board.Facts[name]
		s := seen.Value.Server
		connected := s.State == cluster.ServerUp && s.Replica.Receiver && now.Sub(seen.At) <= silentBeats*n.Settings.HeartbeatInterval
		if connected || seen.Value.HoldReason != "" || r.RejoinOf(name) != nil {
			continue
		}
		if needs := s.NeededButPurged(srv); !needs.IsZero() {
			found = append(found, fmt.Sprintf("%s still needs %s", name, needs))
		}
	}
	if len(found) == 0 {
		return ""
	}
	return "binary logs were purged, and " + strings.Join(found, "; ") + ". To repair: baton rejoin --all"
}

// identityProblem says which node this server is a clone of, and what to do about it.
func (n *Node) identityProblem(srv cluster.ServerFact) string {
	if srv.State != cluster.ServerUp {
		return ""
	}
	var found []string
	for _, name := range n.Settings.DataNodesExcept(n.Self) {
		other := n.Board.Facts[name].Value.Server
		if srv.UUID != "" && other.UUID == srv.UUID {
			found = append(found, fmt.Sprintf("server_uuid %s is also that of %s: on one of the two that is a replica, "+
				"delete auto.cnf in the data directory and restart the server", srv.UUID, name))
		}
		if srv.ID != 0 && other.ID == srv.ID {
			found = append(found, fmt.Sprintf("server_id %d is also that of %s: give each server its own", srv.ID, name))
		}
	}
	if srv.ID == n.Settings.SpareServerID(n.Self) {
		found = append(found, fmt.Sprintf("its server_id was that of another node, so Baton set %d until the next restart: "+
			"choose another unused server_id, write it into the option file and apply it with SET GLOBAL", srv.ID))
	}
	return strings.Join(found, "; ")
}
