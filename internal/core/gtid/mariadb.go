package gtid

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// ParseExecuted returns the transactions that a MariaDB server has applied, from its
// gtid_binlog_state and gtid_slave_pos.
//
// slavePos adds a wildcard range, such as 0-*-100, in which errant transactions cannot be detected.
// The optional oldestLogged keeps that range small. It holds the first GTID of each domain in the
// server's oldest binary log. The wildcard range then ends before that GTID, because the binary log
// state lists all later transactions. Without oldestLogged, the wildcard range extends up to
// slavePos.
func ParseExecuted(binlogState, slavePos, oldestLogged string) (Set, error) {
	state, err := Parse(binlogState)
	if err != nil {
		return Set{}, fmt.Errorf("parse gtid_binlog_state: %w", err)
	}
	oldest, err := parsePosition(oldestLogged)
	if err != nil {
		return Set{}, fmt.Errorf("parse the GTID position of the oldest binary log: %w", err)
	}
	reached, err := parsePosition(slavePos)
	if err != nil {
		return Set{}, fmt.Errorf("parse gtid_slave_pos: %w", err)
	}
	b := setBuilder{text: slavePos}
	for domain, g := range reached {
		b.add(g.from, seqRange{1, g.seq})
		covered := g.seq
		if first, logged := oldest[domain]; logged {
			covered = min(covered, first.seq-1)
		}
		if covered > 0 {
			b.add(anyServerSource(domain), seqRange{1, covered})
		}
	}
	return state.Union(b.build()), nil
}

// ExtendToReceivedPosition returns s plus all transactions that a replica has received up to
// position. For MySQL, position is Retrieved_Gtid_Set. For MariaDB, position is Gtid_IO_Pos, and s
// is the executed set from when the replica's I/O thread started. In each MariaDB domain, the added
// wildcard range starts above the highest sequence number of s. So an errant transaction with a
// lower number is still detected.
func (s Set) ExtendToReceivedPosition(position string) (Set, error) {
	received, err := s.parseReceiverPosition(position)
	if err != nil {
		return Set{}, err
	}
	return s.Union(received), nil
}

// WithoutWildcardRanges returns only the transactions that s lists explicitly, without wildcard
// ranges such as 0-*-100.
func (s Set) WithoutWildcardRanges() Set {
	var named []sourceEntry
	for _, e := range s.entries {
		if !e.from.matchesAnyServer() {
			named = append(named, e)
		}
	}
	return Set{named}
}

// HasSameLastGTIDs reports whether both sets have the same last sequence number for each server and
// domain. A MariaDB binary log state contains only these last numbers. For example, it may list
// 0-2-34 although none of 0-2-1..33 exists, because other servers used those numbers.
func (s Set) HasSameLastGTIDs(o Set) bool {
	return slices.EqualFunc(s.entries, o.entries, func(a, b sourceEntry) bool {
		return a.from == b.from && a.ranges[len(a.ranges)-1].last == b.ranges[len(b.ranges)-1].last
	})
}

// HasWildcardRangeBeyond reports whether a wildcard range of s, such as 0-*-100, extends above the
// highest sequence number that other has in the same domain. The transactions above that number
// exist, but the server that wrote them is not known yet.
func (s Set) HasWildcardRangeBeyond(other Set) bool {
	for _, e := range s.entries {
		if e.from.matchesAnyServer() && e.ranges[len(e.ranges)-1].last > other.highestSequence(e.from.domain) {
			return true
		}
	}
	return false
}

// HasSkippedAnyOf reports whether a MariaDB replica at position s can never fetch some of the
// missing transactions. That is the case if the position has already passed the last missing
// transaction of some server ID. A source sends only transactions that come after the replica's
// position.
func (s Set) HasSkippedAnyOf(missing Set) bool {
	return slices.ContainsFunc(missing.entries, func(e sourceEntry) bool {
		return e.from.flavorKind == kindMariaDB && !e.from.matchesAnyServer() && e.ranges[len(e.ranges)-1].last <= s.highestSequence(e.from.domain)
	})
}

// WithWildcardRangesUpTo returns s plus one wildcard range, such as 0-*-100, for each MariaDB domain
// in history. Each range ends at the highest sequence number that history has in that domain. The
// caller must know that history contains no errant transactions.
func (s Set) WithWildcardRangesUpTo(history Set) Set {
	b := setBuilder{}
	for _, e := range history.entries {
		if e.from.flavorKind == kindMariaDB {
			b.add(anyServerSource(e.from.domain), seqRange{1, history.highestSequence(e.from.domain)})
		}
	}
	return s.Union(b.build())
}

// parseReceiverPosition parses the position up to which a replica has received transactions. For
// MariaDB, it adds a wildcard range for the sequence numbers above those in s. As in a binary log
// state, a GTID in the position includes all earlier transactions of the same server.
func (s Set) parseReceiverPosition(position string) (Set, error) {
	if !isMariaDBFormat(position) {
		return Parse(position)
	}
	reached, err := parsePosition(position)
	if err != nil {
		return Set{}, err
	}
	b := setBuilder{text: position}
	for domain, g := range reached {
		b.add(g.from, seqRange{1, g.seq})
		if after := s.highestSequence(domain); after < g.seq {
			b.add(anyServerSource(domain), seqRange{after + 1, g.seq})
		}
	}
	return b.build(), nil
}

