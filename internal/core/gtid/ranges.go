package gtid

import (
	"cmp"
	"slices"
)

// seqRange is an inclusive range of transaction sequence numbers.
type seqRange struct{ first, last uint64 }

// size returns the length of the range. It cannot overflow, because sequence numbers start at 1.
func (r seqRange) size() uint64 { return r.last - r.first + 1 }

// seqRanges is a sorted list of sequence number ranges that neither overlap nor are adjacent.
type seqRanges []seqRange

// normalizeRanges sorts and merges ranges of sequence numbers. It may reorder its argument.
func normalizeRanges(spans []seqRange) seqRanges {
	byFirst := func(a, b seqRange) int { return cmp.Compare(a.first, b.first) }
	if !slices.IsSortedFunc(spans, byFirst) {
		slices.SortFunc(spans, byFirst)
	}
	var out seqRanges
	for _, r := range spans {
		out = out.appendRange(r)
	}
	return slices.Clip(out)
}

// appendRange appends r, and merges r with the last range in the list if they overlap or are
// adjacent. r must not start before that last range.
func (a seqRanges) appendRange(r seqRange) seqRanges {
	if n := len(a); n > 0 && r.first-1 <= a[n-1].last {
		a[n-1].last = max(a[n-1].last, r.last)
		return a
	}
	return append(a, r)
}

func (a seqRanges) union(b seqRanges) seqRanges {
	switch {
	case len(a) == 0:
		return b
	case len(b) == 0:
		return a
	}
	out := make(seqRanges, 0, max(len(a), len(b)))
	for len(a) > 0 || len(b) > 0 {
		if len(b) == 0 || len(a) > 0 && a[0].first <= b[0].first {
			out, a = out.appendRange(a[0]), a[1:]
		} else {
			out, b = out.appendRange(b[0]), b[1:]
		}
	}
	return out
}

func (a seqRanges) subtract(b seqRanges) seqRanges {
	if len(b) == 0 {
		return a
	}
	var out seqRanges
	for _, r := range a {
		b = b[firstRangeReaching(b, r.first):]
		rest, some := r, true
		for _, cut := range b {
			if cut.first > rest.last {
				break
			}
			if cut.first > rest.first {
				out = append(out, seqRange{rest.first, cut.first - 1})
			}
			if cut.last >= rest.last {
				some = false
				break
			}
			rest.first = cut.last + 1
		}

		if some {
			out = append(out, rest)
		}
	}
	return out
}

// firstRangeReaching returns the index of the first range that ends at or after n. It uses
// exponential search for two reasons: the result is usually near the start, but subtracting a large
// set from a small one may have to skip most ranges.
func firstRangeReaching(a seqRanges, n uint64) int {
	near := 1
	for near < len(a) && a[near-1].last < n {
		near *= 2
	}
	i, _ := slices.BinarySearchFunc(a[:min(near, len(a))], n, func(r seqRange, n uint64) int { return cmp.Compare(r.last, n) })
	return i
}
