// Package catchup measures whether the candidate of a switchover is catching up with the primary.
// It also computes how much to delay commits on the primary so that the candidate can catch up.
package catchup

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// SampleInterval is the time between two samples of the primary's and the candidate's GTID
// positions.
const SampleInterval = 500 * time.Millisecond

// initialCommitDelay is the first delay that is added to each commit on the primary. The delay
// doubles with every sample in which the candidate catches up too slowly.
const initialCommitDelay = 4 * time.Millisecond

// Sample holds the GTID positions of the primary and the candidate at one instant.
type Sample struct {
	At                 cluster.Instant
	Primary, Candidate gtid.Set
	// InLongTransaction is true if the candidate is making progress within a long transaction.
	InLongTransaction bool
}

// samplePoint is a sample converted to transaction counts. written and applied are totals since the
// first sample.
type samplePoint struct {
	at                        cluster.Instant
	backlog, written, applied uint64
}

// Tracker tracks how the candidate of one switchover catches up with the primary. Set the exported
// fields, then call AddSample about once per SampleInterval.
type Tracker struct {
	Candidate   cluster.NodeName
	Settings    cluster.Settings
	SlowWriters bool
	// StartedAt is when the candidate began to catch up. The timeout timing.catch_up starts at this
	// time.
	StartedAt cluster.Instant
	// CommitDelay is the delay to add to each commit on the primary. AddSample increases the delay
	// if SlowWriters is set.
	CommitDelay time.Duration

	lastSample     Sample
	points         []samplePoint   // the samples within the last rateWindow, oldest first
	appliedAt      cluster.Instant // when the candidate last committed a transaction
	progressedAt   cluster.Instant // when the candidate last committed or advanced within a transaction
	ratesValidFrom cluster.Instant // apply and write rates from before this instant are outdated
}

// rateWindow returns the period over which the primary's write rate is compared with the
// candidate's apply rate.
func (t *Tracker) rateWindow() time.Duration { return max(t.Settings.HandoffTimeout/2, SampleInterval) }

// maxCommitDelay returns the upper limit of the commit delay. It is well below timing.max_block and
// the timeout of the write probe.
func (t *Tracker) maxCommitDelay() time.Duration {
	return min(t.Settings.MaxClientBlockTime()/2, t.Settings.HangTimeout/4, time.Second)
}

// IsSampleDue reports whether it is time to sample the GTID positions again.
func (t *Tracker) IsSampleDue(now cluster.Instant) bool {
	return len(t.points) == 0 || now.Sub(t.lastSample.At) >= SampleInterval
}

// DiscardSamples discards the samples after an interruption in sampling. The commit delay and the
// catch-up deadline stay unchanged.
func (t *Tracker) DiscardSamples() { t.points = nil }

// MaxFinalCatchUpTime returns how long the candidate may take to reach the GTID position that was
// last sampled on the primary. A switchover blocks clients only after the candidate has reached one
// sampled position within this time.
func MaxFinalCatchUpTime(s cluster.Settings) time.Duration { return s.MaxClientBlockTime() / 5 }

// AddSample records a sample of the GTID positions, and increases the commit delay if necessary.
func (t *Tracker) AddSample(s Sample) {
	p := samplePoint{at: s.At, backlog: s.Primary.CountMissingFrom(s.Candidate)}
	if len(t.points) == 0 {
		t.lastSample, t.points = s, []samplePoint{p}
		t.appliedAt, t.progressedAt, t.ratesValidFrom = s.At, s.At, s.At
		return
	}
	before := t.points[len(t.points)-1]
	written, applied := s.Primary.CountMissingFrom(t.lastSample.Primary), s.Candidate.CountMissingFrom(t.lastSample.Candidate)
	p.written, p.applied = before.written+written, before.applied+applied
	t.lastSample, t.points = s, append(t.points, p)
	for s.At.Sub(t.points[1].at) >= t.rateWindow() {
		t.points = t.points[1:]
	}

	if s.At.Sub(t.appliedAt) >= max(t.rateWindow()/4, 3*SampleInterval) {
		t.ratesValidFrom = s.At // discard rates measured during a lock wait or long transaction
	}
	if applied > 0 || p.backlog == 0 {
		t.appliedAt, t.progressedAt = s.At, s.At
	} else if s.InLongTransaction {
		t.progressedAt = s.At
	}
	// Delay commits on the primary only while the candidate makes progress. Otherwise the delay
	// would not help.
	if t.SlowWriters && (applied > 0 || s.InLongTransaction) && 2*written > applied && t.CommitDelay < t.maxCommitDelay() {
		t.CommitDelay, t.ratesValidFrom = min(max(2*t.CommitDelay, initialCommitDelay), t.maxCommitDelay()), s.At
	}
}

