package txreport

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Table is the current definition of a table on the server.
type Table struct {
	Columns []Column // the table's columns in definition order
	Engine  string
	// SystemVersioned is true if the table keeps the history of its rows.
	SystemVersioned bool
	// CascadingKeys lists the foreign keys through which a change to this table changes other rows.
	CascadingKeys []CascadingForeignKey
}

// Column is one column of a table.
type Column struct {
	Name         string
	Type         string // information_schema's DATA_TYPE: int, varchar, uuid …
	Charset      string // character set of a text column; otherwise empty
	Members      string // the whole type of an ENUM or SET, such as enum('a','b'); otherwise empty
	Unsigned     bool
	Generated    bool
	InPrimaryKey bool // the column is part of the primary key
}

// CascadingForeignKey is a foreign key through which the server changes child rows, in another
// table or in the same one. InnoDB makes these changes without writing them to
// the binary log.
type CascadingForeignKey struct {
	Table    string   // the child table, as database.name
	Columns  []string // the referenced columns of the parent table
	OnDelete string   // the ON DELETE action, such as CASCADE; empty for none
	OnUpdate string   // the ON UPDATE action, such as CASCADE; empty for none
}

// namedTable is a table's current definition together with its name.
type namedTable struct {
	database, name string
	Table
}

func (t *namedTable) displayName() string { return t.database + "." + t.name }

// columnAt returns the definition of column n, counted from 1, or nil if it is unknown.
func (t *namedTable) columnAt(n int) *Column {
	if n > len(t.Columns) {
		return nil
	}
	return &t.Columns[n-1]
}

// columnName returns the name of column n, or @n if the name is unknown.
func (t *namedTable) columnName(n int) string {
	if c := t.columnAt(n); c != nil {
		return c.Name
	}
	return "@" + strconv.Itoa(n)
}

// hasColumnNames reports whether the names of all columns in a row are known.
func (t *namedTable) hasColumnNames(r rowChange) bool {
	return maxColumnNumber(r) > 0 && maxColumnNumber(r) <= len(t.Columns)
}

// isFullImage reports whether a row image contains every column that is not generated. MariaDB
// omits generated columns since 11.4.11 and 11.8.7; older versions log them.
func (t *namedTable) isFullImage(image []ColumnValue) bool {
	for i, column := range t.Columns {
		if len(image) > 0 && image[0].Column == i+1 {
			image = image[1:]
		} else if !column.Generated {
			return false
		}
	}
	return true
}

// hasFullImages reports whether all images of a row change are full.
func (t *namedTable) hasFullImages(r rowChange) bool {
	return (r.op == Insert || t.isFullImage(r.before)) && (r.op == Delete || t.isFullImage(r.after))
}

// whyCannotUndo explains why a row change cannot be undone: reversing it would not restore the
// earlier state, or the result could not be verified. It returns "" if the change can be undone,
// and also if the table no longer exists.
func (t *namedTable) whyCannotUndo(r rowChange) string {
	switch {
	case len(t.Columns) == 0:
		return ""
	case t.Engine != "InnoDB":
		return fmt.Sprintf("that table does not use InnoDB (%s), so a rewind could stop halfway", t.Engine)
	case t.SystemVersioned:
		return "that table keeps the history of its rows (SYSTEM VERSIONING), and a rewind would add to that history"
	case !slices.ContainsFunc(t.Columns, func(c Column) bool { return c.InPrimaryKey }):
		return "that table has no primary key, so the changed row cannot be identified"
	}
	return t.describeUnloggedCascade(r)
}

// describeUnloggedCascade names a foreign key action that a row change can cause, or returns "".
func (t *namedTable) describeUnloggedCascade(r rowChange) string {
	for _, f := range t.CascadingKeys {
		switch {
		case r.op == Delete && f.OnDelete != "":
			return fmt.Sprintf("the cascading change to %s (ON DELETE %s) is not in the binary log", f.Table, f.OnDelete)
		case r.op == Update && f.OnUpdate != "" && t.mayChangeColumns(r, f.Columns):
			return fmt.Sprintf("the cascading change to %s (ON UPDATE %s) is not in the binary log", f.Table, f.OnUpdate)
		}
	}
	return ""
}

// mayChangeColumns reports whether an update changed, or may have changed, one of the given
// columns. The result can be uncertain because some versions do not log generated columns.
func (t *namedTable) mayChangeColumns(r rowChange, columns []string) bool {
	value := func(image []ColumnValue, name string) (DecodedValue, bool) {
		i := slices.IndexFunc(image, func(c ColumnValue) bool { return strings.EqualFold(t.columnName(c.Column), name) })
		if i < 0 {
			return DecodedValue{}, false
		}
		return image[i].Value, true
	}
	return slices.ContainsFunc(columns, func(name string) bool {
		before, had := value(r.before, name)
		after, has := value(r.after, name)
		return !had || !has || before != after
	})
}
