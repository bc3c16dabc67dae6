package sim

import (
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// size is how long each stage of a transaction takes. It is zero for an ordinary one.
type size struct {
	commit   time.Duration // the source copies it into the binary log; other commits wait
	transfer time.Duration // to a replica; nothing after it is acknowledged meanwhile
	apply    time.Duration
}

// largeWork is what a server does for large transactions. A crash ends it.
type largeWork struct {
	committing     bool
	applyingSince  int64 // 0: the applier is in no large transaction
	receivingSince int64 // 0: none is being received
	undoneAt       int64 // when the rollback of a half-received one ends
}

// The rates at which a large transaction's work shows in the server's statistics.
const (
	rowsPerSecond  = 10_000
	bytesPerRow    = 200
	progressPeriod = 500 * time.Millisecond
)

// commitLarge has a client commit a large transaction.
func (s *server) commitLarge(z size) {
	w, life := s.w, s.life
	s.trace("a large commit begins: %+v", z)
	s.large.committing = true
	w.loadUntil = max(w.loadUntil, w.now+int64(z.commit+z.transfer))
	var finish func()
	finish = func() {
		switch {
		case !s.up || s.life != life || s.stopping:
			return
		case s.hung:
			w.after(50*ms, finish)
			return
		}
		s.large.committing = false
		v := &write{n: len(w.writes), size: z}
		w.writes = append(w.writes, v)
		s.commit(v, 0, func(ok bool) {
			if ok && s.h.answers() && s.answers() {
				w.acknowledge(v, s.h)
			}
		})
	}
	w.after(z.commit, finish)
}

func (t txn) size() size {
	if t.write == nil {
		return size{}
	}
	return t.write.size
}

// nextBatch returns up to which index of the source's log the next packet goes, and how long its
// transfer takes. A large transaction is sent by itself.
func (s *server) nextBatch() (until int, transfer time.Duration) {
	r := &s.replica
	log := r.source.srv.log
	if transfer = log[r.next].size().transfer; transfer > 0 {
		s.large.receivingSince = s.w.now
		s.w.loadUntil = max(s.w.loadUntil, s.w.now+int64(transfer))
		return r.next + 1, transfer
	}
	for until = r.next; until < len(log) && log[until].size().transfer == 0; {
		until++
	}
	return until, 0
}

// abandonTransfer rolls back what the applier has done of a half-received transaction.
func (s *server) abandonTransfer() {
	if since := s.large.receivingSince; since != 0 {
		s.large.receivingSince, s.large.undoneAt = 0, s.w.now+min((s.w.now-since)/2, int64(3*time.Second))
		s.w.loadUntil = max(s.w.loadUntil, s.large.undoneAt)
	}
}

// afterRollback runs a statement that stops the applier, and so waits for its rollback.
func (s *server) afterRollback(do func() error, done func(error)) {
	s.abandonTransfer()
	if s.w.now >= s.large.undoneAt {
		done(do())
		return
	}
	life := s.life
	s.w.at(s.large.undoneAt, func() {
		if s.life != life || !s.answers() {
			done(errServerDown)
			return
		}
		done(do())
	})
}

// beginApplying returns how long the next transaction takes because of its size. While a
// promotion waits for it, the agent reports the rows applied, as the real one does.
func (s *server) beginApplying() time.Duration {
	w, took := s.w, s.replica.relay[0].size().apply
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
		w.after(progressPeriod, report)
		a := s.h.agent
		if a == nil || !s.isApplyingLarge() {
			return
		}
		if r := a.n.Cache.Record; r.Phase == cluster.PhasePromoting && (r.Primary == s.h.name || r.Source == s.h.name) &&
			!s.set().Contains(r.Required) {
			a.deliver(func() { a.execute.ReportProgress(fmt.Sprintf("%d rows so far", s.backlog().Current.Rows)) })
		}
	}
	w.after(progressPeriod, report)
	return took
}

func (s *server) isApplyingLarge() bool {
	return s.answers() && s.large.applyingSince != 0 && !s.jammed && len(s.replica.relay) > 0
}

func rowsIn(d time.Duration) uint64 { return uint64(d.Seconds() * rowsPerSecond) }

// backlog is what the agent can find out about the work in the relay log.
func (s *server) backlog() (b cluster.Backlog) {
	if s.w.loadUntil == 0 {
		return b
	}
	for _, t := range s.replica.relay {
		b.Bytes += (1 + rowsIn(t.size().apply)) * bytesPerRow
	}
	if elapsed := time.Duration(s.w.now - s.large.applyingSince); s.isApplyingLarge() && elapsed >= progressPeriod {
		total := rowsIn(s.replica.relay[0].size().apply)
		b.Current = cluster.LongTransaction{State: cluster.ApplierRows, Seconds: elapsed.Seconds(),
			Bytes: total * bytesPerRow, Rows: rowsIn(elapsed), TotalRows: total, RowRate: rowsPerSecond}
	}
	return b
}
