package compare

import (
	"context"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// This file decides whether a mismatch is a difference. One attempt has three steps:
//
//  1. Read the primary's position.
//  2. On each server, wait until everything up to that position is committed, and then read.
//  3. Read the primary's binary log from that position to its current end.
//
// Each read saw all transactions before the position, and an unknown subset of those in step 3. If
// none of those changes a row, a correct replica has returned the same row as the primary. Reading
// the primary twice would not show this, because a row can change and then change back.

const (
	// requiredProofs is two, because some versions report the GTID of an XA COMMIT or of DDL a moment
	// before the change is visible.
	requiredProofs = 2
	// minAttempts applies even if the attempts take longer than Options.StallTimeout.
	minAttempts = 6
	// maxSamples is how often one attempt reads rows that have mismatched several times.
	maxSamples = 16
)

// suspect is a row or group of rows for which the servers have returned different content.
type suspect struct {
	key       key
	content   [2]content
	rowNumber int64 // in the scan of the primary, or of the replica for an extra row
	dismissed bool
	proofs    int
}

func (s *suspect) isProven() bool  { return !s.dismissed && s.proofs >= requiredProofs }
func (s *suspect) isSettled() bool { return s.dismissed || s.isProven() }

func (s *suspect) kind() DifferenceKind {
	switch p, r := s.content[primary].Rows, s.content[replica].Rows; {
	case p > r:
		return MissingRows
	case p < r:
		return ExtraRows
	}
	return ChangedRows
}

// distance returns a lower bound for the number of row images that could explain the mismatch.
func (s *suspect) distance() int64 {
	surplus := s.content[primary].Rows - s.content[replica].Rows
	return max(surplus, -surplus, 1)
}

func (s *suspect) differsOnlyInFormat() bool {
	return s.kind() == ChangedRows && s.content[primary].LooseDigest != "" && s.content[primary].LooseDigest == s.content[replica].LooseDigest
}

// sample is the result of one read.
type sample struct {
	byKey map[string]content
	inUse bool
}

func newSample(a Response) sample {
	s := sample{byKey: make(map[string]content, len(a.Items)), inUse: a.InUse}
	for _, it := range a.Items {
		s.byKey[it.Key.id()] = it.content
	}
	return s
}

func findMismatches(both [2]Response, rowsBefore [2]int64) (suspects []*suspect) {
	unmatched := newSample(both[replica]).byKey
	for i, it := range both[primary].Items {
		id := it.Key.id()
		if unmatched[id] != it.content {
			suspects = append(suspects, &suspect{key: it.Key, rowNumber: rowsBefore[primary] + int64(i)})
		}
		delete(unmatched, id)
	}
	for i, it := range both[replica].Items {
		if _, isExtra := unmatched[it.Key.id()]; isExtra {
			suspects = append(suspects, &suspect{key: it.Key, rowNumber: rowsBefore[replica] + int64(i)})
		}
	}
	return suspects
}

// repeatAttempts calls attempt with a new status of the primary until it reports that it is done.
func (t *tableComparison) repeatAttempts(ctx context.Context, onTimeout error, attempt func(n int, since serverStatus) (done bool, err error)) error {
	for n, started := 0, time.Now(); n < minAttempts || time.Since(started) < t.run.options.StallTimeout; n++ {
		if t.servers.isHeld && n > requiredProofs {
			return errChangedSinceHold // a further attempt would find the same changes
		}
		clock.Sleep(ctx, time.Duration(min(n, 10))*5*time.Millisecond)
		since, err := t.servers.primaryStatus(ctx)
		if err != nil {
			return err
		}
		if done, err := attempt(n, since); done || err != nil {
			return err
		}
	}
	return onTimeout
}

// compareDefinitions returns both definitions and their proven differences.
func (t *tableComparison) compareDefinitions(ctx context.Context) (both [2]definition, found []Difference, err error) {
	name, info := t.result.Table, t.servers.info
	read := func(after serverStatus) (err error) {
		both, err = t.servers.describe(ctx, name, after)
		found = diffDefinitions(both, info[primary].Version == info[replica].Version)
		return err
	}
	if err := read(serverStatus{}); err != nil || found == nil {
		return both, nil, err
	}
	proofs := 0
	err = t.repeatAttempts(ctx, errSchemaChanged, func(_ int, since serverStatus) (bool, error) {
		if err := read(since); err != nil || found == nil {
			return true, err
		}
		logged, err := t.servers.changesSince(ctx, since, Request{Table: name})
		if logged.SchemaUnchanged {
			proofs++
		}
		return proofs == requiredProofs, err
	})
	return both, found, err
}

var errRowsChanging = notCompared(RowsChanging, "some rows did not match, but concurrent writes can be the cause: try again when the table has fewer writes")

// settle repeats the read q until each suspect is dismissed or proven.
func (t *tableComparison) settle(ctx context.Context, q Request, suspects []*suspect) error {
	if len(suspects) == 0 {
		return nil
	}
	open := slices.Clone(suspects)
	removeSettled := func() (done bool) {
		open, q.Keys = slices.DeleteFunc(open, (*suspect).isSettled), nil
		if q.Op == opRows {
			for _, s := range open {
				q.Keys = append(q.Keys, s.key)
			}
		}
		return len(open) == 0
	}
	removeSettled()
	return t.repeatAttempts(ctx, errRowsChanging, func(n int, since serverStatus) (bool, error) {
		// Every second attempt reads only once, because a proof needs a short interval.
		count, dismiss := 1, dismissMatching
		if q.Op == opBuckets {
			dismiss = dismissStable
		} else if n >= requiredProofs && n%2 == 0 {
			count = maxSamples
		}
		samples, err := onBoth(func(s side) ([]sample, error) { return t.readSamples(ctx, s, since, q, count) })
		if err != nil {
			return false, err
		}
		if dismiss(open, samples); removeSettled() {
			return true, nil
		}
		logged, err := t.servers.changesSince(ctx, since, q)
		if err == nil {
			err = t.checkDefinitions(ctx)
		}
		if err != nil {
			return false, err
		}
		if t.servers.isHeld && q.Op == opRows {
			dismissChangedSinceHold(open, logged)
		}
		found := unexplained(open, logged, q.Op == opRows, [2]bool{samples[primary][0].inUse, samples[replica][0].inUse})
		if q.Op != opRows {
			found = exceedingWrites(found, suspects, logged.RowImages)
		}
		for _, s := range found {
			if s.proofs++; s.differsOnlyInFormat() {
				s.dismissed, t.result.Reason = true, VersionFormat
				t.result.Detail = "the two server versions print some JSON numbers differently: compare again when the versions are equal"
			}
		}
		return removeSettled(), nil
	})
}

// readSamples reads at least once, and up to count times if the reads are short.
func (t *tableComparison) readSamples(ctx context.Context, from side, since serverStatus, q Request, count int) (samples []sample, err error) {
	for spent := time.Duration(0); len(samples) < count && spent < chunkTime; {
		a, err := t.servers.askAfter(ctx, from, since, q)
		if err != nil {
			return nil, err
		}
		if a.Truncated {
			return nil, notCompared(ReadFailed, "on the %s, the index %s returns more rows than keys: run CHECK TABLE", from, t.plan.Index)
		}
		samples, spent = append(samples, newSample(a)), spent+a.Elapsed
	}
	return samples, nil
}

// dismissMatching dismisses the suspects for which both servers have shown the same content. It need
// not be at the same time: a row that changes constantly passes through the same values on both.
func dismissMatching(suspects []*suspect, samples [2][]sample) {
	for _, s := range suspects {
		id := s.key.id()
		s.content = [2]content{samples[primary][0].byKey[id], samples[replica][0].byKey[id]}
		s.dismissed = slices.ContainsFunc(samples[primary], func(p sample) bool {
			return slices.ContainsFunc(samples[replica], func(r sample) bool { return p.byKey[id] == r.byKey[id] })
		})
	}
}

// unexplained returns the suspects whose mismatch the logged changes cannot have caused. Without a
// key, exceedingWrites must check them too.
func unexplained(suspects []*suspect, logged changes, byKey bool, inUse [2]bool) (found []*suspect) {
	if !logged.RowsKnown || byKey && len(logged.Keys) != len(suspects) {
		return nil
	}
	for i, s := range suspects {
		// MyISAM shows appended rows only when the statement releases the table, which is after its commit.
		canBeHidden := s.kind() == MissingRows && inUse[replica] || s.kind() == ExtraRows && inUse[primary]
		if canBeHidden || s.content[primary] == s.content[replica] || byKey && logged.Keys[i] {
			continue
		}
		found = append(found, s)
	}
	return found
}
