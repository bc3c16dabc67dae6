package timeline

import (
	"math"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// partitionDelayThreshold distinguishes a network partition from a slow store watch. A node that
// observes store changes with a longer delay is considered to have been partitioned.
const partitionDelayThreshold = Millis(100 * time.Millisecond)

// unknownOffsetBound represents an unknown bound on a clock offset.
const unknownOffsetBound = time.Duration(math.MaxInt64)

// alignClocks determines what each node's clock showed at the time of the first cluster record
// change.
//
// A node can observe a store write only after the write was made. So if node B observes a write of
// node A, this gives an upper bound on how far B's clock is ahead of A's. A write of B that A
// observes gives a lower bound. The distance between the two bounds determines the accuracy of the
// alignment.
func alignClocks(sources []*singleBootTimeline, changes []Change) {
	first := changes[0].Rev
	ref := chooseReferenceTimeline(sources, first)
	for _, src := range sources {
		if src == ref {
			continue
		}
		off, within, ok := estimateClockOffset(sources, ref, src)
		src.timeZero, src.alignment.Accuracy, src.alignment.Unaligned = cluster.Instant(off), toMillis(within), !ok
	}

	ref.timeZero = 0

	// Until here, time zero is the start of the reference clock. Move time zero to the first
	// cluster record change. Use the time from the node that made the change, or else from the
	// first node that observed it. If no such node has saved its timeline yet, use the next change
	// with a known time. If there is none, use the earliest event.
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
func clusterRecordChangeTime(sources []*singleBootTimeline, rev cluster.Revision) (at cluster.Instant, seen bool) {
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

func firstEventTime(sources []*singleBootTimeline) cluster.Instant {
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

// chooseReferenceTimeline chooses the node timeline to whose clock all others are aligned. It prefers
// the node that made the first cluster record change, and otherwise the node that made the most
// store changes. sources is sorted, so every node makes the same choice in a tie.
func chooseReferenceTimeline(sources []*singleBootTimeline, first cluster.Revision) *singleBootTimeline {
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

// estimateClockOffset estimates how far the clock of src is ahead of the clock of ref, and returns
// the accuracy of the estimate. ok is false if no estimate is possible.
func estimateClockOffset(sources []*singleBootTimeline, ref, src *singleBootTimeline) (offset, accuracy time.Duration, ok bool) {
	atMost, least := tightestClockOffsetBound(sources, ref, src), tightestClockOffsetBound(sources, src, ref)
	switch {
	case atMost == unknownOffsetBound && least == unknownOffsetBound:
		offset, ok = estimateMedianClockOffset(ref, src)
		return offset, 0, ok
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

// tightestClockOffsetBound returns the tightest upper bound on how far b's clock is ahead of a's,
// either directly or through one other node.
func tightestClockOffsetBound(sources []*singleBootTimeline, a, b *singleBootTimeline) time.Duration {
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
func directClockOffsetUpperBound(a, b *singleBootTimeline) time.Duration {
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
func estimateMedianClockOffset(a, b *singleBootTimeline) (time.Duration, bool) {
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
