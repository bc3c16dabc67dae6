package sqlbase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// answer says what came of a probe that began then.
func answer(began time.Time, err error) db.ProbeResult {
	a := db.ProbeResult{Verdict: db.VerdictOK, Duration: time.Since(began)}
	if err != nil {
		a.Verdict, a.Detail = Verdict(err), err.Error()
	}
	if a.Verdict == db.VerdictDenied || a.Verdict == db.VerdictBadStatement {
		a.RefusalReason = a.Detail
	}
	return a
}

// ReadProbe implements db.Prober.
func (s *Server) ReadProbe(ctx context.Context) db.ProbeResult {
	began := time.Now()
	return answer(began, s.Read.Use(ctx, func(l *Link) error {
		_, err := l.Value(ctx, "SELECT 1")
		return err
	}))
}

// writeProbe is the one write that may be under way. A commit that waits for an
// acknowledgement is not given up: a broken connection would not end it, and
// the next probe would only queue up behind it.
type writeProbe struct {
	held *Shared
	// standIn makes the write where the server turns the account of held away; nil:
	// nobody does. One account's trouble is not to hide whether writes work.
	standIn      *Shared
	standInWrite func(context.Context, *Link) error

	mu      sync.Mutex
	pending *pendingWrite
	closed  bool
	running sync.WaitGroup
}

type pendingWrite struct {
	cancel context.CancelFunc
	thread uint64        // the server's number of its connection; 0 while connecting
	done   chan struct{} // closed once what follows is set

	err     error
	refused error // why the first account did not write; nil if it did
}

// answer is what came of the write, as one that began then.
func (p *pendingWrite) answer(began time.Time, err error) db.ProbeResult {
	a := answer(began, err)
	if p.ended() && p.refused != nil {
		a.RefusalReason = p.refused.Error()
	}
	return a
}

// WriteProbe implements db.Prober.
func (s *Server) WriteProbe(ctx context.Context) db.ProbeResult {
	return s.probeWriting(ctx, &s.write, func(ctx context.Context, l *Link) error {
		// Each connection has a row of its own, so that a write that hangs, of an
		// earlier agent too, is not taken for a lock that somebody else holds;
		// should two have the same one, the next is tried.
		row := l.ID % probeRows
		err := writeRow(ctx, l, row)
		if Verdict(err) == db.VerdictLockWait {
			err = writeRow(ctx, l, (row+1)%probeRows)
		}
		return err
	})
}

// BusinessProbe implements db.Prober.
func (s *Server) BusinessProbe(ctx context.Context, statement string) db.ProbeResult {
	return s.probeWriting(ctx, &s.business, func(ctx context.Context, l *Link) error {
		return redactUser(l.Exec(ctx, statement))
	})
}

// probeWriting has the server write, and says how far it came in the time.
func (s *Server) probeWriting(ctx context.Context, w *writeProbe, write func(context.Context, *Link) error) db.ProbeResult {
	began := time.Now()
	// A part of the time is kept for asking where a write is stuck.
	writing := ctx
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		writing, cancel = context.WithDeadline(ctx, began.Add(deadline.Sub(began)*7/10))
		defer cancel()
	}

	for {
		p, fresh := w.start(write)
		if p == nil {
			return answer(began, errClosed)
		}
		before := p.ended()
		err := p.wait(writing)
		if !p.ended() {
			return s.whyStuck(ctx, began, w, p)
		}
		w.forget(p)
		if fresh || err == nil && !before {
			return p.answer(began, err)
		}
		// What an older write has come to, or when, does not say how the server does now.
	}
}

// start returns the write under way, or a fresh one.
func (w *writeProbe) start(write func(context.Context, *Link) error) (p *pendingWrite, fresh bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil, false
	}
	if w.pending != nil {
		return w.pending, false
	}
	ctx, cancel := context.WithCancel(context.Background())
	p = &pendingWrite{cancel: cancel, done: make(chan struct{})}
	w.pending = p
	w.running.Go(func() { w.run(ctx, p, write) })
	return p, true
}

// run writes. Its context ends with the server's Close, or when connecting
// takes too long; a write is never given up by itself.
func (w *writeProbe) run(ctx context.Context, p *pendingWrite, write func(context.Context, *Link) error) {
	defer close(p.done)
	defer p.cancel()
	by := func(held *Shared, write func(context.Context, *Link) error) error {
		return held.Use(ctx, func(l *Link) error {
			w.mu.Lock()
			p.thread = l.ID
			w.mu.Unlock()
			return write(ctx, l)
		})
	}
	p.err = by(w.held, write)
	if Verdict(p.err) == db.VerdictDenied && w.standIn != nil {
		p.refused = p.err
		p.err = by(w.standIn, w.standInWrite)
	}
}

