package candidate

import (
	"cmp"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	// unknownTime ranks a node whose time cannot be estimated after all whose time can.
	unknownTime = time.Duration(1 << 62)
	// blockedTime is added for a blocked applier. It is about what such a candidate costs at worst:
	// the session in its way is ended, or the candidate is replaced as stalled.
	blockedTime = 10 * time.Second
)

// compareByLeftToApply puts the node first that needs less time before it can serve. Times count in
// whole seconds, because finer differences are noise. Within a second, the number of transactions
// decides, and then the work already done in the current one.
func (f *field) compareByLeftToApply(a, b *runner) (int, string) {
	ta, tb := f.applyTime(a), f.applyTime(b)
	x, y := f.leftToApply(a), f.leftToApply(b)
	byTime, byCount := cmp.Compare(ta, tb), cmp.Compare(x, y)
	switch {
	case byTime != 0 && (byTime != byCount || a.isMeasured() || b.isMeasured()):
		return byTime, fmt.Sprintf("it needs %s to apply, not %s", describeTime(max(ta, tb)), describeTime(min(ta, tb)))
	case byCount != 0:
		return byCount, fmt.Sprintf("%d transactions to apply, not %d", max(x, y), min(x, y))
	}
	wa, wb := a.workDone(), b.workDone()
	return cmp.Or(cmp.Compare(wb.Rows, wa.Rows), cmp.Compare(int(wb.Seconds), int(wa.Seconds))),
		"it has applied less of the current transaction"
}

func (f *field) leftToApply(r *runner) uint64 { return f.known.Ahead(r.Server.Executed) }

// applyTime is the time that r needs, corrected by what other replicas have found out: a
// transaction that is slow there will be slow on r, too, unless r's own rate shows otherwise.
func (f *field) applyTime(r *runner) time.Duration {
	longest := f.ownApplyTime(r)
	for _, other := range f.runners {
		current := other.workDone()
		if other == r || current.State == "" || !other.up() || !other.Server.Executed.Contains(r.Server.Executed) {
			continue
		}
		// A rate in bytes or rows predicts row changes, but not DDL.
		t := f.ownApplyTime(other)
		hasRate := r.workDone().RowRate > 0 || r.Server.Replica.Backlog.ByteRate > 0 && f.leftToApply(r) > f.leftToApply(other)
		if !hasRate || current.TotalRows == 0 || t == unknownTime {
			longest = max(longest, t)
		}
	}
	return longest
}

// ownApplyTime is the estimate from r's own fact, in whole seconds.
func (f *field) ownApplyTime(r *runner) time.Duration {
	s := r.Server
	var blocked time.Duration
	if state := s.Replica.Backlog.Current.State; state != "" && r.workDone().State == "" && f.leftToApply(r) > 0 {
		s.Replica.Backlog.Current, blocked = cluster.LongTransaction{}, blockedTime
	}
	t, known := s.ApplyTime(f.known)
	if !known {
		return unknownTime
	}
	return (t + blocked).Truncate(time.Second)
}

// workDone is the long transaction in which r's applier advances; zero if there is none.
func (r *runner) workDone() cluster.LongTransaction {
	if t := r.Server.Replica.Backlog.Current; t.IsWorking() && t.State != cluster.ApplierRollback {
		return t
	}
	return cluster.LongTransaction{}
}

// isMeasured reports whether r's estimate rests on more than a count of transactions.
func (r *runner) isMeasured() bool {
	b := r.Server.Replica.Backlog
	return b.Bytes > 0 || b.Current.State != ""
}

func describeTime(t time.Duration) string {
	switch t {
	case unknownTime:
		return "an unknown time"
	case 0:
		return "less than 1s"
	}
	return "about " + t.String()
}
