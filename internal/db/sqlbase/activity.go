package sqlbase

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/baton-db/baton/internal/db"
)

// fileRemovingStatement matches statements that can block all commits while they remove files.
var fileRemovingStatement = regexp.MustCompile(`(?is)^\s*(/\*.*?\*/\s*)*(DROP|TRUNCATE|PURGE)\s`)

// Activity implements db.Server. It uses a separate connection, so that it never delays a probe. If
// the server refuses a query, for example because of a missing privilege, that part of the result
// stays empty.
func (s *Server) Activity(ctx context.Context) (db.ServerActivity, error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return db.ServerActivity{}, err
	}
	defer l.Close()

	var results [3][]map[string]string
	for i, query := range []string{
		s.dialect.SessionThreadsSQL,
		`SELECT trx_id AS id, trx_rows_modified AS changed FROM information_schema.innodb_trx
			ORDER BY trx_rows_modified DESC LIMIT 100`,
		`SHOW GLOBAL STATUS WHERE Variable_name IN ('Innodb_checkpoint_age', 'Innodb_checkpoint_max_age',
			'Innodb_redo_log_logical_size', 'Innodb_redo_log_capacity_resized', 'Innodb_buffer_pool_pages_flushed',
			'Innodb_pages_written', 'Innodb_buffer_pool_wait_free')`,
	} {
		if results[i], err = l.Query(ctx, query); err != nil && ErrorCode(err) == 0 {
			return db.ServerActivity{}, fmt.Errorf("read the server's activity: %w", err)
		}
	}
	return parseActivity(results[0], results[1], results[2]), nil
}

func parseActivity(sessions, transactions, status []map[string]string) db.ServerActivity {
	a := db.ServerActivity{Rows: map[string]uint64{}}
	for _, row := range sessions {
		thread, state := int(ParseNumber(row["tid"])), strings.ToLower(row["state"])
		commits := strings.Contains(state, "commit") || strings.Contains(state, "binary log") || strings.Contains(state, "binlog")
		switch {
		case thread == 0:
		case row["command"] == "Killed":
			a.KilledThreads = append(a.KilledThreads, thread)
		case row["command"] != "Query" && row["command"] != "Execute", ParseNumber(row["seconds"]) == 0:
		case commits || fileRemovingStatement.MatchString(row["info"]):
			a.CommittingThreads = append(a.CommittingThreads, thread)
		}
	}
	for _, row := range transactions {
		a.Rows[row["id"]] = ParseNumber(row["changed"])
	}

	v := map[string]uint64{}
	for _, row := range status {
		v[strings.ToLower(strings.TrimPrefix(row["Variable_name"], "Innodb_"))] = ParseNumber(row["Value"])
	}
	// Each sum adds a MariaDB status variable and its MySQL equivalent; a server reports only one
	// of the two. Both MariaDB and MySQL stall writes when the redo log is more than two thirds
	// full.
	used, capacity := v["checkpoint_age"]+v["redo_log_logical_size"], v["checkpoint_max_age"]+v["redo_log_capacity_resized"]
	a.RedoFull = capacity > 0 && 3*used >= 2*capacity
	a.PagesFlushed, a.FreePageWaits = v["buffer_pool_pages_flushed"]+v["pages_written"], v["buffer_pool_wait_free"]
	return a
}
