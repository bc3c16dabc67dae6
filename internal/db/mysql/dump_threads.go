package mysql

import (
	"context"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// dumpThreadsSQL lists the binary log dump threads, newest first. A replica sets user variables that
// give its server_uuid and request semi-sync.
const dumpThreadsSQL = `SELECT MAX(IF(v.variable_name IN ('replica_uuid', 'slave_uuid'), v.variable_value, '')) AS uuid,
		MAX(v.variable_name IN ('rpl_semi_sync_replica', 'rpl_semi_sync_slave') AND v.variable_value = '1') AS semi_sync
	FROM performance_schema.threads t STRAIGHT_JOIN performance_schema.user_variables_by_thread v ON v.thread_id = t.thread_id
	WHERE t.processlist_command LIKE 'Binlog Dump%' GROUP BY t.thread_id ORDER BY t.thread_id DESC`

// replicaConnections describes the replicas that are connected to a source.
type replicaConnections struct {
	semiSyncClients int
	registered      []cluster.ConnectedReplica
}

// discountReplacedDumpThreads subtracts from f's number of semi-sync clients the connections whose
// replica has connected again.
//
// The server counts such a connection until its thread for acknowledgements wakes up, which takes up
// to a second if no other replica sends any. The connection would look like a replica outside the
// cluster. It adds no acknowledgement, because the server counts one for each server_id.
func (s *Server) discountReplacedDumpThreads(ctx context.Context, f *cluster.ServerFact) error {
	clients := f.SemiSyncSource.Clients
	if clients == 0 {
		return nil
	}
	return s.StatusConn.Use(ctx, func(l *sqlbase.Connection) error {
		// The query looks at every thread, so skip it while the connections are unchanged.
		if was := s.distinctReplicas; clients == was.semiSyncClients && clients <= len(f.Connected) && slices.Equal(f.Connected, was.registered) {
			return nil
		}
		threads, err := l.Query(ctx, dumpThreadsSQL)
		if err != nil && sqlbase.ErrorCode(err) == 0 { // if the server refuses the query, every connection counts
			return fmt.Errorf("list the connected replicas: %w", err)
		}
		replaced := countReplacedSemiSyncThreads(threads)
		f.SemiSyncSource.Clients, s.distinctReplicas = max(0, clients-replaced), replicaConnections{}
		if replaced == 0 {
			s.distinctReplicas = replicaConnections{clients, f.Connected}
		}
		return nil
	})
}

// countReplacedSemiSyncThreads counts the semi-sync threads in the result of dumpThreadsSQL whose
// replica has a newer thread.
func countReplacedSemiSyncThreads(newestFirst []map[string]string) (count int) {
	hasNewer := map[string]bool{}
	for _, t := range newestFirst {
		if hasNewer[t["uuid"]] && sqlbase.IsOn(t["semi_sync"]) {
			count++
		}
		hasNewer[t["uuid"]] = t["uuid"] != ""
	}
	return count
}
