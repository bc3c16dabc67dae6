package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// largeTableRows is the size from which a table without a key is reported. Changing all rows of
	// such a table costs a replica a time that grows with the square of its size.
	largeTableRows = 1000
	// keylessTablesShown is how many of them are named.
	keylessTablesShown = 10
)

// TableSize is a table with the server's estimate of its rows.
type TableSize struct {
	Schema, Name string
	Rows         uint64
}

// keylessTables warns about large tables in which a replica cannot look rows up.
func (c *check) keylessTables(about string, seen ServerSeen) {
	if seen.KeysUnchecked != "" {
		c.add(Warning, about, "its tables were not checked for primary keys: "+seen.KeysUnchecked, "",
			"correct that and run `baton config check` again")
	}
	large := slices.DeleteFunc(slices.Clone(seen.Keyless), func(t TableSize) bool { return t.Rows < largeTableRows })
	if len(large) == 0 {
		return
	}
	slices.SortFunc(large, func(a, b TableSize) int {
		return cmp.Or(cmp.Compare(b.Rows, a.Rows), cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name))
	})
	var names []string
	for _, t := range large[:min(len(large), keylessTablesShown)] {
		name := t.Schema + "." + t.Name
		if !strconv.CanBackquote(name) {
			name = strconv.Quote(name)
		}
		names = append(names, fmt.Sprintf("%s (about %d rows)", name, t.Rows))
	}
	list := strings.Join(names, ", ")
	if more := len(large) - len(names); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	c.add(Warning, about, "it has large tables without a primary key: "+list+
		"; a replica scans such a table to apply an UPDATE or DELETE, and a failover waits for that", "",
		"on the primary, add a primary key, or a unique key on NOT NULL columns, to each of them")
}
