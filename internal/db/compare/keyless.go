package compare

import (
	"context"
	"slices"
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

// sumDistances returns how many rows the replica lacks, and how many only it has, in the included groups.
func sumDistances(groups []*suspect, isIncluded func(*suspect) bool) (missing, extra int64) {
	for _, group := range groups {
		if isIncluded(group) && group.kind() != ExtraRows {
			missing += group.distance()
		}
		if isIncluded(group) && group.kind() != MissingRows {
			extra += group.distance()
		}
	}
	return missing, extra
}

// exceedingWrites returns the mismatched groups whose kind of difference the concurrent writes cannot
// have caused. Without a key, the log tells only how many rows have changed. Missing and extra rows
// each need their own proof: many missing rows do not prove that one extra row is more than a new insert.
func exceedingWrites(mismatched, all []*suspect, rowImages int64) []*suspect {
	if rowImages == 0 {
		return mismatched
	}
	missing, extra := sumDistances(mismatched, func(s *suspect) bool { return !s.differsOnlyInFormat() })
	provenMissing, provenExtra := sumDistances(all, (*suspect).isProven)
	hasMissing, hasExtra := missing > rowImages || provenMissing > 0, extra > rowImages || provenExtra > 0
	return slices.DeleteFunc(mismatched, func(s *suspect) bool {
		switch {
		case s.differsOnlyInFormat():
			return !hasMissing && !hasExtra
		case s.kind() == MissingRows:
			return !hasMissing
		case s.kind() == ExtraRows:
			return !hasExtra
		}
		return !hasMissing || !hasExtra
	})
}

// settleGroups records at most one difference, because a group has no meaning for the operator.
func (t *tableComparison) settleGroups(ctx context.Context, q Request, groups []*suspect) error {
	err := t.settle(ctx, q, groups)
	missing, extra := sumDistances(groups, (*suspect).isProven)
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
