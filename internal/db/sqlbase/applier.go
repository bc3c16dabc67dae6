package sqlbase

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// ApplierWork implements db.Server. It uses a connection of its own, so that it never delays an observation.
func (s *Server) ApplierWork(ctx context.Context) (work db.ApplierWork, err error) {
	l, err := s.DialAgent(ctx)
	if err != nil {
		return work, err
	}
	defer l.Close()

	sessions, err := l.Query(ctx, `SELECT p.state AS state, t.trx_state AS trx_state, t.trx_rows_modified AS changed
		FROM information_schema.processlist p LEFT JOIN information_schema.innodb_trx t ON p.id = t.trx_mysql_thread_id
		WHERE p.user = 'system user'`)
	if err != nil {
		return work, fmt.Errorf("count the applier's rows: %w", err)
	}
	for _, row := range sessions {
		work.Rows = max(work.Rows, Number(row["changed"]))
		work.WaitsForLock = work.WaitsForLock || waitsForLock(row["state"]) || row["trx_state"] == "LOCK WAIT"
	}
	threads, err := l.Query(ctx, s.dialect.ApplierThreads)
	if err != nil {
		return work, fmt.Errorf("list the applier's threads: %w", err)
	}
	for _, t := range threads {
		work.Threads = append(work.Threads, int(Number(t["tid"])))
	}
	paths, err := l.Query(ctx, "SELECT @@global.relay_log_basename AS base, @@global.datadir AS datadir")
	if err != nil {
		return work, fmt.Errorf("find the relay log: %w", err)
	}
	if work.RelayLogDir = filepath.Dir(paths[0]["base"]); !filepath.IsAbs(work.RelayLogDir) {
		work.RelayLogDir = filepath.Join(paths[0]["datadir"], work.RelayLogDir)
	}
	work.Tables = tablesInUse(ctx, l)
	return work, nil
}

// LogPositions says where a replica's threads are.
type LogPositions struct {
	Received, Applied cluster.LogPosition // in the source's binary log
	Relay             cluster.LogPosition // the applier, in the relay log
	RelayBytes        uint64              // of all relay log files
}

// ReadLogPositions reads a row of the replication status. source is the flavor's word in the column names.
func ReadLogPositions(row map[string]string, source string) LogPositions {
	at := func(file, offset string) cluster.LogPosition {
		return cluster.LogPosition{File: row[file], Offset: Number(row[offset])}
	}
	return LogPositions{
		Received: at(source+"_Log_File", "Read_"+source+"_Log_Pos"),
		Applied:  at("Relay_"+source+"_Log_File", "Exec_"+source+"_Log_Pos"),
		Relay:    at("Relay_Log_File", "Relay_Log_Pos"), RelayBytes: Number(row["Relay_Log_Space"]),
	}
}

// unapplied returns the bytes between the applier and the receiver. Each of the two ways to count
// can be too high: applied relay logs may not have been purged, and after a change of source the
// applied position is at the start of the file.
func (p LogPositions) unapplied() uint64 {
	bytes := p.RelayBytes - min(p.Relay.Offset, p.RelayBytes)
	if p.Received.File == p.Applied.File && p.Received.Offset > p.Applied.Offset {
		return min(bytes, p.Received.Offset-p.Applied.Offset)
	}
	return bytes
}
