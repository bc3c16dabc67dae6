package compare

import (
	"context"
	"slices"
	"time"
)

// sampleSizes contains the number of rows per table that a quick run has read after each round.
var sampleSizes = []int64{1000, 10_000, 100_000, 1_000_000}

// compareSample reads each table from its highest key down, where the newest rows usually are. It
// works in rounds, so that a large table cannot use up the time of the others.
func (r *run) compareSample(caller context.Context) error {
	ctx, cancel := context.WithTimeout(caller, r.options.QuickTime)
	defer cancel()
	deadline, _ := ctx.Deadline()
	isOutOfTime := func() bool { return caller.Err() == nil && !time.Now().Before(deadline) }
	r.options.StallTimeout = min(r.options.StallTimeout, r.options.QuickTime/8)

	names, err := r.prepare(ctx)
	switch {
	case err != nil && isOutOfTime() && r.progress.Throttle == ThrottleLag:
		return notCompared(ReplicaBehind, "the replica did not catch up within %v: try again later", r.options.QuickTime)
	case err != nil:
		return err
	}
	tables := make([]*tableComparison, len(names))
	for i, name := range names {
		tables[i] = r.newTable(name)
	}

	// The tables that most likely differ get the first half of the time.
	a, err := r.servers.ask(ctx, primary, Request{Op: opPriority, TimeLimit: r.options.QuickTime / 5})
	var priority []*tableComparison
	for _, name := range a.Tables {
		if i, found := slices.BinarySearchFunc(names, name, TableName.compare); found {
			priority = append(priority, tables[i])
		}
	}
	if err == nil {
		err = r.sampleInRounds(ctx, priority, time.Now().Add(time.Until(deadline)/2))
	}
	if err == nil {
		err = r.sampleInRounds(ctx, append(priority, tables...), deadline)
	}
	if isOutOfTime() {
		err = nil
	}
	for _, t := range tables {
		if !t.finished && (err == nil || len(t.result.Differences) > 0) {
			r.finishTable(t)
		}
	}
	return err
}

func (r *run) sampleInRounds(ctx context.Context, tables []*tableComparison, until time.Time) error {
	for _, size := range sampleSizes {
		for _, t := range tables {
			if t.finished || t.result.Rows >= size || time.Now().After(until) {
				continue
			}
			t.pauseAt = time.Now().Add(r.options.QuickTime / 4)
			if err := t.advance(ctx, size); err != nil {
				return err
			}
			if t.finished {
				r.finishTable(t)
			}
		}
	}
	return nil
}
