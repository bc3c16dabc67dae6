package txreport

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Table is what a table is on the server now.
type Table struct {
	Columns []Column // in their order
	Engine  string
	// Versioned says that the server keeps what its rows were before.
	Versioned bool
	// Carried are the foreign keys by which a change of its rows changes others.
	Carried []Carried
}

// Column is one column of a table.
type Column struct {
	Name      string
	Type      string // information_schema's DATA_TYPE: int, varchar, uuid …
	Charset   string // of a text; empty: it has none
	Unsigned  bool
	Generated bool
	Key       bool // part of the primary key
}

// Carried is a foreign key through which the server itself changes the rows of another
// table, or others of the same one. MariaDB's engine does that, and writes it into no
// binary log.
type Carried struct {
	Table    string   // the one whose rows are changed: database.name
	Columns  []string // those that it refers to
	OnDelete string   // what a deletion does there, such as CASCADE; empty: nothing
	OnUpdate string   // what another value in Columns does
}

// table is one as it is on the server now.
type table struct {
	database, name string
	Table
}

// of returns the description of a column, nil if it is not known.
func (t *table) of(n int) *Column {
	if n > len(t.Columns) {
		return nil
	}
	return &t.Columns[n-1]
}

// name is what a column is called.
func (t *table) column(n int) string {
	if c := t.of(n); c != nil {
		return c.Name
	}
	return "@" + strconv.Itoa(n)
}

// known reports whether all columns of a row have names.
func (t *table) known(r row) bool { return widest(r) > 0 && widest(r) <= len(t.Columns) }

// whole reports that the image of a row has every column whose value was given. MariaDB
// leaves generated ones out from 11.4.11 and 11.8.7 on; older ones write them.
func (t *table) whole(image []Cell) bool {
	for i, column := range t.Columns {
		if len(image) > 0 && image[0].Column == i+1 {
			image = image[1:]
		} else if !column.Generated {
			return false
		}
	}
	return true
}

// beyondUndoing says why the inverse of a row's change would not bring everything back,
// or could not be seen to; empty if it would. Nothing can be said of a table that is not
// there.
func (t *table) beyondUndoing(r row) string {
	switch {
	case len(t.Columns) == 0:
		return ""
	case t.Engine != "InnoDB":
		return fmt.Sprintf("that is no InnoDB table (%s): undoing could stop half-way", t.Engine)
	case t.Versioned:
		return "that keeps the history of its rows (SYSTEM VERSIONING), to which undoing would add"
	case !slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Key }):
		return "that has no primary key: which row it was cannot be told"
	}

	for _, f := range t.Carried {
		switch {
		case r.op == Delete && f.OnDelete != "":
			return fmt.Sprintf("what that did to %s (ON DELETE %s) is in no binary log", f.Table, f.OnDelete)
		case r.op == Update && f.OnUpdate != "" && t.gave(r, f.Columns):
			return fmt.Sprintf("what that did to %s (ON UPDATE %s) is in no binary log", f.Table, f.OnUpdate)
		}
	}
	return ""
}

// gave reports that an update gave one of these columns another value, or may have:
// not every version logs generated ones.
func (t *table) gave(r row, columns []string) bool {
	value := func(image []Cell, name string) (Value, bool) {
		i := slices.IndexFunc(image, func(c Cell) bool { return strings.EqualFold(t.column(c.Column), name) })
		if i < 0 {
			return Value{}, false
		}
		return image[i].Value, true
	}
	return slices.ContainsFunc(columns, func(name string) bool {
		before, had := value(r.before, name)
		after, has := value(r.after, name)
		return !had || !has || before != after
	})
}
