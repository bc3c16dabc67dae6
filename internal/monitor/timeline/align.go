package timeline

import (
	"math"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// partitionDelayThreshold is the delay in observing store changes above which a node is considered
// to have been partitioned, and not just to have a slow watch.
const partitionDelayThreshold = Millis(100 * time.Millisecond)

// unknownOffsetBound represents an unknown bound on a clock offset.
const unknownOffsetBound = time.Duration(math.MaxInt64)

// alignClocks determines what each node's clock showed at the time of the first cluster record
// change.
//
// No node can observe a write to the store before its writer made it. Each pair of a write and an
// observation therefore bounds the offset between two clocks from one side. Writes in both
// directions bound it from both sides, and the remaining interval is the accuracy of the alignment.
func alignClocks(sources []*nodeBootTimeline, changes []Change) {
	first := changes[0].Rev
	ref := referenceClockSource(sources, first)
	for _, src := range sources {
		if src == ref {
			continue
		}
		off, within, ok := clockOffset(sources, ref, src)
		src.timeZero, src.alignment.Accuracy, src.alignment.Unaligned = cluster.Instant(off), toMillis(within), !ok
	}

	ref.timeZero = 0

	// So far, time zero is the start of the reference clock. Move it to the first cluster record
	// change, as timed by the node that made the change, or else by the first node that observed
	// it. If neither has saved its timeline yet, use the next change with a known time, or else the
	// earliest event.
	at, seen := clusterRecordChangeTime(sources, first)
	for _, c := range changes[1:] {
		if seen {
			break
		}
		at, seen = clusterRecordChangeTime(sources, c.Rev)
	}

	if !seen {
		at = firstEventTime(sources)
	}
	for _, src := range sources {
		src.timeZero += at
	}
}

// clusterRecordChangeTime returns the time of a cluster record change on the reference clock.
func clusterRecordChangeTime(sources []*nodeBootTimeline, rev cluster.Revision) (at cluster.Instant, seen bool) {
	for _, src := range sources {
		m, ok := src.observations[rev]
		if !ok || src.alignment.Unaligned {
			continue
		}
		if t := m.at - src.timeZero; !seen || m.isWriter || t < at {
			at, seen = t, true
		}
		if m.isWriter {
			break
		}
	}
	return at, seen
}

func firstEventTime(sources []*nodeBootTimeline) cluster.Instant {
	var at cluster.Instant
	seen := false
	for _, src := range sources {
		for _, e := range src.events {
			if t := e.At - src.timeZero; !src.alignment.Unaligned && (!seen || t < at) {
				at, seen = t, true
			}
		}
	}
	return at
}

// referenceClockSource returns the node timeline whose clock the others are aligned to: that of the
// node that made the first cluster record change, or else of the node that made the most store
// changes. The sources are sorted, so every node breaks ties in the same way.
func referenceClockSource(sources []*nodeBootTimeline, first cluster.Revision) *nodeBootTimeline {
	best, most := sources[0], -1
	for _, src := range sources {
		made := 0
		for rev, m := range src.observations {
			switch {
			case !m.isWriter:
			case rev == first:
				return src
			default:
				made++
			}
		}
		if made > most {
			best, most = src, made
		}
	}
	return best
}

// clockOffset returns how far src's clock is ahead of ref's, the accuracy of that estimate, and
// whether an estimate exists.
func clockOffset(sources []*nodeBootTimeline, ref, src *nodeBootTimeline) (off, within time.Duration, ok bool) {
	atMost, least := minClockOffsetUpperBound(sources, ref, src), minClockOffsetUpperBound(sources, src, ref)
	switch {
	case atMost == unknownOffsetBound && least == unknownOffsetBound:
		off, ok = estimateMedianClockOffset(ref, src)
		return off, 0, ok
	case least == unknownOffsetBound:
		return atMost, 0, true
	case atMost == unknownOffsetBound:
		return -least, 0, true
	}

	atLeast := -least
	width := atMost - atLeast
	if width > partitionDelayThreshold.Duration() {
		// The two bounds are far apart, because the node was partitioned and saw the other nodes'
		// store writes late. Use only the bound from its own writes, which it made while it was
		// connected.
		return atLeast, 0, true
	}
	return atLeast + width/2, (width / 2).Abs(), true
}

// minClockOffsetUpperBound returns the tightest upper bound on how far b's clock is ahead of a's, either
// directly or through one other node.
func minClockOffsetUpperBound(sources []*nodeBootTimeline, a, b *nodeBootTimeline) time.Duration {
	best := directClockOffsetUpperBound(a, b)
	for _, via := range sources {
		if via == a || via == b {
			continue
		}
		if x, y := directClockOffsetUpperBound(a, via), directClockOffsetUpperBound(via, b); x != unknownOffsetBound && y != unknownOffsetBound {
			best = min(best, x+y)
		}
	}
	return best
}

// directClockOffsetUpperBound returns an upper bound on how far b's clock is ahead of a's. It relies on the
// fact that b cannot observe a write before a has made it.
func directClockOffsetUpperBound(a, b *nodeBootTimeline) time.Duration {
	best := unknownOffsetBound
	for rev, wrote := range a.observations {
		if saw, ok := b.observations[rev]; ok && wrote.isWriter {
			best = min(best, saw.at.Sub(wrote.at))
		}
	}
	return best
}

// estimateMedianClockOffset estimates the clock offset by assuming that two nodes observed the same
// store changes simultaneously. It is the fallback if the timelines of all nodes that wrote these
// changes are missing.
func estimateMedianClockOffset(a, b *nodeBootTimeline) (time.Duration, bool) {
	var diffs []time.Duration
	for rev, m := range a.observations {
		if o, ok := b.observations[rev]; ok {
			diffs = append(diffs, o.at.Sub(m.at))
		}
	}
	if len(diffs) == 0 {
		return 0, false
	}
	slices.Sort(diffs)
	return diffs[(len(diffs)-1)/2], true
}
