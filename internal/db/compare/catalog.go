package compare

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

const (
	tablesPerPage = 1000

	// The comparison must not open a table of memoryEngine. The first access after a restart logs that
	// the table is empty, which is an errant transaction on a replica.
	memoryEngine = "MEMORY"

	// The system schemas and Baton's own schema contain data that is local to each server.
	selectUserTablesSQL = `SELECT table_schema AS s, table_name AS n FROM information_schema.tables
		WHERE CAST(table_schema AS BINARY) NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', '` + db.Schema + `') `
)

// listTables returns one page of names. It reads no other column, because the server would then
// open every table.
func (s *session) listTables(ctx context.Context, after TableName) ([]TableName, error) {
	const order = "CAST(table_schema AS BINARY), CAST(table_name AS BINARY)"
	return s.queryTableNames(ctx, fmt.Sprintf("AND (%s) > (X'%x', X'%x') ORDER BY %[1]s", order, after.Schema, after.Name))
}

// listPriorityTables returns the tables that a faulty copy or skipped transactions most likely
// affect: those of other engines than InnoDB, and those that changed last.
func (s *session) listPriorityTables(ctx context.Context) (tables []TableName, err error) {
	clauses := []string{"AND engine <> 'InnoDB'"}
	if inMemory, err := s.queryTableNames(ctx, "AND engine = '"+memoryEngine+"'"); err == nil && len(inMemory) == 0 {
		clauses = append(clauses, "AND update_time IS NOT NULL ORDER BY update_time DESC") // this opens every table
	}
	for _, clause := range clauses {
		found, err := s.queryTableNames(ctx, clause)
		if sqlbase.IsConnectionBroken(err) {
			return nil, err
		}
		tables = append(tables, found...) // after a timeout, the run uses the order of the names
	}
	return tables, nil
}

func (s *session) queryTableNames(ctx context.Context, clause string) (tables []TableName, err error) {
	rows, err := s.Query(ctx, fmt.Sprintf("%s%s LIMIT %d", selectUserTablesSQL, clause, tablesPerPage))
	for _, row := range rows {
		tables = append(tables, TableName{row["s"], row["n"]})
	}
	return tables, err
}

func (n TableName) quoted() string {
	return sqlbase.QuoteIdentifier(n.Schema) + "." + sqlbase.QuoteIdentifier(n.Name)
}

func isNoSuchTable(err error) bool {
	return err != nil && sqlbase.ProbeOutcomeOf(err) == db.VerdictNoSchema
}

// describe returns the zero definition if the table does not exist. It uses SHOW statements, which
// fail for a locked or damaged table, whereas information_schema would omit the table.
func (s *session) describe(ctx context.Context, t TableName) (definition, error) {
	const fromTable = " FROM information_schema.tables WHERE table_schema = ? AND table_name = ?"
	status, err := s.Query(ctx, "SELECT engine AS engine"+fromTable, t.Schema, t.Name)
	if err != nil {
		return definition{}, err
	}
	if len(status) == 1 && status[0]["engine"] == memoryEngine {
		return definition{Kind: kindTable, Engine: memoryEngine}, nil
	}
	status, err = s.Query(ctx, "SELECT table_type AS kind, engine AS engine, table_rows AS estimate, create_time AS created"+fromTable, t.Schema, t.Name)
	if err != nil {
		return definition{}, err
	}
	if len(status) == 1 && (status[0]["kind"] == "VIEW" || status[0]["kind"] == "SEQUENCE") {
		return definition{Kind: strings.ToLower(status[0]["kind"])}, nil
	}
	var shown [3][]map[string]string
	for i, statement := range []string{"SHOW FULL COLUMNS FROM ", "SHOW INDEX FROM ", "SHOW CREATE TABLE "} {
		if shown[i], err = s.Query(ctx, statement+t.quoted()); isNoSuchTable(err) {
			return definition{}, nil
		} else if err != nil {
			return definition{}, err
		}
	}
	if len(status) != 1 || status[0]["engine"] == "" || len(shown[0]) == 0 || len(shown[2]) != 1 {
		return definition{}, errSchemaChanged
	}
	return definition{Kind: kindTable, Engine: status[0]["engine"], Created: status[0]["created"],
		EstimatedRows: int64(sqlbase.ParseNumber(status[0]["estimate"])), Columns: parseColumns(shown[0]), Indexes: parseIndexes(shown[1]),
		ForeignKeys: parseForeignKeys(t.Schema, shown[2][0]["Create Table"])}, nil
}

// versionSpecificType matches the parts of a type that only some versions print.
var versionSpecificType = regexp.MustCompile(`^(\w*int|year)\(\d+\)| /\*[^']*\*/$`)

func parseColumns(rows []map[string]string) (columns []column) {
	for i, row := range rows {
		columns = append(columns, column{Name: row["Field"], Position: i, Nullable: row["Null"] == "YES", Default: row["Default"],
			Type:          strings.Replace(versionSpecificType.ReplaceAllString(row["Type"], "$1"), "geometrycollection", "geomcollection", 1),
			Collation:     strings.Replace(row["Collation"], "utf8_", "utf8mb3_", 1),
			Virtual:       strings.Contains(row["Extra"], "VIRTUAL"),
			AutoIncrement: strings.Contains(row["Extra"], "auto_increment")})
	}
	return columns
}

func parseIndexes(rows []map[string]string) (indexes []index) {
	for _, row := range rows {
		i := slices.IndexFunc(indexes, func(x index) bool { return x.Name == row["Key_name"] })
		if i < 0 {
			i = len(indexes)
			indexes = append(indexes, index{Name: row["Key_name"], Unique: row["Non_unique"] == "0",
				Ordered: strings.HasSuffix(row["Index_type"], "TREE") && row["Visible"] != "NO" && row["Ignored"] != "YES"})
		}
		part := indexPart{Column: row["Column_name"], Descending: row["Collation"] == "D"}
		if row["Index_type"] != "SPATIAL" {
			part.Prefix = row["Sub_part"]
		}
		indexes[i].Parts = append(indexes[i].Parts, part)
	}
	return indexes
}

const identifierPattern = "`((?:[^`]|``)+)`"

var foreignKeyClause = regexp.MustCompile(`(?m)^  CONSTRAINT .* FOREIGN KEY (\(.*\)) REFERENCES (?:` + identifierPattern + `\.)?` + identifierPattern + ` ?(\(.*\))([A-Z ]*),?$`)

// parseForeignKeys reads SHOW CREATE TABLE, because MariaDB's information_schema hides the actions
// from an account that has only the SELECT privilege.
func parseForeignKeys(schema, createTable string) (keys []foreignKey) {
	for _, m := range foreignKeyClause.FindAllStringSubmatch(createTable, -1) {
		parent := TableName{strings.ReplaceAll(m[2], "``", "`"), strings.ReplaceAll(m[3], "``", "`")}
		if parent.Schema == "" {
			parent.Schema = schema
		}
		action := func(event string) string {
			for _, a := range []string{"CASCADE", "SET NULL"} {
				if clause := " ON " + event + " " + a; strings.Contains(m[5], clause) {
					return clause
				}
			}
			return ""
		}
		keys = append(keys, foreignKey{Columns: m[1], Parent: parent, ParentColumns: m[4], OnDelete: action("DELETE"), OnUpdate: action("UPDATE")})
	}
	return keys
}
