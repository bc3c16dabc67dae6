package wire

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/db"
)

// ApplierWork implements db.Server. It uses a connection of its own, so that it never delays an observation.
func (s *Server) ApplierWork(ctx context.Context) (work db.ApplierWork, err error) {
	l, err := s.DialAgent(ctx)
	if err != nil {
		return work, err
	}
	defer l.Close()

	rows, err := l.Value(ctx, `SELECT COALESCE(SUM(t.trx_rows_modified), 0) FROM information_schema.innodb_trx t
		JOIN information_schema.processlist p ON p.id = t.trx_mysql_thread_id WHERE p.user = 'system user'`)
	if err != nil {
		return work, fmt.Errorf("count the applier's rows: %w", err)
	}
	threads, err := l.Query(ctx, s.dialect.ApplierThreads)
	if err != nil {
		return work, fmt.Errorf("list the applier's threads: %w", err)
	}
	for _, t := range threads {
		work.Threads = append(work.Threads, int(Number(t["tid"])))
	}
	work.Rows, work.Tables = Number(rows), tablesInUse(ctx, l)
	return work, nil
}
