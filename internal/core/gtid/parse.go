package gtid

import (
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxMySQLSequence is the highest transaction number in MySQL, 2^63-2.
const maxMySQLSequence = math.MaxInt64 - 1

// SyntaxError describes an invalid part of a GTID text and its location.
type SyntaxError struct {
	Text   string // the whole GTID text that was parsed
	Offset int    // offset of the invalid part, in bytes from 0
	Part   string // the invalid part of the GTID text
	Want   string // a description of the expected input
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("GTID set %s: %s at byte %d: want %s", quoteTruncated(e.Text), quoteTruncated(e.Part), e.Offset, e.Want)
}

// quoteTruncated quotes s and truncates it if it is long. A GTID set can be a megabyte in size.
func quoteTruncated(s string) string {
	const enough = 80
	if len(s) <= enough {
		return strconv.Quote(s)
	}
	return strconv.Quote(s[:enough]) + "…"
}

// Parse parses a MySQL GTID set (such as gtid_executed or Retrieved_Gtid_Set), a MariaDB binary log
// state (gtid_binlog_state), or the output of String. It detects the flavor from the syntax. Like
// the servers, it accepts white space, line breaks, upper case and empty elements. Any error is a
// *SyntaxError.
//
// Do not use Parse for a MariaDB position, such as gtid_slave_pos, which has a different meaning.
// Use Set.ExtendToReceivedPosition or ParseExecuted instead.
func Parse(text string) (Set, error) {
	b := setBuilder{text: text}
	for at, element := range splitElements(text) {
		if err := b.parseElement(at, element); err != nil {
			return Set{}, err
		}
	}
	return b.build(), nil
}

// MustParse is like Parse but panics on an error. It is for text that is known to be valid, such as
// in tests.
func MustParse(text string) Set {
	s, err := Parse(text)
	if err != nil {
		panic(err)
	}
	return s
}

// splitElements yields the trimmed, non-blank parts between commas, with their offsets.
func splitElements(text string) func(yield func(int, string) bool) {
	return func(yield func(int, string) bool) {
		for at := 0; at <= len(text); {
			part, _, _ := strings.Cut(text[at:], ",")
			start, trimmed := trimWithOffset(at, part)
			if trimmed != "" && !yield(start, trimmed) {
				return
			}
			at += len(part) + 1
		}
	}
}

// trimWithOffset trims white space from s, which starts at the given offset in a longer text. It
// returns the new offset and the trimmed string.
func trimWithOffset(offset int, s string) (int, string) {
	left := strings.TrimLeft(s, " \t\r\n")
	return offset + len(s) - len(left), strings.TrimRight(left, " \t\r\n")
}

// setBuilder builds a Set from ranges of sequence numbers in any order.
type setBuilder struct {
	text    string
	entries []sourceEntry
	index   map[source]int
}

func (b *setBuilder) add(from source, r seqRange) {
	if n := len(b.entries); n > 0 && b.entries[n-1].from == from {
		b.entries[n-1].ranges = append(b.entries[n-1].ranges, r)
		return
	}
	i, found := b.index[from]
	if !found {
		if b.index == nil {
			b.index = map[source]int{}
		}
		i = len(b.entries)
		b.index[from] = i
		b.entries = append(b.entries, sourceEntry{from: from})
	}
	b.entries[i].ranges = append(b.entries[i].ranges, r)
}

func (b *setBuilder) build() Set {
	for i := range b.entries {
		b.entries[i].ranges = normalizeRanges(b.entries[i].ranges)
	}
	slices.SortFunc(b.entries, func(x, y sourceEntry) int { return x.from.compare(y.from) })
	return Set{b.entries}
}

func (b *setBuilder) syntaxError(offset int, part, expectedInput string) error {
	return &SyntaxError{Text: b.text, Offset: offset, Part: part, Want: expectedInput}
}

// parseElement parses one comma-separated element of a set.
func (b *setBuilder) parseElement(offset int, element string) error {
	head, _, colon := strings.Cut(element, ":")
	switch strings.Count(head, "-") {
	case 2:
		if !colon {
			return b.parseMariaDBElement(offset, element)
		}
	case 4:
		return b.parseMySQLElement(offset, element)
	}
	return b.syntaxError(offset, element, "a MySQL set such as 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5 or a MariaDB GTID such as 0-1-100")
}

func (b *setBuilder) parseMySQLElement(offset int, element string) error {
	head, rest, colon := strings.Cut(element, ":")
	_, id := trimWithOffset(offset, head)
	uuid, ok := parseUUID(id)
	if !ok {
		return b.syntaxError(offset, head, "a UUID such as 3e11fa47-71ca-11e1-9e33-c80aa9429562")
	}
	if !colon {
		return b.syntaxError(offset, element, "an interval after the UUID, such as "+id+":1-5")
	}
	from := source{flavorKind: kindMySQL, uuid: uuid}
	bare := false // true if the last GTID tag is not yet followed by an interval
	for pos := offset + len(head) + 1; ; {
		part, after, more := strings.Cut(rest, ":")
		start, word := trimWithOffset(pos, part)
		if tag, isTag := parseTag(word); isTag && more && !bare {
			from.tag, bare = tag, true
		} else {
			r, err := b.parseInterval(start, word)
			if err != nil {
				return err
			}
			b.add(from, r)
			bare = false
		}

		if !more {
			return nil
		}
		pos, rest = pos+len(part)+1, after
	}
}

// parseInterval parses a number or an interval, such as 7 or 1-5.
func (b *setBuilder) parseInterval(offset int, text string) (seqRange, error) {
	const want = "a transaction number or an interval such as 1-5, from 1 to 9223372036854775806"
	lo, hi, isRange := strings.Cut(text, "-")
	_, lo = trimWithOffset(0, lo)
	first, ok := parseNumber(lo, maxMySQLSequence)
	if !ok || first == 0 {
		return seqRange{}, b.syntaxError(offset, text, want)
	}
	if !isRange {
		return seqRange{first, first}, nil
	}
	_, hi = trimWithOffset(0, hi)
	last, ok := parseNumber(hi, maxMySQLSequence)
	if !ok {
		return seqRange{}, b.syntaxError(offset, text, want)
	}
	if last < first {
		return seqRange{}, b.syntaxError(offset, text, "an interval that does not end before it begins")
	}
	return seqRange{first, last}, nil
}

func parseUUID(s string) (id [16]byte, ok bool) {
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return id, false
	}
	packed := make([]byte, 0, 32)
	packed = append(packed, s[:8]...)
	packed = append(packed, s[9:13]...)
	packed = append(packed, s[14:18]...)
	packed = append(packed, s[19:23]...)
	packed = append(packed, s[24:]...)
	_, err := hex.Decode(id[:], packed)
	return id, err == nil
}

// parseTag parses a GTID tag of MySQL 8.3 and later: up to 32 letters, digits and underscores, not
// starting with a digit.
func parseTag(s string) (string, bool) {
	if s == "" || len(s) > 32 || s[0] >= '0' && s[0] <= '9' {
		return "", false
	}
	for _, c := range []byte(s) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '_':
		default:
			return "", false
		}
	}
	return strings.ToLower(s), true
}

// parseNumber parses a decimal number up to limit. It accepts only digits.
func parseNumber(s string, limit uint64) (uint64, bool) {
	if s == "" || s[0] < '0' || s[0] > '9' { // reject a sign explicitly, although ParseUint does too
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil && n <= limit
}
