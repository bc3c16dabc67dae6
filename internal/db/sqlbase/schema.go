package sqlbase

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/db"
)

// createTableStatements creates the tables of Baton's schema, in this order.
var createTableStatements = [...]string{
	// This table has one row per epoch (the term of one primary). The row is written by the epoch
	// marker, the primary's first transaction. The writes column increases each time the marker is
	// written again.
	`CREATE TABLE IF NOT EXISTS baton.epochs (
		epoch BIGINT UNSIGNED NOT NULL PRIMARY KEY,
		node VARCHAR(255) NOT NULL,
		writes INT UNSIGNED NOT NULL DEFAULT 1,
		at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6)
	) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin COMMENT='Baton: the terms of this cluster'`,
	// The rows that the write probe updates, one per probe connection.
	`CREATE TABLE IF NOT EXISTS baton.probe (
		id TINYINT UNSIGNED NOT NULL PRIMARY KEY,
		writes BIGINT UNSIGNED NOT NULL,
		at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6)
	) ENGINE=InnoDB COMMENT='Baton: proves that writes work'`,
	// This table records whether each scheduled event is enabled on the primary.
	`CREATE TABLE IF NOT EXISTS baton.events (
		schema_name VARCHAR(64) NOT NULL,
		event_name VARCHAR(64) NOT NULL,
		enabled BOOLEAN NOT NULL,
		PRIMARY KEY (schema_name, event_name)
	) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin COMMENT='Baton: scheduled events of the primary'`,
}

// EnsureSchema implements db.Server. It uses a separate connection with the writer's account, which
// cannot bypass read_only.
func (s *Server) EnsureSchema(ctx context.Context) error {
	l, err := s.DialWithWriteProbeAccount(ctx)
	if err != nil {
		return fmt.Errorf("create Baton's schema: %w", ClassifyError(err))
	}
	defer l.Close()

	// Check whether the tables exist first, because CREATE … IF NOT EXISTS is logged as a
	// transaction even if it creates nothing.
	n, err := l.QueryValue(ctx, "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = ? AND table_name IN ('epochs', 'probe', 'events')", db.Schema)
	if err != nil {
		return fmt.Errorf("check whether Baton's schema exists: %w", ClassifyError(err))
	}
	if int(ParseNumber(n)) == len(createTableStatements) {
		return nil
	}
	for _, q := range append([]string{"CREATE DATABASE IF NOT EXISTS " + db.Schema}, createTableStatements[:]...) {
		if err := l.Exec(ctx, q); err != nil {
			return fmt.Errorf("create Baton's schema (%.40s…): %w", q, ClassifyError(err))
		}
	}
	return nil
}
