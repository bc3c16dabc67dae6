package sqlbase

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// readConnectedReplicas adds the replicas that have registered with the server to f, if at least
// one semi-sync replica is connected. If the server refuses to list them, f.ConnectedKnown stays
// false.
func (s *Server) readConnectedReplicas(ctx context.Context, l *Connection, f *cluster.ServerFact) error {
	if f.SemiSyncSource.Clients == 0 {
		return nil
	}
	rows, err := l.Query(ctx, l.TranslateForServerVersion(s.dialect.ListReplicasSQL))
	if ErrorCode(err) != 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the connected replicas: %w", err)
	}
	for _, row := range rows {
		f.Connected = append(f.Connected,
			cluster.ConnectedReplica{ID: uint32(ParseNumber(row["Server_id"] + row["Server_Id"])), Host: row["Host"]})
	}
	slices.SortFunc(f.Connected, func(a, b cluster.ConnectedReplica) int { return cmp.Compare(a.ID, b.ID) })
	f.ConnectedKnown = true
	return nil
}
