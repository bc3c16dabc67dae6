package gtid

// SequenceGap is how many GTID sequence numbers a MariaDB server skips if it may have lost
// transactions, so that no number is used twice. The gap is larger than any possible loss, but
// small enough that a domain's 2^64 numbers do not run out.
const SequenceGap = 1_000_000_000

// CountMissingFrom returns the number of transactions that s has and other lacks, for display and
// for estimating apply time.
//
// In a MariaDB domain, all servers share one increasing sequence. So these rules apply, where H is
// the highest sequence number that other has in the domain:
//   - If a missing range ends above H, only its numbers above H count.
//   - Any other missing range counts in full.
//   - Each number counts only once.
//   - Skipped numbers (see SequenceGap) do not count.
func (s Set) CountMissingFrom(other Set) uint64 {
	var n uint64
	beyond := map[uint32]seqRanges{}
	for _, e := range s.Subtract(other).entries {
		if e.from.flavorKind != kindMariaDB {
			n += Set{[]sourceEntry{e}}.Count()
			continue
		}
		reached := other.highestSequence(e.from.domain)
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

// HasSequenceBeyond reports whether s has a higher sequence number than other in a MariaDB domain.
func (s Set) HasSequenceBeyond(other Set) bool {
	for _, e := range s.entries {
		if s.highestSequence(e.from.domain) > other.highestSequence(e.from.domain) {
			return true
		}
	}
	return false
}

// SkipSequence adds SequenceGap to next until it exceeds all numbers that s has in a MariaDB domain.
func (s Set) SkipSequence(domain uint32, next uint64) uint64 {
	highest := s.highestSequence(domain)
	if highest < next {
		return next
	}
	return max(next, next+((highest-next)/SequenceGap+1)*SequenceGap) // max ignores an overflow
}

// HasShortBinlogHistory reports whether a MariaDB server's executed set has a wildcard range, and no
// domain has advanced by n numbers since. That range ends where the server's binary logs begin.
func (s Set) HasShortBinlogHistory(n uint64) bool {
	isShort := false
	for _, e := range s.entries {
		if e.from.matchesAnyServer() {
			if s.highestSequence(e.from.domain)-e.ranges[len(e.ranges)-1].last >= n {
				return false
			}
			isShort = true
		}
	}
	return isShort
}
