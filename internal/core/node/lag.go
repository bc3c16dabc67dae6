package node

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// lagResolution thins out old samples: two neighbors are at most 1/lagResolution of their age apart.
// A day of continuous writes takes about 400 samples.
const lagResolution = 32

// Lag is the history of the primary's position by this node's monotonic clock, from which
// replication lag is measured. The zero value is empty.
type Lag struct {
	seen []positionAt // oldest first
}

type positionAt struct {
	since, at cluster.Instant // when it was seen first, and last
	executed  gtid.Set
}

// Saw takes in what the primary's server had at that instant, or after it.
func (l *Lag) Saw(at cluster.Instant, executed gtid.Set) { l.sawBetween(at, at, executed) }

// sawBetween takes in a position that the primary's server had at some time from at to latest.
func (l *Lag) sawBetween(at, latest cluster.Instant, executed gtid.Set) {
	if executed.IsZero() || len(l.seen) > 0 && l.seen[len(l.seen)-1].at >= at {
		return
	}
	if n := len(l.seen); n > 0 && l.seen[n-1].executed.Equal(executed) {
		l.seen[n-1].at = at // nothing was written meanwhile
		return
	}
	l.seen = append(l.seen, positionAt{latest, at, executed})

	thinner := l.seen[:1]
	for i := 1; i < len(l.seen); i++ {
		last := i == len(l.seen)-1
		if last || l.seen[i+1].since.Sub(thinner[len(thinner)-1].at) > at.Sub(l.seen[i+1].since)/lagResolution {
			thinner = append(thinner, l.seen[i])
		}
	}
	clear(l.seen[len(thinner):])
	l.seen = thinner
}

// Had is what the primary was last seen to have by an instant; false if nothing is known.
func (l *Lag) Had(by cluster.Instant) (gtid.Set, bool) {
	for _, s := range slices.Backward(l.seen) {
		if s.since <= by {
			return s.executed, true
		}
	}
	return gtid.Set{}, false
}

// AppliedAt is the newest instant up to which a server that has this position has
// everything; false if none is known.
func (l *Lag) AppliedAt(executed gtid.Set) (cluster.Instant, bool) {
	for _, s := range slices.Backward(l.seen) {
		if executed.Contains(s.executed) {
			return s.at, true
		}
	}
	return 0, false
}

// Measure returns the lag of a server that had this position at that instant.
func (l *Lag) Measure(executed gtid.Set, at cluster.Instant) cluster.Lag {
	due, known := l.Had(at)
	next := len(l.seen) // the sample with the oldest transaction that the server lacks
	for next > 0 && !executed.Contains(l.seen[next-1].executed) {
		next--
	}
	lag := cluster.Lag{Known: true, PrimaryPosition: due}
	switch {
	case !known && next == 0:
		return cluster.Lag{}
	case next == len(l.seen) || l.seen[next].since > at:
		return lag
	}

	lag.Transactions = due.CountAhead(executed)
	after := l.seen[next]
	if next == 0 {
		lag.Time, lag.LowerBound = at.Sub(after.since), true
		return lag
	}
	// The commits between two samples are assumed to be evenly spaced.
	before := l.seen[next-1]
	missing, all := after.executed.CountAhead(executed), after.executed.CountAhead(before.executed)
	share := float64(min(missing, all)) / (float64(all) + 1)
	lag.Time = at.Sub(after.since) + time.Duration(share*float64(after.since.Sub(before.at)))
	return lag
}
