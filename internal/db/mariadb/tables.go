package mariadb

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

// cascadingKeysSQL lists the cascading foreign keys that refer to a table. InnoDB stores table
// names in file name encoding, and the referential actions as bit flags.
const cascadingKeysSQL = `SELECT f.id AS id, f.type & 1 AS delete_cascade, f.type & 2 AS delete_null, f.type & 4 AS update_cascade, f.type & 8 AS update_null,
		c.ref_col_name AS referred,
		CONVERT(CONVERT(CAST(SUBSTRING_INDEX(f.for_name, '/', 1) AS BINARY) USING filename) USING utf8mb4) AS dat,
		CONVERT(CONVERT(CAST(SUBSTRING_INDEX(f.for_name, '/', -1) AS BINARY) USING filename) USING utf8mb4) AS tab
	FROM information_schema.innodb_sys_foreign f JOIN information_schema.innodb_sys_foreign_cols c ON c.id = f.id
	WHERE CAST(f.ref_name AS BINARY) = CONCAT(CAST(CONVERT(? USING filename) AS BINARY), '/', CAST(CONVERT(? USING filename) AS BINARY)) AND f.type & 15
	ORDER BY f.id, c.pos`

// DescribeTable implements db.TransactionInspector.
func (s *Server) DescribeTable(ctx context.Context, database, table string) (db.Table, error) {
	t, err := s.Server.DescribeTable(ctx, database, table)
	if err != nil || t.Engine != "InnoDB" {
		return t, err
	}
	err = s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error {
		got, err := l.Query(ctx, cascadingKeysSQL, database, table)
		if err != nil {
			return err
		}
		t.CascadingKeys = nil
		last := ""
		for _, row := range got {
			if row["id"] != last {
				last = row["id"]
				t.CascadingKeys = append(t.CascadingKeys, db.CascadingForeignKey{Table: row["dat"] + "." + row["tab"],
					OnDelete: referentialAction(row["delete_cascade"], row["delete_null"]),
					OnUpdate: referentialAction(row["update_cascade"], row["update_null"])})
			}
			f := &t.CascadingKeys[len(t.CascadingKeys)-1]
			f.Columns = append(f.Columns, row["referred"])
		}
		return nil
	})
	if err != nil {
		return db.Table{}, fmt.Errorf("find the foreign keys that refer to %s.%s: %w", database, table, sqlbase.ClassifyError(err))
	}
	return t, nil
}

func referentialAction(cascade, null string) string {
	switch {
	case cascade != "0":
		return "CASCADE"
	case null != "0":
		return "SET NULL"
	}
	return ""
}
