package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// largeTableRows is the row count from which a table without a key is reported. The time that a
	// replica needs to change all rows of such a table grows with the square of the row count.
	largeTableRows = 1000
	// maxKeylessTablesListed is the maximum number of tables that the warning lists.
	maxKeylessTablesListed = 10
)

// TableSize is a table with the server's estimate of its rows.
type TableSize struct {
	Schema, Name string
	Rows         uint64
}

// checkKeylessTables warns about large tables that have no key with which a replica can look up
// rows.
func (c *checker) checkKeylessTables(about string, seen ServerInfo) {
	if seen.KeylessTablesError != "" {
		c.addFinding(Warning, about, "its tables were not checked for primary keys: "+seen.KeylessTablesError, "",
			"fix the cause and run `baton config check` again")
	}
	large := slices.DeleteFunc(slices.Clone(seen.KeylessTables), func(t TableSize) bool { return t.Rows < largeTableRows })
	if len(large) == 0 {
		return
	}
	slices.SortFunc(large, func(a, b TableSize) int {
		return cmp.Or(cmp.Compare(b.Rows, a.Rows), cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name))
	})
	var names []string
	for _, t := range large[:min(len(large), maxKeylessTablesListed)] {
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
	c.addFinding(Warning, about, "it has large tables without a primary key: "+list+
		"; a replica scans such a table to apply an UPDATE or DELETE, and a failover waits for that", "",
		"on the primary, add a primary key, or a unique key on NOT NULL columns, to each of them")
}
