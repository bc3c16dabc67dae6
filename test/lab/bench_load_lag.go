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
	// currentLag is the most by which a replica that counts as current is behind.
	currentLag = 100 * time.Millisecond
	// calibration is the length of the unlimited run from which sysbench's rate is derived.
	calibration = 3 * time.Second
	// slowWritersFlag is the option of `baton switchover` that throttles the writers.
	slowWritersFlag = "--slow-writers"
)

// The outcomes of a switchover.
const (
	outcomeDone       = "done"
	outcomeRefused    = "refused"
	outcomeRolledBack = "rolled back"
)

// outage measures each fault without sysbench, and under sysbench with one lagging replica.
func (b *loadBench) outage(ctx context.Context) error {
	l := b.lab
	if err := b.calibrate(ctx); err != nil {
		return err
	}
	for _, f := range b.options.Faults {
		idle := func(ctx context.Context, c *load.Client, primary string) (Span, error) {
			return l.breakAndHeal(ctx, c, f, primary, primary)
		}
		lagging := func(ctx context.Context, c *load.Client, primary string) (Span, error) {
			replicas := l.replicasOf(primary)
			if err := b.holdBack(ctx, replicas[:1], outageLag, func(ctx context.Context) error {
				began := time.Now()
				err := l.Replication.following(ctx, replicas[1], primary)
				if took := time.Since(began); err == nil && took > currentLag {
					err = fmt.Errorf("%s needs %s to catch up", replicas[1], took.Round(time.Millisecond))
				}
				return err
			}); err != nil {
				return Span{}, err
			}
			return idle(ctx, c, primary)
		}
		for range b.options.Runs {
			s, err := b.trial(ctx, false, idle)
			if err != nil {
				return fmt.Errorf("%s without sysbench: %w", f.Name, err)
			}
			b.record(MeasureOutage, f.Name, "idle", "ms", s)
			if s, err = b.trial(ctx, true, lagging); err != nil {
				return fmt.Errorf("%s under sysbench: %w", f.Name, err)
			}
			b.record(MeasureOutage, f.Name, "sysbench", "ms", s)
		}
	}
	return nil
}

// lag measures switchovers under sysbench while all replicas lag.
func (b *loadBench) lag(ctx context.Context) error {
	if err := b.calibrate(ctx); err != nil {
		return err
	}
	for range b.options.Runs {
		for _, lag := range b.options.Lags {
			for _, variant := range []struct {
				name  string
				flags []string
			}{{"default", nil}, {"slow writers", []string{slowWritersFlag}}} {
				s, err := b.switchover(ctx, true, lag, variant.flags...)
				if err != nil {
					return fmt.Errorf("switchover (%s) at a lag of %s: %w", variant.name, lag, err)
				}
				b.record(MeasureLag, lag.String(), variant.name, "ms", s)
			}
		}
	}
	return nil
}

// switchover measures one `baton switchover`, from the request until the clients have written again.
func (b *loadBench) switchover(ctx context.Context, withSysbench bool, lag time.Duration, flags ...string) (Sample, error) {
	var took time.Duration
	var outcome, detail string
	s, err := b.trial(ctx, withSysbench, func(ctx context.Context, c *load.Client, primary string) (span Span, err error) {
		if lag > 0 {
			if err := b.holdBack(ctx, b.lab.replicasOf(primary), lag, nil); err != nil {
				return span, err
			}
		}
		span.Broken = c.Now()
		failure := b.lab.Agents.Switchover(ctx, "", flags...)
		took = c.Now() - span.Broken
		if outcome = outcomeOf(failure); outcome == "" {
			return span, failure
		} else if failure != nil {
			detail = failure.Error()
		}
		err = b.awaitWrites(ctx, c, afterMove)
		span.Healed = c.Now()
		return span, err
	})
	s.Outcome, s.Detail, s.TookMS = outcome, detail, milliseconds(took)
	return s, err
}

// outcomeOf interprets the exit code of `baton switchover`. It returns "" if the command itself failed.
func outcomeOf(err error) string {
	if err == nil {
		return outcomeDone
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return map[int]string{1: outcomeRolledBack, 3: outcomeRefused}[exit.ExitCode()]
	}
	return ""
}

// replicasOf returns the other data nodes.
func (l *Layout) replicasOf(primary string) []string {
	return slices.DeleteFunc(l.DataNodes(), func(n string) bool { return n == primary })
}

// holdBack blocks the appliers of replicas with a read lock, as a backup does, for the
// given time and then until isReady, if given, succeeds. The replicas still receive and acknowledge.
func (b *loadBench) holdBack(ctx context.Context, replicas []string, lag time.Duration,
	isReady func(context.Context) error) error {
	servers := b.lab.Servers
	for _, n := range replicas {
		db := servers.open(n)
		defer db.Close()
		conn, err := servers.session(ctx, db, n, "FLUSH TABLES WITH READ LOCK")
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	if err := letPass(ctx, lag); err != nil || isReady == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	if err := Until(ctx, "another replica is current", isReady); err != nil {
		return fmt.Errorf("%w; use a lower --rate than %d", err, b.options.Sysbench.Rate)
	}
	return nil
}

// calibrate sets sysbench's rate, unless it is given, to half of what the primary commits
// beside the measuring clients. A replica can then keep up, and catch up.
func (b *loadBench) calibrate(ctx context.Context) error {
	if b.options.Sysbench.Rate > 0 {
		return nil
	}
	c, err := b.startClients(ctx)
	if err != nil {
		return err
	}
	defer c.Stop()
	r, err := b.lab.Sysbench.Measure(ctx, b.options.Sysbench, calibration)
	if err != nil {
		return fmt.Errorf("calibrate sysbench: %w", err)
	}
	b.options.Sysbench.Rate = max(int(r.TPS()/2), 1)
	fmt.Fprintf(b.progress, "sysbench reaches %.0f transactions per second, and is limited to %d\n", r.TPS(), b.options.Sysbench.Rate)
	return nil
}
