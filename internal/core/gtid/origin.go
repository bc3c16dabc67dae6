package gtid

import (
	"slices"
	"strings"
)

// OfUUID returns the transactions in s that originated on one MySQL server, with any tag.
func (s Set) OfUUID(uuid string) Set {
	var of Set
	for _, e := range s.entries {
		if e.from.flavorKind == kindMySQL && strings.EqualFold(string(appendUUID(nil, e.from.uuid)), uuid) {
			of.entries = append(of.entries, e)
		}
	}
	return of
}

// InDomainsOf returns s without the MariaDB domains that do not occur in o.
func (s Set) InDomainsOf(o Set) Set {
	return Set{slices.DeleteFunc(slices.Clone(s.entries), func(e sourceEntry) bool {
		return e.from.flavorKind == kindMariaDB && o.highestSequence(e.from.domain) == 0
	})}
}
