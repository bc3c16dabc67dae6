package sqlbase

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/db"
)

// What a server has of its own before anybody uses it. The names are those of
// MariaDB, MySQL, and the packages of the distributions.
var (
	systemSchemas = []string{"information_schema", "mysql", "performance_schema", "sys"}
	// MariaDB lists these directories of a data directory that is a mount point as schemas.
	mountPointSchemas = []string{"#mysql50#lost+found", "baton_reclone"}
	systemAccounts    = []string{"", "PUBLIC", "debian-sys-maint", "mariadb.sys", "mysql", "mysql.infoschema",
		"mysql.session", "mysql.sys", "root"}
)

// SelectData are questions of which one has an answer if a server holds anybody's data:
// a schema, or an account besides those. A schema is looked for before a table is, which
// costs the same however many there are.
func SelectData(accounts ...string) []string {
	return []string{
		"SELECT 1 FROM information_schema.schemata WHERE schema_name NOT IN (" +
			Quoted(slices.Concat([]string{db.Schema, "test"}, systemSchemas, mountPointSchemas)) + ") LIMIT 1",
		// Some installations make an empty one of this name.
		"SELECT 1 FROM information_schema.tables WHERE table_schema = 'test' LIMIT 1",
		"SELECT 1 FROM mysql.user WHERE user NOT IN (" + Quoted(slices.Concat(accounts, systemAccounts)) + ") LIMIT 1",
	}
}

// Empty implements db.Looker.
func (s *Server) IsEmpty(ctx context.Context, accounts ...string) (empty bool, err error) {
	err = s.Look.Use(ctx, func(l *Link) error {
		for _, q := range SelectData(slices.Concat(accounts, []string{s.Agent.User, s.Writer.User})...) {
			found, err := l.Query(ctx, q)
			if err != nil || len(found) > 0 {
				return err
			}
		}
		empty = true
		return nil
	})
	if err != nil {
		return false, fmt.Errorf("see whether the server holds anybody's data: %w", InOurWords(err))
	}
	return empty, nil
}

// Quoted is a list of texts, as IN takes it.
func Quoted(words []string) string {
	all := make([]string, len(words))
	for i, w := range words {
		all[i] = Quote(w)
	}
	return strings.Join(all, ", ")
}
