package gtid

// SequenceGap is the number of sequence numbers that a MariaDB server skips if it may have lost
// transactions, so that no number is used twice. It exceeds any possible loss, and is small enough
// that a domain's 2^64 numbers do not run out.
const SequenceGap = 1_000_000_000

// CountMissingFrom returns the number of transactions that s has and o lacks, for display and for
// estimating apply time.
//
// In a MariaDB domain, sequence numbers increase regardless of the server that writes. So a range
// that extends beyond the highest number of o counts only from that number. Each number counts
// once, and skipped numbers (see SequenceGap) do not count. Missing ranges below the highest number
// of o count in full.
func (s Set) CountMissingFrom(o Set) uint64 {
	var n uint64
	beyond := map[uint32]seqRanges{}
	for _, e := range s.Subtract(o).entries {
		if e.from.flavorKind != kindMariaDB {
			n += Set{[]sourceEntry{e}}.Count()
			continue
		}
		reached := o.highestSequence(e.from.domain)
		for _, r := range e.ranges {
			if r.last > reached {
				r.first = max(r.first, reached+1)
			}
			beyond[e.from.domain] = beyond[e.from.domain].union(seqRanges{r})
		}
	}

	for _, all := range beyond {
		for _, r := range all {
			n += (r.size()-1)%(SequenceGap-1) + 1 // do not count the sequence numbers skipped by a SequenceGap
		}
	}
	return n
}
