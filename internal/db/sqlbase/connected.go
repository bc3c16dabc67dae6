package sqlbase

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
)

// ReadConnected adds the registered replicas to an observation in which some replica
// acknowledges. If the server refuses the statement, they stay unknown.
func (s *Server) ReadConnected(ctx context.Context, l *Link, f *cluster.ServerFact) error {
	if f.SemiSyncSource.Clients == 0 {
		return nil
	}
	rows, err := l.Query(ctx, s.dialect.Registered)
	if Code(err) != 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the connected replicas: %w", err)
	}
	for _, row := range rows {
		f.Connected = append(f.Connected,
			cluster.ConnectedReplica{ID: uint32(Number(row["Server_id"] + row["Server_Id"])), Host: row["Host"]})
	}
	slices.SortFunc(f.Connected, func(a, b cluster.ConnectedReplica) int { return cmp.Compare(a.ID, b.ID) })
	f.ConnectedKnown = true
	return nil
}
