package compare

import (
	"context"
	"time"
)

// compareWithoutKey compares a table that cannot be read in ranges. One statement reads the whole
// table, and groups the rows by their hash. A write then affects only one or two groups, so each
// group matches in some attempt even though the whole table never does.
//
// It first compares limited row counts. They reveal an emptied table even if it is too large for a
// quick run, or if writers interrupt every long read.
func (t *tableComparison) compareWithoutKey(ctx context.Context, rowLimit int64) (complete bool, err error) {
	q := t.request(opCount)
	if q.Limit = sampleSizes[1]; t.run.options.Quick {
		q.Limit, q.TimeLimit = rowLimit, max(t.run.options.QuickTime/4, 2*time.Second)
	}
	both, err := t.servers.askBoth(ctx, q)
	if err != nil {
		return false, err
	}
	if max(countRows(both[primary]), countRows(both[replica])) >= q.Limit {
		if err := t.settleGroups(ctx, q, findMismatches(both, [2]int64{})); err != nil || t.run.options.Quick {
			return false, err
		}
	}
	q.Op = opBuckets
	groups, rows, err := t.readGroups(ctx, q)
	if err == nil {
		err = t.settleGroups(ctx, q, groups)
	}
	if err != nil {
		return false, err
	}
	t.addRows(rows)
	return true, nil
}

// readGroups returns the groups that must be read again. If the table has changed meanwhile, these
// include the matching groups; see dismissStable.
func (t *tableComparison) readGroups(ctx context.Context, q Request) (groups []*suspect, rows int64, err error) {
	since, err := t.servers.primaryStatus(ctx)
	if err != nil {
		return nil, 0, err
	}
	both, err := onBoth(func(s side) (Response, error) { return t.servers.askAfter(ctx, s, since, q) })
	if err != nil {
		return nil, 0, err
	}
	groups = findMismatches(both, [2]int64{})
	logged, err := t.servers.changesSince(ctx, since, q)
	if !logged.RowsKnown || logged.RowImages > 0 {
		onReplica := newSample(both[replica]).byKey
		for _, it := range both[primary].Items {
			if onReplica[it.Key.id()] == it.content {
				groups = append(groups, &suspect{key: it.Key, content: [2]content{it.content, it.content}})
			}
		}
	}
	return groups, countRows(both[primary]), err
}

// dismissStable dismisses the groups that match with the same content as in the previous attempt.
// One match is not enough: a new duplicate that only one server shows can hide a missing row.
func dismissStable(groups []*suspect, samples [2][]sample) {
	for _, g := range groups {
		now := [2]content{samples[primary][0].byKey[g.key.id()], samples[replica][0].byKey[g.key.id()]}
		g.dismissed, g.content = now[primary] == now[replica] && now == g.content, now
	}
}

// settleGroups records at most one difference, because a group has no meaning for the operator.
func (t *tableComparison) settleGroups(ctx context.Context, q Request, groups []*suspect) error {
	err := t.settle(ctx, q, groups)
	var missing, extra int64
	for _, group := range groups {
		if group.isProven() && group.kind() != ExtraRows {
			missing += group.distance()
		}
		if group.isProven() && group.kind() != MissingRows {
			extra += group.distance()
		}
	}
	found := Difference{Kind: ChangedRows, Rows: max(missing, extra), Detail: "the table has no usable key, so the rows cannot be named"}
	switch {
	case found.Rows == 0:
		return err
	case extra == 0:
		found.Kind = MissingRows
	case missing == 0:
		found.Kind = ExtraRows
	}
	if t.result.HasDataDifference() { // from a smaller count
		t.result.Differences = t.result.Differences[:len(t.result.Differences)-1]
	}
	t.result.Differences = append(t.result.Differences, found)
	return err
}
