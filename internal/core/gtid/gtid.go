// Package gtid implements sets of global transaction identifiers (GTIDs) for MySQL and MariaDB.
//
// It never compares servers by counting transactions, and never queries a server. A Set is
// immutable: no method modifies it, so copies never affect each other.
//
// # MySQL
//
// A set names every transaction, as in source:1-5:7. The source is a UUID and, since MySQL 8.3, an
// optional tag (MySQL 8.4 manual, 19.1.3.1 "GTID Format and Storage"). Contains, Subtract and Count
// are exact.
//
// # MariaDB
//
// A GTID is domain-server-sequence. For each domain and server, gtid_binlog_state lists the last
// sequence number in the binary log. In a Set, 0-1-100 therefore means all transactions of server 1
// in domain 0 up to number 100. Some numbers in between may not exist, so counts are upper bounds.
// The result of a subtraction is written as 0-1-101..105.
//
// gtid_slave_pos and Gtid_IO_Pos are different: they give the last transaction of each domain.
// Within a domain, sequence numbers increase regardless of the server that writes
// (gtid_strict_mode). So a server at position 0-1-100 has every transaction of domain 0 up to 100,
// from any server, without knowing their origin. A Set writes this as 0-*-100, which "covers"
// domain 0 up to 100. For a server restored from a backup, this is the only record of the backup's
// transactions.
//
// Covering is asymmetric. A covering set contains a transaction such as 0-2-60, but it names no
// transaction that another server could lack:
//
//	0-*-100 contains 0-2-60        it came with the backup
//	0-2-60 contains 0-*-100        no named transaction is missing
//	0-*-100 minus 0-2-60 is empty  for the same reason
//
// So a server that knows its history only as a position appears neither to lack transactions that
// it has, nor to have transactions that others lack. The cost is that Contains is not transitive
// for covering sets, and that an errant transaction within the covered range is not detected. Keep
// that range small; see ParseExecuted.
package gtid

import "slices"

// Set is a set of transactions. The zero value is the empty set. A Set may be copied freely. Use
// Equal to compare sets.
type Set struct {
	// The entries are sorted by source, with no duplicate source and no empty ranges. They are
	// never modified after creation, because derived sets share these slices.
	entries []sourceEntry
}

// sourceEntry holds the transactions of a GTID set that come from one source.
type sourceEntry struct {
	from   source
	ranges seqRanges
}

// IsZero reports whether the GTID set is empty. The JSON option omitzero uses it.
func (s Set) IsZero() bool { return len(s.entries) == 0 }

// Equal reports whether both sets list exactly the same ranges, including MariaDB wildcard ranges
// such as 0-*-100.
func (s Set) Equal(o Set) bool {
	return slices.EqualFunc(s.entries, o.entries, func(a, b sourceEntry) bool {
		return a.from == b.from && slices.Equal(a.ranges, b.ranges)
	})
}

// Contains reports whether s has every transaction that o lists explicitly. It ignores the wildcard
// ranges of o, such as 0-*-100, which come from a MariaDB position.
func (s Set) Contains(o Set) bool {
	for _, e := range o.entries {
		if e.from.matchesAnyServer() {
			continue
		}
		if len(s.missingRanges(e)) > 0 {
			return false
		}
	}
	return true
}

// Union returns the transactions that are in either set. It keeps MariaDB wildcard ranges such as
// 0-*-100.
func (s Set) Union(o Set) Set {
	switch {
	case s.IsZero():
		return o
	case o.IsZero():
		return s
	}

	a, b := s.entries, o.entries
	merged := make([]sourceEntry, 0, max(len(a), len(b)))
	for len(a) > 0 && len(b) > 0 {
		switch c := a[0].from.compare(b[0].from); {
		case c < 0:
			merged, a = append(merged, a[0]), a[1:]
		case c > 0:
			merged, b = append(merged, b[0]), b[1:]
		default:
			merged = append(merged, sourceEntry{a[0].from, a[0].ranges.union(b[0].ranges)})
			a, b = a[1:], b[1:]
		}
	}
	return Set{append(append(merged, a...), b...)}
}

// Subtract returns the transactions that s lists explicitly and o lacks. The result has no wildcard
// ranges such as 0-*-100, so it is empty if and only if o contains s.
func (s Set) Subtract(o Set) Set {
	var left []sourceEntry
	for _, e := range s.entries {
		if e.from.matchesAnyServer() {
			continue
		}
		if have := o.missingRanges(e); len(have) > 0 {
			left = append(left, sourceEntry{e.from, have})
		}
	}
	return Set{left}
}

// Count returns the number of transactions that the set lists explicitly, capped at the maximum
// uint64. The count is exact for MySQL. For MariaDB it is an upper bound, because 0-1-100 may mean
// fewer than 100 transactions; a wildcard range such as 0-*-100 counts as zero. Use the count for
// display and for ordering by size, never to compare the data of two servers.
func (s Set) Count() uint64 {
	var n uint64
	for _, e := range s.entries {
		if e.from.matchesAnyServer() {
			continue
		}
		for _, r := range e.ranges {
			// r.size() cannot overflow, because sequence numbers start at 1.
			if n+r.size() < n {
				return ^uint64(0)
			}
			n += r.size()
		}
	}
	return n
}

// missingRanges returns the sequence numbers of e that s lacks. A number in a wildcard range of s,
// such as 0-*-100, is not missing.
func (s Set) missingRanges(e sourceEntry) seqRanges {
	left := e.ranges.subtract(s.rangesOf(e.from))
	if e.from.flavorKind == kindMariaDB && len(left) > 0 {
		left = left.subtract(s.rangesOf(anyServerSource(e.from.domain)))
	}
	return left
}

// rangesOf returns the ranges that s has for one source.
func (s Set) rangesOf(from source) seqRanges {
	i, found := slices.BinarySearchFunc(s.entries, from, func(e sourceEntry, f source) int { return e.from.compare(f) })
	if !found {
		return nil
	}
	return s.entries[i].ranges
}

// FilterByServerID returns the transactions in s that originated on one MariaDB server, in all domains. The
// result is empty for a MySQL set, whose sources are UUIDs.
func (s Set) FilterByServerID(id uint32) Set {
	var of Set
	for _, e := range s.entries {
		if e.from.flavorKind == kindMariaDB && !e.from.matchesAnyServer() && e.from.server == id {
			of.entries = append(of.entries, e)
		}
	}
	return of
}
