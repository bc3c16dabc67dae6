package catalogue

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/fleet"
)

// DefaultTable is the name of the table unless the user gives another.
const DefaultTable = "baton_catalogue"

// clustersPerTransaction limits how long a transaction holds its locks.
const clustersPerTransaction = 50

// Table is the name of the catalogue's table, which fleet.IsTableName has accepted. The statements
// work on MariaDB and MySQL, and mean the same in every sql_mode and character set of the session.
type Table string

func (t Table) quoted() string { return "`" + strings.Replace(string(t), ".", "`.`", 1) + "`" }

// CreateStatement returns the statement that creates the table if it does not exist.
func (t Table) CreateStatement() string {
	var b strings.Builder
	fmt.Fprintf(&b, "CREATE TABLE IF NOT EXISTS %s (\n", t.quoted())
	for _, c := range columns {
		fmt.Fprintf(&b, "  `%s` %s,\n", c.name, c.sqlType)
	}
	b.WriteString("  `unreachable_since` DATETIME(3),\n  PRIMARY KEY (`cluster`, `item`, `name`)\n) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_bin;\n")
	return b.String()
}

// UpdateScripts returns the scripts that write the observations, each a complete transaction. The
// observations must be sorted by name, so that concurrent writers lock the rows in the same order.
func (t Table) UpdateScripts(all []fleet.Observation) (scripts []string) {
	all = slices.DeleteFunc(slices.Clone(all), func(o fleet.Observation) bool {
		return o.Cluster.Name == fleet.EtcdSourceName || o.IsFirstQueryPending()
	})
	for batch := range slices.Chunk(all, clustersPerTransaction) {
		var b strings.Builder
		b.WriteString("START TRANSACTION;\n")
		for _, o := range batch {
			t.writeCluster(&b, o)
		}
		scripts = append(scripts, b.String()+"COMMIT;\n")
	}
	return scripts
}

// writeCluster writes the SQL statements that update one cluster's rows. They first lock the row
// for the cluster itself, which serializes concurrent writers. That row alone decides whether the
// observation is newer than the stored one. Comparing row by row would not be enough: a delayed
// writer would reinsert a node that a newer epoch has removed.
func (t Table) writeCluster(b *strings.Builder, o fleet.Observation) {
	rows, table := rowsOf(o), t.quoted()
	name, observedAt := sqlLiteral(o.Cluster.Name, nameType), sqlLiteral(rows[0].ObservedAt, "")
	fmt.Fprintf(b, "INSERT INTO %s (`cluster`, `item`, `name`, `role`, `health`) VALUES (%s, '%s', %[2]s, '%[4]s', '%[5]s') ON DUPLICATE KEY UPDATE `name` = `name`;\n",
		table, name, ItemCluster, fleet.StateUnknown, fleet.HealthUnknown)
	// A time in the future comes from a writer with a wrong clock, and must not block the others.
	isLater := fmt.Sprintf("(`observed_at` IS NULL OR `observed_at` <= %s OR `observed_at` > UTC_TIMESTAMP() + INTERVAL 1 MINUTE)", observedAt)
	if !o.IsCurrent() {
		fmt.Fprintf(b, "UPDATE %s SET `unreachable_since` = %s WHERE `cluster` = %s AND `unreachable_since` IS NULL AND %s;\n", table, observedAt, name, isLater)
		return
	}

	fmt.Fprintf(b, "SELECT `epoch` IS NULL OR `epoch` < %[1]d OR `epoch` = %[1]d AND %s INTO @baton_is_newer FROM %s WHERE `cluster` = %s AND `item` = '%s' AND `name` = %[4]s FOR UPDATE;\n",
		*rows[0].Epoch, isLater, table, name, ItemCluster)
	var names, assignments, selects []string
	for _, c := range columns {
		names = append(names, "`"+c.name+"`")
		if !strings.HasSuffix(c.sqlType, "NOT NULL") {
			assignments = append(assignments, fmt.Sprintf("`%s` = observed.`%[1]s`", c.name))
		}
	}
	for i, row := range rows {
		values := make([]string, len(columns))
		for j, c := range columns {
			if values[j] = sqlLiteral(c.value(row), c.sqlType); i == 0 {
				values[j] += " AS " + names[j]
			}
		}
		selects = append(selects, "  SELECT "+strings.Join(values, ", "))
	}
	fmt.Fprintf(b, "INSERT INTO %s (%s) SELECT * FROM (\n%s\n) AS observed WHERE @baton_is_newer ON DUPLICATE KEY UPDATE %s, `unreachable_since` = NULL;\n",
		table, strings.Join(names, ", "), strings.Join(selects, " UNION ALL\n"), strings.Join(assignments, ", "))
	fmt.Fprintf(b, "DELETE FROM %s WHERE @baton_is_newer AND `cluster` = %s AND `observed_at` <> %s;\n", table, name, observedAt)
}

// plainTextPattern matches the text that needs no escaping in any sql_mode or character set.
var plainTextPattern = regexp.MustCompile(`^[A-Za-z0-9 .,:/_+=@()-]+$`)

// The number of characters that fit into the column types.
const (
	maxNameLength = 191
	maxTextLength = 16000
)

// sqlLiteral returns a value as an SQL literal. Text with special characters is written in
// hexadecimal, because the meaning of a backslash depends on sql_mode. Empty text is always written
// as NULL, to give the same result as the sql_mode EMPTY_STRING_IS_NULL.
func sqlLiteral(value any, sqlType string) string {
	switch v := value.(type) {
	case time.Time:
		return v.UTC().Format("'2006-01-02 15:04:05.000'")
	case *int64:
		if v != nil {
			return fmt.Sprint(*v)
		}
	case string:
		limit := maxNameLength
		if sqlType == textType {
			limit = maxTextLength
		}
		runes := []rune(v) // The conversion replaces invalid UTF-8.
		if v = string(runes[:min(len(runes), limit)]); plainTextPattern.MatchString(v) {
			return "'" + v + "'"
		} else if v != "" {
			return fmt.Sprintf("X'%x'", v)
		}
	}
	return "NULL"
}
