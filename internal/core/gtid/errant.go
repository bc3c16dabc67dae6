package gtid

import "slices"

// FindErrant returns the transactions that a replica with the set s has and its primary lacks. Unlike
// Subtract, it also finds them inside a MariaDB primary's wildcard range, such as 0-*-100. That range
// covers everything from before the primary's last rewind, reclone or purge of binary logs.
//
// These operations keep gtid_binlog_state, the last transaction of each server. If the primary's
// state lists a transaction that the replica also has, the state has been maintained since that
// transaction. It must then include the replica's newest transaction too, unless that one is errant.
func (s Set) FindErrant(primary Set) Set {
	entries := slices.Clone(primary.entries)
	for i, e := range entries {
		if !e.from.matchesAnyServer() {
			continue
		}
		if shared, hasDiverged := s.findDivergence(primary, e.from.domain); hasDiverged {
			entries[i].ranges = e.ranges.subtract(seqRanges{{shared + 1, primary.highestSequence(e.from.domain) + 1}})
		}
	}
	return s.Subtract(Set{entries})
}

// findDivergence reports whether the primary's state proves that the newest transaction of s in a
// domain is errant. shared is then the highest sequence number that is known to be common history.
func (s Set) findDivergence(primary Set, domain uint32) (shared uint64, hasDiverged bool) {
	named := s.WithoutWildcardRanges()
	newest := named.highestSequence(domain)
	for _, e := range named.entries {
		listed := primary.rangesOf(e.from)
		if e.from.flavorKind != kindMariaDB || e.from.domain != domain || len(listed) == 0 {
			continue
		}
		own, theirs := e.ranges[len(e.ranges)-1].last, listed[len(listed)-1].last
		switch {
		case own == newest && theirs >= own:
			return 0, false
		case theirs <= own:
			shared = max(shared, theirs)
		}
	}
	return shared, shared > 0
}