// highestSequence returns the highest sequence number that s has in a MariaDB domain.
func (s Set) highestSequence(domain uint32) uint64 {
	var n uint64
	for _, e := range s.entries {
		if e.from.flavorKind == kindMariaDB && e.from.domain == domain {
			n = max(n, e.ranges[len(e.ranges)-1].last)
		}
	}
	return n
}

// ParseTransaction parses the GTID of one transaction, as found in a binary log event, and returns
// a set with only that transaction. Here 0-1-100 means only transaction 100. In a binary log state,
// it would include all earlier transactions of that server.
func ParseTransaction(text string) (Set, error) {
	at, id := trimWithOffset(0, text)
	b := setBuilder{text: text}
	if !isMariaDBFormat(id) {
		s, err := Parse(text)
		if err == nil && s.Count() != 1 {
			err = b.syntaxError(at, id, "one transaction such as 3e11fa47-71ca-11e1-9e33-c80aa9429562:5 or 0-1-100")
		}
		if err != nil {
			return Set{}, err
		}
		return s, nil
	}

	g, err := b.parseGTID(at, id)
	if err != nil {
		return Set{}, err
	}
	if g.seq == 0 {
		return Set{}, b.syntaxError(at, id, "a sequence number of at least 1")
	}
	b.add(g.from, seqRange{g.seq, g.seq})
	return b.build(), nil
}

// mariadbGTID is a single MariaDB GTID.
type mariadbGTID struct {
	from source
	seq  uint64
}

// parsePosition parses a MariaDB position, which has one GTID for each domain. It omits a domain
// with sequence number 0, which means that the domain has no transaction yet.
func parsePosition(text string) (map[uint32]mariadbGTID, error) {
	b := setBuilder{text: text}
	reached, seen := map[uint32]mariadbGTID{}, map[uint32]bool{}
	for at, element := range splitElements(text) {
		g, err := b.parseGTID(at, element)
		if err != nil {
			return nil, err
		}
		domain := g.from.domain
		if seen[domain] {
			return nil, b.syntaxError(at, element, fmt.Sprintf(
				"one GTID for domain %d: a position names the last of each domain", domain))
		}
		seen[domain] = true
		if g.seq > 0 {
			reached[domain] = g
		}
	}
	return reached, nil
}

// isMariaDBFormat reports whether text has the MariaDB format, such as 0-1-100, and not the MySQL
// format.
func isMariaDBFormat(text string) bool {
	return !strings.Contains(text, ":") && strings.Contains(text, "-")
}

// parseMariaDBElement parses one element of a MariaDB set: 0-1-100 or, in this package's notation,
// 0-1-101..105 or 0-*-100. The caller has checked that the element has two hyphens.
func (b *setBuilder) parseMariaDBElement(offset int, element string) error {
	fields := strings.Split(element, "-")
	everyone := fields[1] == "*"
	if everyone {
		fields[1] = "0"
	}
	lo, hi, isRange := strings.Cut(fields[2], "..")
	if isRange {
		fields[2] = hi
	}
	g, want := parseGTIDFields(fields)
	if want != "" {
		return b.syntaxError(offset, element, want)
	}
	if everyone {
		g.from = anyServerSource(g.from.domain)
	}
	first := uint64(1)
	if isRange {
		var ok bool
		if first, ok = parseNumber(lo, g.seq); !ok || first == 0 {
			return b.syntaxError(offset, element, "a range such as 0-1-101..105 that begins at 1 or later and does not end before it begins")
		}
	}

	if g.seq > 0 { // 0-1-0 means that there is no transaction yet
		b.add(g.from, seqRange{first, g.seq})
	}
	return nil
}

// parseGTID parses a GTID in MariaDB's own format, such as 0-1-100.
func (b *setBuilder) parseGTID(offset int, text string) (mariadbGTID, error) {
	g, want := parseGTIDFields(strings.Split(text, "-"))
	if want != "" {
		return mariadbGTID{}, b.syntaxError(offset, text, want)
	}
	return g, nil
}

// parseGTIDFields parses the domain, server ID and sequence number of a MariaDB GTID. On failure,
// expectedInput describes what a valid field looks like.
func parseGTIDFields(fields []string) (g mariadbGTID, expectedInput string) {
	if len(fields) != 3 {
		return g, "a MariaDB GTID such as 0-1-100 (domain, server, sequence number)"
	}
	domain, ok := parseNumber(fields[0], math.MaxUint32)
	if !ok {
		return g, "a domain from 0 to 4294967295 before the first hyphen"
	}
	server, ok := parseNumber(fields[1], math.MaxUint32)
	if !ok {
		return g, "a server id from 0 to 4294967295 between the hyphens"
	}
	seq, ok := parseNumber(fields[2], math.MaxUint64)
	if !ok {
		return g, "a sequence number from 0 to 18446744073709551615 after the second hyphen"
	}
	return mariadbGTID{source{flavorKind: kindMariaDB, domain: uint32(domain), server: uint32(server)}, seq}, ""
}
