package sqlbase

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// readConnectedReplicas adds the replicas that have registered with the server to f, if at least
// one semi-sync replica is connected. If the server refuses to list them, f.ConnectedKnown stays
// false.
func (s *Server) readConnectedReplicas(ctx context.Context, l *Connection, f *cluster.ServerFact) error {
	if f.SemiSyncSource.Clients == 0 {
		return nil
	}
	replicas, err := listReplicas(ctx, l, l.TranslateForServerVersion(s.dialect.ListReplicasSQL))
	if ErrorCode(err) != 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the connected replicas: %w", err)
	}
	slices.SortFunc(replicas, func(a, b cluster.ConnectedReplica) int { return cmp.Compare(a.ID, b.ID) })
	f.Connected, f.ConnectedKnown = replicas, true
	return nil
}

// listReplicas reads only the first two columns of the statement's result: the server ID and the
// host. MySQL 5.7 omits the last column from the row of a replica that has no UUID or is
// disconnecting, and the driver panics if it reads a missing column.
func listReplicas(ctx context.Context, l *Connection, statement string) (replicas []cluster.ConnectedReplica, err error) {
	err = l.Conn.Raw(func(conn any) error {
		rows, err := conn.(driver.QueryerContext).QueryContext(ctx, statement, nil)
		if err != nil {
			return err
		}
		defer rows.Close()
		row := make([]driver.Value, 2)
		for {
			if err := rows.Next(row); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			var id, host sql.NullString
			if err := errors.Join(id.Scan(row[0]), host.Scan(row[1])); err != nil {
				return err
			}
			replicas = append(replicas, cluster.ConnectedReplica{ID: uint32(ParseNumber(id.String)), Host: host.String})
		}
	})
	return replicas, err
}

// ListBinlogStreams implements db.TransactionInspector.
func (s *Server) ListBinlogStreams(ctx context.Context) (streams []db.BinlogStream, err error) {
	err = s.ReadProbeConn.Use(ctx, func(l *Connection) error {
		streams, err = listBinlogStreams(ctx, l)
		return err
	})
	return streams, err
}

func listBinlogStreams(ctx context.Context, l *Connection) (streams []db.BinlogStream, err error) {
	rows, err := l.Query(ctx, `SELECT id AS id, user AS user, host AS host, state AS state FROM information_schema.processlist
		WHERE command LIKE 'Binlog Dump%' ORDER BY id`)
	for _, row := range rows {
		streams = append(streams, db.BinlogStream{Thread: ParseNumber(row["id"]), User: row["user"], Peer: row["host"], State: row["state"]})
	}
	return streams, err
}
