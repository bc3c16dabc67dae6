package txreport

// This file keeps a replay from cascading through a foreign key that only the primary has. The keys
// that the report knows need the operator's review instead (describeUnloggedCascade).

import (
	"fmt"
	"slices"
	"strings"
)

// cascadeSource is a change that a foreign key could pass on to child rows.
type cascadeSource struct {
	table  *namedTable
	column string // the updated column; empty for a deletion
}

func (t *replayedTransaction) addCascadeSources(tbl *namedTable, r rowChange) {
	add := func(column string) {
		if s := (cascadeSource{tbl, column}); !slices.Contains(t.cascadeSources, s) {
			t.cascadeSources = append(t.cascadeSources, s)
		}
	}
	if r.op == Delete {
		add("")
	}
	if r.op != Update {
		return
	}
	for i, c := range tbl.Columns {
		isColumn := func(v ColumnValue) bool { return v.Column == i+1 }
		before, after := slices.IndexFunc(r.before, isColumn), slices.IndexFunc(r.after, isColumn)
		if c.Generated || after >= 0 && (before < 0 || r.before[before].Value != r.after[after].Value) {
			add(c.Name)
		}
	}
}

// cascadesThrough reports whether f passes the change on.
func (s cascadeSource) cascadesThrough(f CascadingForeignKey) bool {
	if s.column == "" {
		return f.OnDelete != ""
	}
	return f.OnUpdate != "" && slices.ContainsFunc(f.Columns, func(name string) bool { return strings.EqualFold(name, s.column) })
}

// check returns the check that the change cascades to no table on the primary but the known ones.
func (s cascadeSource) check() replayCheck {
	known := []string{"''"}
	for _, f := range s.table.CascadingKeys {
		if s.cascadesThrough(f) {
			known = append(known, quoteString(f.Table))
		}
	}
	database, table, column := quoteString(s.table.database), quoteString(s.table.name), quoteString(s.column)
	isNewKey := fmt.Sprintf("r.unique_constraint_schema = %s AND r.referenced_table_name = %s AND CONCAT(r.constraint_schema, '.', r.table_name) NOT IN (%s)",
		database, table, strings.Join(known, ", "))
	const countKeys, cascades = "SELECT COUNT(*) FROM information_schema.referential_constraints r", "IN ('CASCADE', 'SET NULL')"
	failure := "a new cascading foreign key references " + s.table.displayName()
	if s.column == "" {
		return replayCheck{fmt.Sprintf("(%s WHERE %s AND r.delete_rule %s) = 0", countKeys, isNewKey, cascades), failure}
	}
	// MariaDB opens every table to list the foreign keys. A column without an index cannot be referenced.
	isIndexed := fmt.Sprintf("SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = %s AND table_name = %s AND column_name = %s", database, table, column)
	return replayCheck{fmt.Sprintf("IF((%s), (%s JOIN information_schema.key_column_usage k USING (constraint_schema, constraint_name, table_name) "+
		"WHERE %s AND r.update_rule %s AND k.referenced_column_name = %s), 0) = 0", isIndexed, countKeys, isNewKey, cascades, column), failure}
}
