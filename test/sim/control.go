package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// database is a host's server as package execute wants it.
type database struct{ a *agent }

// Session is of one life of the server.
func (d database) Session(ctx context.Context) (db.Session, error) {
	s := control{a: d.a, life: d.a.h.srv.life}
	return s, s.do(ctx, func(*server) error { return nil })
}

func (database) EnsureSchema(context.Context) error { return nil }

// WriteMarker writes the first transaction of an epoch, and waits until it is acknowledged.
func (d database) WriteMarker(ctx context.Context, epoch cluster.Epoch, _ cluster.NodeName) error {
	srv := d.a.h.srv
	s := control{a: d.a, life: srv.life}
	committed, broken := false, false
	err := s.do(ctx, func(srv *server) error {
		if !srv.writable() || srv.locking {
			return errServerDown
		}
		srv.commit(nil, epoch, func(ok bool) { committed, broken = ok, !ok })
		return nil
	})

	for err == nil && !committed {
		if broken || !srv.up || srv.life != s.life {
			return errServerDown
		}
		hostTime(d).Sleep(ctx, d.a.w.between(2*time.Millisecond, 10*time.Millisecond))
		err = ctx.Err()
	}
	return err
}

// control takes the steps of a switch on a server.
type control struct {
	db.Session // nil: whatever else is asked of it is a mistake

	a    *agent
	life int
}

// statement has a server carry something out that may take long; done ends it. If its
// step is not wanted any more, or its agent dies, it takes effect all the same.
func (s control) statement(ctx context.Context, do func(srv *server, done func(error))) (err error) {
	w, srv := s.a.w, s.a.h.srv
	err = errServerDown
	w.await(func(goOn func()) {
		w.after(w.between(200*time.Microsecond, 3*time.Millisecond), func() {
			switch {
			case !srv.listens() || srv.life != s.life:
				w.after(100*time.Microsecond, goOn)
			case srv.hung:
				w.after(time.Second, goOn)
			default:
				do(srv, func(came error) {
					err = came
					w.after(100*time.Microsecond, goOn)
				})
			}
		})
	})

	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// do is a statement that takes no time in the server.
func (s control) do(ctx context.Context, do func(*server) error) error {
	return s.statement(ctx, func(srv *server, done func(error)) { done(do(srv)) })
}

// stoppingApplier is a statement that waits for the rollback of a half-received transaction.
func (s control) stoppingApplier(ctx context.Context, do func(*server) error) error {
	return s.statement(ctx, func(srv *server, done func(error)) {
		srv.afterRollback(func() error { return do(srv) }, done)
	})
}

func (control) Close() error { return nil }

func (s control) StopReceiver(ctx context.Context) (held db.ReplicaPosition, err error) {
	hostTime{s.a}.Sleep(ctx, s.a.w.stage.slowStop)
	err = s.do(ctx, func(srv *server) error {
		srv.stopReceiver()
		held = db.ReplicaPosition{Received: srv.received(), Executed: srv.set(), Marker: srv.marker}
		return nil
	})
	return held, err
}

func (s control) WaitApplied(ctx context.Context, want gtid.Set, progress func(gtid.Set)) error {
	var before gtid.Set
	for {
		var applied gtid.Set
		there := false
		err := s.do(ctx, func(srv *server) error {
			srv.applyNext()
			applied = srv.set()
			there = applied.Contains(want)
			if r := &srv.replica; !there && (r.source == nil || !r.started && !srv.received().Contains(want)) {
				return db.ErrNotReceived
			}
			if !there && srv.jammed && len(srv.replica.relay) > 0 {
				return errJammed
			}
			return nil
		})
		if err != nil || there {
			return err
		}
		if !applied.Equal(before) {
			before = applied
			progress(applied)
		}
		hostTime{s.a}.Sleep(ctx, s.a.w.between(5*time.Millisecond, 20*time.Millisecond))
	}
}

func (s control) ReplicateFrom(ctx context.Context, source db.Source) error {
	return s.stoppingApplier(ctx, func(srv *server) error { return srv.followAs(s.a.w.node(source.Node), source) })
}

func (s control) Detach(ctx context.Context) error { return s.stoppingApplier(ctx, (*server).detach) }

func (s control) SetReplicaSemiSync(ctx context.Context, on bool) error {
	return s.do(ctx, func(srv *server) error { srv.setReplicaSemi(on); return nil })
}

func (s control) ResendAck(ctx context.Context) error {
	return s.do(ctx, func(srv *server) error { srv.acknowledgeAgain(); return nil })
}

func (s control) SetReadOnly(ctx context.Context, on bool, wait time.Duration) error {
	return s.statement(ctx, func(srv *server, done func(error)) { srv.setReadOnly(on, wait, done) })
}

func (s control) SetSourceSemiSync(ctx context.Context, on bool, _ int) error {
	return s.do(ctx, func(srv *server) error { srv.setSemiSource(on); return nil })
}

func (s control) SkipSequenceNumbers(ctx context.Context, epoch cluster.Epoch, _ cluster.NodeName) (string, error) {
	return "", s.do(ctx, func(srv *server) error { srv.skipNumbers(epoch); return nil })
}

func (control) KillRemoteSessions(context.Context) (int, error) { return 0, nil } // no client gets past the gate here

func (control) KillClientSessions(context.Context) (int, error) { return 0, nil } // no client holds a table lock here

func (s control) KillAckWaiters(ctx context.Context) (int, error) {
	return 0, s.do(ctx, func(srv *server) error { srv.releaseWaiters(); return nil })
}

// BeginLog looks how long the binary log is, which hangs behind commits that wait.
func (s control) RotateLargeBinlog(ctx context.Context) error {
	if len(s.a.h.srv.waiting) == 0 {
		return nil
	}
	return s.statement(ctx, func(srv *server, done func(error)) { srv.behindCommits(done) })
}

func (control) OpenTransactions(context.Context) ([]db.Transaction, error) { return nil, nil }
func (control) RunningStatements(context.Context) ([]db.Statement, error)  { return nil, nil }
func (control) CountPendingLogins(context.Context) (int, error)            { return 0, nil }
func (control) DisableEvents(context.Context) ([]string, error)            { return nil, nil }

func (control) EnableEvents(context.Context) (enabled, unknown []string, err error) {
	return nil, nil, nil
}

// errLockWait is what a server says that does not turn read-only in time.
var errLockWait = fmt.Errorf("%w: commits wait", db.ErrLockWait)