// probeRows is how many rows the probe's table may have.
const probeRows = 250

// writeRow commits a row. It waits for no lock, or no longer than the dialect
// must: one that a backup holds is an answer.
func writeRow(ctx context.Context, l *Link, row uint64) error {
	return l.Exec(ctx, "INSERT INTO baton.probe (id, writes) VALUES (?, 1) ON DUPLICATE KEY UPDATE writes = writes + 1",
		row)
}

// writeRowFor commits a row as the agent, whom read_only may not bind: only if the
// server takes everybody's writes.
func writeRowFor(ctx context.Context, l *Link) error {
	return execWritable(ctx, l, "INSERT INTO baton.probe (id, writes) SELECT ?, 1"+whileWritable+
		" ON DUPLICATE KEY UPDATE writes = writes + 1", l.ID%probeRows)
}

// whileWritable makes an INSERT … SELECT of constants write nothing on a read-only
// server. A server that is to turn read-only waits for statements that change a table
// and have begun, so it cannot turn so between this look and the commit. MariaDB 12
// says OFF where others say 0.
const whileWritable = " FROM DUAL WHERE CONCAT(@@global.read_only) IN ('0', 'OFF')"

func execWritable(ctx context.Context, l *Link, q string, args ...any) error {
	done, err := l.Conn.ExecContext(ctx, q, args...)
	if err != nil {
		return err
	}
	if n, err := done.RowsAffected(); err == nil && n == 0 {
		return db.ErrReadOnly
	}
	return nil
}

// forget makes room for the next write.
func (w *writeProbe) forget(p *pendingWrite) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending == p {
		w.pending = nil
	}
}

func (w *writeProbe) threadOf(p *pendingWrite) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return p.thread
}

func (w *writeProbe) close() {
	w.mu.Lock()
	p := w.pending
	w.closed = true
	w.mu.Unlock()
	if p != nil {
		p.cancel()
	}
	w.running.Wait()
	_ = w.held.close()
	if w.standIn != nil {
		_ = w.standIn.close()
	}
}

func (p *pendingWrite) wait(ctx context.Context) error {
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *pendingWrite) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// whyStuck tells a commit that waits for an acknowledgement from a server that
// does not write.
func (s *Server) whyStuck(ctx context.Context, began time.Time, w *writeProbe, p *pendingWrite) db.ProbeResult {
	thread := w.threadOf(p)
	if thread == 0 {
		// It does not even connect: give it up, so that the next one begins anew.
		p.cancel()
		w.forget(p)
		return answer(began, fmt.Errorf("connect for the write: %w", context.DeadlineExceeded))
	}

	var state string
	var waiters int
	err := s.Read.Use(ctx, func(l *Link) error {
		got, err := l.Query(ctx, `SELECT id AS id, state AS state FROM information_schema.processlist
			WHERE id = ? OR state LIKE ? AND user <> 'system user'`, thread, AckWait)
		for _, row := range got {
			if Number(row["id"]) == thread {
				state = row["state"]
			}
			if strings.HasPrefix(row["state"], strings.TrimSuffix(AckWait, "%")) {
				waiters++
			}
		}
		return err
	})

	switch {
	case Verdict(err) == db.VerdictDenied:
		return answer(began, fmt.Errorf("a write is under way, and where it is stuck could not be asked: %w", err))
	case err != nil:
		a := answer(began, err)
		const silent = "the server answers neither a write nor the question where it is stuck"
		if a.Verdict = db.VerdictTimeout; errors.Is(err, context.DeadlineExceeded) {
			a.Detail = silent
		} else {
			a.Detail = silent + ": " + a.Detail
		}
		return a

	case p.ended():
		w.forget(p)
		return p.answer(began, p.err)
	case waiters > 0:
		// Commits go through the binary log one after the other, so that one
		// that waits for its acknowledgement holds up all behind it.
		return db.ProbeResult{Verdict: db.VerdictAckWait, Duration: time.Since(began), Detail: state}
	}

	if slices.Contains(s.dialect.LockWaits, state) {
		return db.ProbeResult{Verdict: db.VerdictLockWait, Duration: time.Since(began), Detail: state}
	}
	return db.ProbeResult{Verdict: db.VerdictTimeout, Duration: time.Since(began), Detail: "the write is stuck: " + cmp.Or(state, "its state is unknown")}
}
