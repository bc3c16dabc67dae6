package mysql

import (
	"context"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// FindCopyObstacles implements db.CopyInspector. The clone plugin creates the tables of other engines
// than InnoDB without their rows. It writes a tablespace outside the data directory to the same path
// on the recipient, where the old data still needs that file.
func (s *Server) FindCopyObstacles(ctx context.Context) ([]string, error) {
	rows, err := s.QueryOnNewConnection(ctx, `SELECT tablespace_name AS name FROM information_schema.files
		WHERE (file_name LIKE '/%.ibd' OR file_name LIKE '../%.ibd') AND INSTR(CAST(file_name AS BINARY), CAST(@@datadir AS BINARY)) <> 1`)
	if err != nil {
		return nil, fmt.Errorf("list the tablespaces: %w", err)
	}
	var external []string
	for _, row := range rows {
		external = append(external, row["name"])
	}
	return s.DescribeCopyObstacles(ctx, []string{"INNODB"}, external)
}

// maxCloneStatusGTIDs is the length at which some versions truncate clone_status.gtid_executed.
const maxCloneStatusGTIDs = 4096

// CheckClonedGTIDs implements db.Cloner. A clone has no binary log, so gtid_purged must list all of
// its transactions too.
func (s *Server) CheckClonedGTIDs(ctx context.Context) error {
	rows, err := s.QueryOnNewConnection(ctx, "SELECT @@global.gtid_executed AS executed, @@global.gtid_purged AS purged")
	if err != nil {
		return fmt.Errorf("read the GTID state: %w", err)
	}
	executed, err := gtid.Parse(rows[0]["executed"])
	if err != nil {
		return fmt.Errorf("read the GTID state: %w", err)
	}
	// The table is missing if only a temporary server had the clone plugin.
	status, err := s.QueryOnNewConnection(ctx, fmt.Sprintf(
		"SELECT gtid_executed AS cloned FROM performance_schema.clone_status WHERE LENGTH(gtid_executed) BETWEEN 1 AND %d", maxCloneStatusGTIDs-1))
	if err != nil && !errors.Is(s.CheckClonePlugin(ctx), db.ErrNoClonePlugin) {
		return fmt.Errorf("read the GTID position of the copy: %w", err)
	}
	var expected []string
	for _, row := range status {
		expected = append(expected, row["cloned"])
	}
	for _, text := range append(expected, rows[0]["purged"]) {
		cloned, err := gtid.Parse(text)
		if err != nil {
			return fmt.Errorf("read the GTID position of the copy: %w", err)
		}
		if !cloned.Equal(executed) {
			return fmt.Errorf("gtid_executed is %s, but the copy is known to have only %s, so replication could skip transactions. "+
				"The server has probably read binary logs of its old data: repeat the reclone while the server runs, or correct server.program", executed, cloned)
		}
	}
	return nil
}
