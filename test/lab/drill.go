package lab

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/test/lab/load"
)

// Times of one run of a drill.
const (
	warmUp    = time.Second      // the load runs so long before anything breaks
	afterMove = time.Second      // and so long after clients were led elsewhere
	stay      = 4 * time.Second  // how long a fault lasts that must move nothing
	afterHeal = 2 * time.Second  // the load goes on so long after the heal
	moveLimit = 90 * time.Second // nobody takes over any more after that
)

// Drill breaks one thing under load, waits for what follows, heals it under
// load, waits until the lab is as before, and judges what the clients saw. The
// target may be empty: then it is the one that the fault is made for.
func (l *Lab) Drill(ctx context.Context, f Fault, target string, o load.Options) (Verdict, error) {
	if err := l.WaitSteady(ctx); err != nil {
		return Verdict{}, fmt.Errorf("before %s: %w", f.Name, err)
	}
	primary, err := l.Agents.Primary(ctx)
	if err != nil {
		return Verdict{}, err
	}
	if target == "" {
		if target, err = l.Faults.Target(ctx, f); err != nil {
			return Verdict{}, err
		}
	}

	c, err := l.Load.Start(ctx, o)
	if err != nil {
		return Verdict{}, err
	}
	defer c.Stop()
	began := clock.Now().Add(-c.Now())
	span, err := l.breakAndHeal(ctx, c, f, target, primary)
	if err != nil {
		return Verdict{}, fmt.Errorf("%s at %s: %w", f.Name, target, err)
	}
	j := c.Stop()
	if l.Manager == ByBaton {
		if err := l.Settle(ctx); err != nil {
			return Verdict{}, fmt.Errorf("after %s at %s was healed: %w", f.Name, target, err)
		}
	}

	v, err := l.Load.Judge(ctx, j, span, ShortestTerm)
	v.began = began
	return v, err
}

// breakAndHeal is the part of a drill for which the load runs.
func (l *Lab) breakAndHeal(ctx context.Context, c *load.Client, f Fault, target, primary string) (Span, error) {
	ctx, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	if _, err := c.Until(ctx, warmUp, func(load.Ack) bool { return true }); err != nil {
		return Span{}, fmt.Errorf("before anything was broken: %w", err)
	}
	span := Span{Broken: c.Now()}
	if err := l.Faults.Inject(ctx, f, target); err != nil {
		return Span{}, err
	}
	settled, elsewhere := stay, false
	if f.Moves && target == primary {
		first, err := c.Until(ctx, span.Broken, func(a load.Ack) bool { return l.nodeOf(a.Server) != primary })
		if err != nil {
			return Span{}, fmt.Errorf("no other server than %s took over: %w", primary, err)
		}
		settled, elsewhere = first.Acked-span.Broken+afterMove, true
	}

	if f.Stops {
		if err := letPass(ctx, settled); err != nil {
			return Span{}, err
		}
	} else if _, err := c.Until(ctx, span.Broken+settled,
		func(a load.Ack) bool { return !elsewhere || l.nodeOf(a.Server) != primary }); err != nil {
		return Span{}, fmt.Errorf("while %s was broken: %w", f.Name, err)
	}

	span.Healed = c.Now()
	if _, err := l.Faults.Heal(ctx); err != nil {
		return Span{}, err
	}
	if err := c.UntilEach(ctx, span.Healed+afterHeal); err != nil {
		return Span{}, fmt.Errorf("after the heal: %w", err)
	}
	return span, nil
}

// Span says when, on the load's clock, something was broken and healed.
type Span struct{ Broken, Healed time.Duration }

// WholeRun counts everything.
func WholeRun() Span { return Span{Healed: math.MaxInt64} }
