package sim

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// txnCost holds the duration of each stage of a transaction. It is zero for a small transaction.
type txnCost struct {
	commit   time.Duration // time for the source to write it to the binlog; blocks other commits
	transfer time.Duration // time to send it to a replica; later transactions are not acknowledged meanwhile
	apply    time.Duration
}

// largeTxnState is a server's work in progress on large transactions. A crash resets it.
type largeTxnState struct {
	committing     bool
	applyingSince  int64 // when the applier began a large transaction; 0 if it is not applying one
	receivingSince int64 // when a large transfer began; 0 if none is in progress
	rollbackEndsAt int64 // when the rollback of a partially received transaction ends
}

// The rates at which the server's statistics report progress on a large transaction.
const (
	rowsPerSecond  = 10_000
	bytesPerRow    = 200
	progressPeriod = 500 * time.Millisecond
)

// commitLarge simulates a client that commits a large transaction.
func (s *server) commitLarge(z txnCost) {
	w, life := s.w, s.incarnation
	s.trace("large commit started: %+v", z)
	s.large.committing = true
	w.loadUntil = max(w.loadUntil, w.now+int64(z.commit+z.transfer))
	var finish func()
	finish = func() {
		switch {
		case !s.up || s.incarnation != life || s.stopping:
			return
		case s.hung:
			w.scheduleAfter(50*ms, finish)
			return
		}
		s.large.committing = false
		v := &clientWrite{n: len(w.writes), size: z}
		w.writes = append(w.writes, v)
		s.commitTxn(v, 0, func(ok bool) {
			if ok && s.h.gateAllowsResponses() && s.isResponsive() {
				w.acknowledge(v, s.h)
			}
		})
	}
	w.scheduleAfter(z.commit, finish)
}

func (t txn) cost() txnCost {
	if t.write == nil {
		return txnCost{}
	}
	return t.write.size
}

// nextBatch returns the index in the source's log at which the next batch ends, and how long its
// transfer takes. A large transaction is sent in its own batch.
func (s *server) nextBatch() (until int, transfer time.Duration) {
	r := &s.replica
	log := r.source.srv.log
	if transfer = log[r.nextIndex].cost().transfer; transfer > 0 {
		s.large.receivingSince = s.w.now
		s.w.loadUntil = max(s.w.loadUntil, s.w.now+int64(transfer))
		return r.nextIndex + 1, transfer
	}
	for until = r.nextIndex; until < len(log) && log[until].cost().transfer == 0; {
		until++
	}
	return until, 0
}

// abandonTransfer starts the rollback of a partially received transaction, if there is one.
func (s *server) abandonTransfer() {
	if since := s.large.receivingSince; since != 0 {
		s.large.receivingSince, s.large.rollbackEndsAt = 0, s.w.now+min((s.w.now-since)/2, int64(3*time.Second))
		s.w.loadUntil = max(s.w.loadUntil, s.large.rollbackEndsAt)
	}
}

// afterRollback runs a statement that stops the applier, after the applier's rollback has finished.
func (s *server) afterRollback(do func() error, done func(error)) {
	s.abandonTransfer()
	if s.w.now >= s.large.rollbackEndsAt {
		done(do())
		return
	}
	life := s.incarnation
	s.w.scheduleAt(s.large.rollbackEndsAt, func() {
		if s.incarnation != life || !s.isResponsive() {
			done(errServerDown)
			return
		}
		done(do())
	})
}

// beginApplying returns the extra time needed to apply the next transaction because of its size.
// While a promotion waits for the transaction, the agent reports the applied rows, as in
// production.
func (s *server) beginApplying() time.Duration {
	w, took := s.w, s.replica.relay[0].cost().apply
	if took == 0 {
		return 0
	}
	began := w.now
	s.large.applyingSince = began
	var report func()
	report = func() {
		if s.large.applyingSince != began {
			return
		}
		w.scheduleAfter(progressPeriod, report)
		a := s.h.agent
		if a == nil || !s.isApplyingLarge() {
			return
		}
		if r := a.n.Cache.Record; r.Phase == cluster.PhasePromoting && (r.Primary == s.h.name || r.Source == s.h.name) &&
			!s.executedGTIDs().Contains(r.Required) {
			a.deliver(func() { a.stepExecutor.ReportProgress(fmt.Sprintf("%d rows so far", s.backlog().Current.Rows)) })
		}
	}
	w.scheduleAfter(progressPeriod, report)
	return took
}

func (s *server) isApplyingLarge() bool {
	return s.isResponsive() && s.large.applyingSince != 0 && !s.applierBroken && len(s.replica.relay) > 0
}

func rowsIn(d time.Duration) uint64 { return uint64(d.Seconds() * rowsPerSecond) }

// backlog returns the relay log backlog as the agent can observe it.
func (s *server) backlog() (b cluster.Backlog) {
	if s.w.loadUntil == 0 {
		return b
	}
	for _, t := range s.replica.relay {
		b.Bytes += (1 + rowsIn(t.cost().apply)) * bytesPerRow
	}
	if elapsed := time.Duration(s.w.now - s.large.applyingSince); s.isApplyingLarge() && elapsed >= progressPeriod {
		total := rowsIn(s.replica.relay[0].cost().apply)
		b.Current = cluster.LongTransaction{State: cluster.ApplierRows, Seconds: elapsed.Seconds(),
			Bytes: total * bytesPerRow, Rows: rowsIn(elapsed), TotalRows: total, RowRate: rowsPerSecond}
	}
	return b
}
