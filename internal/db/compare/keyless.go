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
		if err := t.settleGroups(ctx, q, both); err != nil || t.run.options.Quick {
			return false, err
		}
	}
	q.Op = opBuckets
	if both, err = t.servers.askBoth(ctx, q); err != nil {
		return false, err
	}
	if err := t.settleGroups(ctx, q, both); err != nil {
		return false, err
	}
	t.addRows(countRows(both[primary]) - t.result.Rows)
	return true, nil
}

// settleGroups records at most one difference, because a group has no meaning for the operator.
func (t *tableComparison) settleGroups(ctx context.Context, q Request, both [2]Response) error {
	groups := findMismatches(both, [2]int64{})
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
