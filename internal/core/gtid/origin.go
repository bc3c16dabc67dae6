package gtid

import (
	"slices"
	"strings"
)

// FilterByServerUUID returns the transactions in s that originated on one MySQL server, with any tag.
func (s Set) FilterByServerUUID(uuid string) Set {
	var of Set
	for _, e := range s.entries {
		if e.from.flavorKind == kindMySQL && strings.EqualFold(string(appendUUID(nil, e.from.uuid)), uuid) {
			of.entries = append(of.entries, e)
		}
	}
	return of
}

// FilterByDomainsOf returns s, keeping only those MariaDB domains that also occur in o. MySQL
// transactions are always kept.
func (s Set) FilterByDomainsOf(o Set) Set {
	return Set{slices.DeleteFunc(slices.Clone(s.entries), func(e sourceEntry) bool {
		return e.from.flavorKind == kindMariaDB && o.highestSequence(e.from.domain) == 0
	})}
}
