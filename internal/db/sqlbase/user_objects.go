package sqlbase

import (
	"context"
	"fmt"
	"slices"

	"github.com/baton-db/baton/internal/db"
)

// ListUserObjects implements db.CopyInspector. It omits what an installation creates, because that
// can differ between hosts.
func (s *Server) ListUserObjects(ctx context.Context, accounts ...string) (objects []string, err error) {
	schemas := QuoteList(slices.Concat([]string{db.Schema}, systemSchemas, mountPointSchemas))
	users := QuoteList(slices.Concat(accounts, []string{s.Agent.User, s.Writer.User}, systemAccounts))
	for _, q := range []struct{ kind, separator, sql string }{
		{"schema", "", "SELECT schema_name AS a FROM information_schema.schemata WHERE CAST(schema_name AS BINARY) NOT IN ('test', " + schemas + ")" +
			" AND schema_name NOT LIKE '#mysql50#%'"}, // MariaDB lists any directory, such as .ssh
		// This query fails without the global SELECT privilege, for lack of which the others would omit rows.
		{"account", "@", "SELECT user AS a, host AS b FROM mysql.user WHERE user NOT IN (" + users + ")" +
			" OR user = 'root' AND host NOT IN ('localhost', '127.0.0.1', '::1', LOWER(@@hostname))"},
		{"table", ".", "SELECT table_schema AS a, table_name AS b FROM information_schema.tables WHERE CAST(table_schema AS BINARY) NOT IN (" + schemas + ")"},
	} {
		rows, err := s.QueryOnNewConnection(ctx, q.sql)
		if err != nil {
			return nil, fmt.Errorf("list the %ss: %w", q.kind, err)
		}
		for _, row := range rows {
			name := q.kind + " " + QuoteIdentifier(row["a"])
			if q.separator != "" {
				name += q.separator + QuoteIdentifier(row["b"])
			}
			objects = append(objects, name)
		}
	}
	return objects, nil
}
