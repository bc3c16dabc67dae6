package sqlbase

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

// ApplierWork implements db.Server. It uses a separate connection, so that it never delays an
// observation.
func (s *Server) ApplierWork(ctx context.Context) (work db.UncommittedApplierWork, err error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return work, err
	}
	defer l.Close()

	sessions, err := l.Query(ctx, `SELECT p.state AS state, t.trx_state AS trx_state, t.trx_rows_modified AS changed
		FROM information_schema.processlist p LEFT JOIN information_schema.innodb_trx t ON p.id = t.trx_mysql_thread_id
		WHERE p.user = 'system user'`)
	if err != nil {
		return work, fmt.Errorf("count the rows that the applier has changed: %w", err)
	}
	for _, row := range sessions {
		work.Rows = max(work.Rows, ParseNumber(row["changed"]))
		work.WaitsForLock = work.WaitsForLock || isLockWaitState(row["state"]) || row["trx_state"] == "LOCK WAIT"
	}
	threads, err := l.Query(ctx, s.dialect.ApplierThreadsSQL)
	if err != nil {
		return work, fmt.Errorf("list the applier's threads: %w", err)
	}
	for _, t := range threads {
		work.Threads = append(work.Threads, int(ParseNumber(t["tid"])))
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

// LogPositions contains the log positions of a replica's receiver and applier.
type LogPositions struct {
	Received, Applied cluster.LogPosition // positions in the source's binary log
	Relay             cluster.LogPosition // the applier's position in the relay log
	RelayBytes        uint64              // total size of all relay log files
}

// ReadLogPositions parses the log positions from a row of the replication status. columnPrefix is
// the word that the flavor uses in the column names: "Master" or "Source".
func ReadLogPositions(row map[string]string, columnPrefix string) LogPositions {
	at := func(file, offset string) cluster.LogPosition {
		return cluster.LogPosition{File: row[file], Offset: ParseNumber(row[offset])}
	}
	return LogPositions{
		Received: at(columnPrefix+"_Log_File", "Read_"+columnPrefix+"_Log_Pos"),
		Applied:  at("Relay_"+columnPrefix+"_Log_File", "Exec_"+columnPrefix+"_Log_Pos"),
		Relay:    at("Relay_Log_File", "Relay_Log_Pos"), RelayBytes: ParseNumber(row["Relay_Log_Space"]),
	}
}

// unappliedBytes estimates how many bytes the replica has received but not applied. It returns the
// lower of two estimates, because each can be too high. The estimate from the relay log size may
// include applied files that are not purged yet. The estimate from the source's binary log
// positions is too high after a change of source, when the applied position is at the start of the
// file.
func (p LogPositions) unappliedBytes() uint64 {
	bytes := p.RelayBytes - min(p.Relay.Offset, p.RelayBytes)
	if p.Received.File == p.Applied.File && p.Received.Offset > p.Applied.Offset {
		return min(bytes, p.Received.Offset-p.Applied.Offset)
	}
	return bytes
}
