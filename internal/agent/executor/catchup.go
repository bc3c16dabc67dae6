package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/catchup"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// ErrPositionDenied means that a server answers, but does not let this node read its position.
var ErrPositionDenied = errors.New("the server does not let this node read its position")

// Replica reads another node's server directly. Its fact is too old to measure fractions of a second.
type Replica interface {
	// Executed returns recently applied transactions. It may omit old ones, which the node's fact has.
	Executed(ctx context.Context) (gtid.Set, error)
	Close()
}

// CommitDelay slows the clients of this host's server down. The agent restores the server's own
// setting once no switchover needs the delay (node.Node.MaySlowWriters).
type CommitDelay interface {
	Current() time.Duration
	// Set delays every commit by d; 0 restores the server's own setting.
	Set(ctx context.Context, d time.Duration) error
}

// slowPoll is the time between two readings of a candidate that is far behind.
const slowPoll = 20 * time.Millisecond

// follower is the candidate of a switchover as the primary sees it.
type follower struct {
	h       *Host
	replica Replica
	tracker catchup.Tracker

	executed   gtid.Set // at the last reading
	unreadable bool     // its server denies the reading: the switchover goes on without a bound
	// readErr and delayErr are the last failures, for the operator.
	readErr, delayErr error
}

func (h *Host) newFollower(n cluster.NodeName, slowWriters bool) *follower {
	f := &follower{h: h, replica: h.OpenReplica(n),
		tracker: catchup.Tracker{Candidate: n, Settings: h.Settings(), SlowWriters: slowWriters, Began: h.Time.Now()}}
	if slowWriters {
		f.tracker.CommitDelay = h.CommitDelay.Current()
	}
	return f
}

// catchUp performs the step that precedes a handoff. It waits for the candidate and for long
// statements, each of which the candidate then has to apply.
func (h *Host) catchUp(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	f := h.newFollower(s.Node, s.On)
	defer f.replica.Close()
	for {
		refusal, err := f.awaitShortRound(ctx, true)
		waited := false
		if err == nil && refusal == "" {
			waited, refusal, err = f.awaitStatementsWithinLimit(ctx)
		}
		if err != nil {
			return node.StepResult{}, err
		}
		if refusal != "" || !waited {
			return node.StepResult{CatchUpRefusal: &refusal}, nil
		}
	}
}

// awaitStatementsWithinLimit waits until no long statement runs, or refuses after timing.catch_up.
// It holds no session meanwhile, because the primary's other steps go on.
func (f *follower) awaitStatementsWithinLimit(ctx context.Context) (waited bool, refusal string, err error) {
	h, limit := f.h, f.tracker.Settings.CatchUpLimit()
	for ; ; waited = true {
		var running string
		err := h.InSession(ctx, func(session db.Session) (err error) {
			running, err = longStatement(ctx, session)
			return err
		})
		if err != nil {
			running = fmt.Sprintf("failed to %v", err)
		}
		if running == "" {
			return waited, "", nil
		}
		if h.Time.Now().Sub(f.tracker.Began) >= limit {
			return waited, fmt.Sprintf("the wait for long statements on %s did not end within %s (timing.catch_up): %s. "+
				"Retry when the statement has ended, end it with KILL QUERY, or raise timing.catch_up", h.Self, limit, running), nil
		}
		h.Progressed(running)
		f.tracker.Restart()
		if h.Time.Sleep(ctx, db.TransactionsApart); ctx.Err() != nil {
			return waited, "", ctx.Err()
		}
	}
}

// awaitShortRound repeats rounds while clients write: read the primary's position, and wait until
// the candidate has applied it. It returns after a round that took a small part of the time for
// which clients may be blocked, because the final round will take about as long. With mayRefuse
// it also returns, with the reason, once the candidate is known not to catch up.
func (f *follower) awaitShortRound(ctx context.Context, mayRefuse bool) (refusal string, err error) {
	h, settings := f.h, f.tracker.Settings
	short := budgetOf(settings).round
	f.read(ctx, settings.GracePeriod()) // connects, which must not count as part of a round
	var primary, target gtid.Set
	var began cluster.Instant
	for inRound := false; !f.unreadable; {
		if !inRound {
			primary, inRound = f.readPrimary(ctx, primary)
			target, began = primary, h.Time.Now()
		}
		elapsed := h.Time.Now().Sub(began)
		if inRound && f.hasApplied(ctx, target, settings.GracePeriod()) {
			if elapsed <= short {
				return "", nil
			}
			inRound = false
		}

		if now := h.Time.Now(); (elapsed > short || !inRound) && f.tracker.IsDue(now) {
			primary, _ = f.readPrimary(ctx, primary)
			f.sample(ctx, primary)
			if why := f.tracker.RefusalReason(); why != "" && mayRefuse && ctx.Err() == nil {
				return why + f.failures(), nil
			}
		}
		pause := lookApart
		if inRound && elapsed > short || f.readErr != nil {
			pause = slowPoll
		}
		if h.Time.Sleep(ctx, pause); ctx.Err() != nil {
			return "", ctx.Err()
		}
	}
	return "", nil
}