// transactionRates returns how many transactions per second the candidate applied and the primary
// wrote during the last rateWindow.
func (t *Tracker) transactionRates() (applied, written float64) {
	from, to := t.points[0], t.points[len(t.points)-1]
	seconds := to.at.Sub(from.at).Seconds()
	if seconds <= 0 {
		return 0, 0
	}
	return float64(to.applied-from.applied) / seconds, float64(to.written-from.written) / seconds
}

func (t *Tracker) backlog() uint64 { return t.points[len(t.points)-1].backlog }

// estimateCatchUpTime estimates the time until the candidate has applied its backlog. isShrinking
// is false if the backlog is not shrinking.
func (t *Tracker) estimateCatchUpTime() (left time.Duration, isShrinking bool) {
	applied, written := t.transactionRates()
	if applied <= written {
		return 0, false
	}
	return secondsToDuration(float64(t.backlog()) / (applied - written)), true
}

func secondsToDuration(s float64) time.Duration {
	return time.Duration(min(s, 1e9) * float64(time.Second))
}

// DescribeProgress describes the state of the catch-up for the operator.
func (t *Tracker) DescribeProgress() string {
	text := fmt.Sprintf("%s has %d transactions still to apply", t.Candidate, t.backlog())
	applied, written := t.transactionRates()
	switch {
	case len(t.points) == 1:
	case t.lastSample.InLongTransaction:
		text += "; it is applying a long transaction"
	default:
		text += fmt.Sprintf("; it applies %.0f/s, clients write %.0f/s", applied, written)
		if left, gaining := t.estimateCatchUpTime(); gaining {
			text += fmt.Sprintf("; about %s left", max(left.Round(time.Second), time.Second))
		}
	}
	if t.CommitDelay > 0 {
		text += fmt.Sprintf("; commits are delayed by %s", t.CommitDelay)
	}
	return text
}

// RefusalReason returns why the switchover should be refused, with the remedy. It returns "" as
// long as the candidate may still catch up in time.
func (t *Tracker) RefusalReason() string {
	const wait = "wait until it has caught up (baton status), or name another node"
	now, limit := t.lastSample.At, t.Settings.CatchUpTimeout()
	if stalled := now.Sub(t.progressedAt); stalled >= t.Settings.HandoffTimeout {
		return fmt.Sprintf("%s has %d transactions still to apply and has made no progress for %s. It has to apply them first: "+
			"check that node for a lock, a backup or stopped replication (SHOW PROCESSLIST), %s",
			t.Candidate, t.backlog(), stalled.Round(time.Second), wait)
	}

	remedy := "Retry with --slow-writers, reduce the write load, " + wait
	if t.SlowWriters {
		remedy = "Reduce the write load, raise timing.max_block, " + wait
	}
	remaining := limit - now.Sub(t.StartedAt)
	left, gaining := t.estimateCatchUpTime()
	measured := now.Sub(t.ratesValidFrom) >= t.rateWindow()
	switch {
	case remaining <= 0, measured && gaining && left > remaining:
		return fmt.Sprintf("%s does not catch up within %s (timing.catch_up): %s. %s", t.Candidate, limit, t.DescribeProgress(), remedy)
	case measured && !gaining:
		return fmt.Sprintf("%s cannot keep up%s: %s. %s", t.Candidate, t.describeExceededLagLimit(), t.DescribeProgress(), remedy)
	}
	return ""
}

// describeExceededLagLimit names the limit that the candidate's lag exceeds.
func (t *Tracker) describeExceededLagLimit() string {
	limit := t.Settings.MaxClientBlockTime()
	if applied, _ := t.transactionRates(); applied > 0 {
		if lag := secondsToDuration(float64(t.backlog()) / applied).Round(100 * time.Millisecond); lag > limit {
			return fmt.Sprintf(", and the switchover would block clients for about %s (timing.max_block is %s)", lag, limit)
		}
	}
	return fmt.Sprintf(" (it must be less than %s behind, a fifth of timing.max_block)", MaxFinalCatchUpTime(t.Settings))
}
