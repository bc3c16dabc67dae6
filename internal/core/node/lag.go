package node

import (
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// lagResolution controls how old position samples are downsampled. The gap between two adjacent
// samples is at most their age divided by lagResolution. A day of continuous writes needs about 400
// samples.
const lagResolution = 32

// PrimaryPositionHistory records the primary's GTID positions over time, by this node's monotonic
// clock. It is used to measure replication lag. The zero value is empty.
type PrimaryPositionHistory struct {
	samples []positionSample // the primary's positions, oldest first
	resetID string           // the latest GTID history reset; all samples were taken after it
	// hasStrayPosition is true if the samples include a gtid_slave_pos that is in no binary log.
	hasStrayPosition bool
}

// forgetPositionsBeforeReset discards the samples when the primary's GTID history has changed, because
// they cannot be compared with later positions. It prefers the primary's own report to the cluster
// record, because that report arrives together with the first new position.
func (l *PrimaryPositionHistory) forgetPositionsBeforeReset(primary cluster.ServerFact, r cluster.Record) {
	id := primary.History.ID
	if id == "" && r.Reset != nil {
		id = r.Reset.ID
	}
	if id != "" && id != l.resetID {
		*l = PrimaryPositionHistory{resetID: id}
	}
	if l.hasStrayPosition && primary.StrayPosition.IsZero() {
		l.samples = nil // RESET MASTER keeps MariaDB's gtid_slave_pos, which has been corrected only now
	}
	l.hasStrayPosition = !primary.StrayPosition.IsZero()
}

type positionSample struct {
	since, at cluster.Instant // when the GTID position was first and last seen
	executed  gtid.Set
}

// Add records a GTID position that the primary had at the given instant or later.
func (l *PrimaryPositionHistory) Add(at cluster.Instant, executed gtid.Set) {
	l.addWithTimeRange(at, at, executed)
}

// addWithTimeRange records a GTID position that the primary had at some time between earliestAt and
// latestAt.
func (l *PrimaryPositionHistory) addWithTimeRange(earliestAt, latestAt cluster.Instant, executed gtid.Set) {
	if executed.IsZero() || len(l.samples) > 0 && l.samples[len(l.samples)-1].at >= earliestAt {
		return
	}
	if n := len(l.samples); n > 0 && l.samples[n-1].executed.Equal(executed) {
		l.samples[n-1].at = earliestAt // the primary has committed nothing since the last sample
		return
	}
	l.samples = append(l.samples, positionSample{latestAt, earliestAt, executed})

	thinner := l.samples[:1]
	for i := 1; i < len(l.samples); i++ {
		last := i == len(l.samples)-1
		if last || l.samples[i+1].since.Sub(thinner[len(thinner)-1].at) > earliestAt.Sub(l.samples[i+1].since)/lagResolution {
			thinner = append(thinner, l.samples[i])
		}
	}
	clear(l.samples[len(thinner):])
	l.samples = thinner
}

// PositionAt returns the last GTID position that the primary was seen to have at or before the
// given instant. It returns false if no such position is known.
func (l *PrimaryPositionHistory) PositionAt(by cluster.Instant) (gtid.Set, bool) {
	for _, s := range slices.Backward(l.samples) {
		if s.since <= by {
			return s.executed, true
		}
	}
	return gtid.Set{}, false
}

// LastCaughtUpAt returns the latest instant at which the primary had no transactions beyond the GTID
// set executed. It returns false if that instant is unknown.
func (l *PrimaryPositionHistory) LastCaughtUpAt(executed gtid.Set) (cluster.Instant, bool) {
	for _, s := range slices.Backward(l.samples) {
		if executed.Contains(s.executed) {
			return s.at, true
		}
	}
	return 0, false
}

// MeasureLag returns the replication lag of a server that had the given GTID position at the given
// instant.
func (l *PrimaryPositionHistory) MeasureLag(executed gtid.Set, at cluster.Instant) cluster.Lag {
	due, known := l.PositionAt(at)
	next := len(l.samples) // the sample with the oldest transaction that the server lacks
	for next > 0 && !executed.Contains(l.samples[next-1].executed) {
		next--
	}
	lag := cluster.Lag{Known: true, PrimaryPosition: due}
	switch {
	case !known && next == 0:
		return cluster.Lag{}
	case next == len(l.samples) || l.samples[next].since > at:
		return lag
	}

	lag.Transactions = due.CountMissingFrom(executed)
	after := l.samples[next]
	if next == 0 {
		lag.Time, lag.LowerBound = at.Sub(after.since), true
		return lag
	}
	// The commits between two samples are assumed to be evenly spaced.
	before := l.samples[next-1]
	missing, all := after.executed.CountMissingFrom(executed), after.executed.CountMissingFrom(before.executed)
	share := float64(min(missing, all)) / (float64(all) + 1)
	lag.Time = at.Sub(after.since) + time.Duration(share*float64(after.since.Sub(before.at)))
	return lag
}