// readPrimary returns this server's position, or last if it cannot be read.
func (f *follower) readPrimary(ctx context.Context, last gtid.Set) (position gtid.Set, ok bool) {
	server, err := f.h.Observe(ctx)
	if err != nil {
		f.readErr = fmt.Errorf("read the position of %s: %w", f.h.Self, err)
		return last, false
	}
	return server.Executed, true
}

// hasApplied reports whether the candidate has applied target. It reads the server if necessary.
func (f *follower) hasApplied(ctx context.Context, target gtid.Set, timeout time.Duration) bool {
	if !f.executed.Contains(target) {
		f.read(ctx, timeout)
	}
	return f.executed.Contains(target)
}

func (f *follower) read(ctx context.Context, timeout time.Duration) {
	name := f.tracker.Candidate
	call, cancel := f.h.Time.Within(ctx, timeout)
	defer cancel()
	executed, err := f.replica.Executed(call)
	if f.readErr = nil; err != nil {
		f.readErr = fmt.Errorf("read the position of %s: %w", name, err)
	}
	if f.unreadable = errors.Is(err, ErrPositionDenied); f.unreadable {
		f.h.Log.WarnContext(ctx, "cannot measure the candidate's lag: timing.max_block does not apply to this switchover",
			"err", f.readErr)
	}
	_, facts := f.h.Situation()
	f.executed = f.executed.Union(executed).Union(facts[name].Server.Executed)
}

// sample updates the tracker, the commit delay and the progress.
func (f *follower) sample(ctx context.Context, primary gtid.Set) {
	_, facts := f.h.Situation()
	f.tracker.Add(catchup.Sample{At: f.h.Time.Now(), Primary: primary, Candidate: f.executed,
		Working: facts[f.tracker.Candidate].Server.Replica.Backlog.Current.IsProgressing()})
	f.delayCommits(ctx, f.tracker.CommitDelay)
	f.h.Progressed(f.tracker.DescribeProgress() + f.failures())
}

func (f *follower) delayCommits(ctx context.Context, d time.Duration) {
	if f.tracker.SlowWriters && f.h.CommitDelay.Current() != d {
		f.delayErr = f.h.CommitDelay.Set(ctx, d)
	}
}

func (f *follower) failures() (text string) {
	for _, err := range []error{f.readErr, f.delayErr} {
		if err != nil {
			text += fmt.Sprintf(" (failed to %v)", err)
		}
	}
	return text
}

// shortenDelay returns just before a delayed group commits, with a short delay for the next one.
// Otherwise read-only would wait for a whole delay with all clients blocked. Ending the delay
// instead would let a burst of writes in.
func (f *follower) shortenDelay(ctx context.Context) {
	clock, delay, short := f.h.Time, f.tracker.CommitDelay, budgetOf(f.tracker.Settings).round/2
	if delay <= short {
		return
	}
	end := clock.Now().Add(delay)
	before, _ := f.readPrimary(ctx, gtid.Set{})
	for now := before; now.Equal(before) && clock.Now() < end && ctx.Err() == nil; now, _ = f.readPrimary(ctx, before) {
		clock.Sleep(ctx, slowPoll/2)
	}

	end = clock.Now().Add(delay - short) // a group has just committed
	clock.Sleep(ctx, (delay-short)/2)    // the next one has begun its delay by then
	f.delayCommits(ctx, short)
	clock.Sleep(ctx, max(end.Sub(clock.Now()), 0))
}

// awaitFinal waits, while clients are blocked, until the candidate has applied the final position.
func (f *follower) awaitFinal(ctx context.Context, final gtid.Set, d deadline) error {
	for !f.hasApplied(ctx, final, d.left()) && !f.unreadable {
		if d.isOver() {
			return fmt.Errorf("%w: %s had %d transactions still to apply%s", errTooSlow, f.tracker.Candidate,
				final.CountAhead(f.executed), f.failures())
		}
		if f.h.Time.Sleep(ctx, lookApart/2); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}
