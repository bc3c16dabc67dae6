package lab

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/baton-db/baton/test/lab/load"
)

const (
	// outageLag is the lag of the lagging replica when MeasureOutage injects a fault.
	outageLag = 10 * time.Second
	// maxCaughtUpLag is the maximum lag of a replica that counts as caught up.
	maxCaughtUpLag = 100 * time.Millisecond
	// calibrationDuration is the length of the unthrottled run from which the sysbench rate is
	// derived.
	calibrationDuration = 3 * time.Second
	// slowWritersFlag is the option of `baton switchover` that throttles the writers.
	slowWritersFlag = "--slow-writers"
)

// The outcomes of a switchover.
const (
	outcomeDone       = "done"
	outcomeRefused    = "refused"
	outcomeRolledBack = "rolled back"
)

// measureOutage measures the outage of each fault twice: without sysbench, and under sysbench with
// one lagging replica.
func (b *loadBench) measureOutage(ctx context.Context) error {
	l := b.lab
	if err := b.calibrateRate(ctx); err != nil {
		return err
	}
	for _, f := range b.options.Faults {
		idle := func(ctx context.Context, c *load.Client, primary string) (FaultSpan, error) {
			return l.injectAndHeal(ctx, c, f, primary, primary)
		}
		lagging := func(ctx context.Context, c *load.Client, primary string) (FaultSpan, error) {
			replicas := l.replicasOf(primary)
			if err := b.blockAppliers(ctx, replicas[:1], outageLag, func(ctx context.Context) error {
				began := time.Now()
				err := l.Replication.checkReplica(ctx, replicas[1], primary)
				if took := time.Since(began); err == nil && took > maxCaughtUpLag {
					err = fmt.Errorf("%s needs %s to catch up", replicas[1], took.Round(time.Millisecond))
				}
				return err
			}); err != nil {
				return FaultSpan{}, err
			}
			return idle(ctx, c, primary)
		}
		for range b.options.Runs {
			s, err := b.runTrial(ctx, false, idle)
			if err != nil {
				return fmt.Errorf("%s without sysbench: %w", f.Name, err)
			}
			b.recordSample(MeasureOutage, f.Name, "idle", "ms", s)
			if s, err = b.runTrial(ctx, true, lagging); err != nil {
				return fmt.Errorf("%s under sysbench: %w", f.Name, err)
			}
			b.recordSample(MeasureOutage, f.Name, "sysbench", "ms", s)
		}
	}
	return nil
}

// measureLag measures switchovers under sysbench while all replicas lag.
func (b *loadBench) measureLag(ctx context.Context) error {
	if err := b.calibrateRate(ctx); err != nil {
		return err
	}
	for range b.options.Runs {
		for _, lag := range b.options.Lags {
			for _, variant := range []struct {
				name  string
				flags []string
			}{{"default", nil}, {"slow writers", []string{slowWritersFlag}}} {
				s, err := b.measureSwitchover(ctx, true, lag, variant.flags...)
				if err != nil {
					return fmt.Errorf("switchover (%s) at a lag of %s: %w", variant.name, lag, err)
				}
				b.recordSample(MeasureLag, lag.String(), variant.name, "ms", s)
			}
		}
	}
	return nil
}

// measureSwitchover measures one `baton switchover`, from the request until the clients have
// written again.
func (b *loadBench) measureSwitchover(ctx context.Context, withSysbench bool, lag time.Duration, flags ...string) (Sample, error) {
	var took time.Duration
	var outcome, detail string
	s, err := b.runTrial(ctx, withSysbench, func(ctx context.Context, c *load.Client, primary string) (span FaultSpan, err error) {
		if lag > 0 {
			if err := b.blockAppliers(ctx, b.lab.replicasOf(primary), lag, nil); err != nil {
				return span, err
			}
		}
		span.InjectedAt = c.Now()
		failure := b.lab.Agents.Switchover(ctx, "", flags...)
		took = c.Now() - span.InjectedAt
		if outcome = switchoverOutcome(failure); outcome == "" {
			return span, failure
		} else if failure != nil {
			detail = failure.Error()
		}
		err = b.awaitWrites(ctx, c, postFailoverTime)
		span.HealedAt = c.Now()
		return span, err
	})
	s.Outcome, s.Detail, s.TookMS = outcome, detail, milliseconds(took)
	return s, err
}

// switchoverOutcome interprets the exit code of `baton switchover`. It returns "" if the command
// itself failed.
func switchoverOutcome(err error) string {
	if err == nil {
		return outcomeDone
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return map[int]string{1: outcomeRolledBack, 3: outcomeRefused}[exit.ExitCode()]
	}
	return ""
}

// replicasOf returns all data nodes except the primary.
func (l *Layout) replicasOf(primary string) []string {
	return slices.DeleteFunc(l.DataNodes(), func(n string) bool { return n == primary })
}

// blockAppliers blocks the appliers of the replicas with a read lock, as a backup does. It holds
// the lock for the duration lag and then, if isReady is not nil, until isReady succeeds. The
// replicas still receive and acknowledge transactions.
func (b *loadBench) blockAppliers(ctx context.Context, replicas []string, lag time.Duration,
	isReady func(context.Context) error) error {
	servers := b.lab.Servers
	for _, n := range replicas {
		db := servers.open(n)
		defer db.Close()
		conn, err := servers.openSession(ctx, db, n, "FLUSH TABLES WITH READ LOCK")
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	if err := sleepContext(ctx, lag); err != nil || isReady == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	if err := WaitUntil(ctx, "another replica has caught up", isReady); err != nil {
		return fmt.Errorf("%w; use a lower --rate than %d", err, b.options.Sysbench.Rate)
	}
	return nil
}

// calibrateRate sets the sysbench rate, unless the user specified one, to half of the primary's
// maximum throughput with the measuring clients running. At that rate a replica can keep up, and
// can also catch up.
func (b *loadBench) calibrateRate(ctx context.Context) error {
	if b.options.Sysbench.Rate > 0 {
		return nil
	}
	c, err := b.startClients(ctx)
	if err != nil {
		return err
	}
	defer c.Stop()
	r, err := b.lab.Sysbench.Measure(ctx, b.options.Sysbench, calibrationDuration)
	if err != nil {
		return fmt.Errorf("calibrate sysbench: %w", err)
	}
	b.options.Sysbench.Rate = max(int(r.TPS()/2), 1)
	fmt.Fprintf(b.progress, "sysbench reaches %.0f transactions per second, and is limited to %d\n", r.TPS(), b.options.Sysbench.Rate)
	return nil
}
