package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// attempt is one try to stop the writes within timing.max_block.
type attempt struct {
	epoch     cluster.Epoch
	candidate *follower
	// undoable means that no final position of this epoch has been published, so that this
	// server may take writes again without a change of the record.
	undoable bool
	first    bool
}

// lastWord stops all writing, whatever an account may do, and returns the final
// position. docs/dev/safety.md, 8: nobody is told of a commit that is not in it, because no
// answer leaves this host any more when it is read; and nothing is committed after it,
// because no request comes in and none is under way.
//
// It returns the position only once the candidate has applied it. If that takes too long,
// clients write here again, and the error is errTooSlow or db.ErrLockWait.
func (h *Host) lastWord(ctx context.Context, session db.Session, a attempt) (final gtid.Set, err error) {
	before, err := h.Gate.State(ctx)
	if err != nil && !errors.Is(err, ErrNoGate) {
		return final, fmt.Errorf("see whom the gate lets through: %w", err)
	}
	budget := budgetOf(h.Settings())
	limit := deadline{time: h.Time, end: h.Time.Now().Add(budget.attempt), least: budget.round}
	if pending, err := h.awaitLogins(ctx, session, budget.logins); err != nil {
		h.Log.Warn("have those wait who connect; some may be reset", "err", err)
	} else if pending && a.first && a.undoable { // later attempts do not wait for a login that hangs
		h.welcome(ctx)
		return final, fmt.Errorf("%w: clients were still logging in", errTooSlow)
	}

	// The server's own clients, which no gate holds; the next term enables them again.
	if _, err := session.DisableEvents(ctx); err != nil {
		h.Log.Warn("disable the scheduled events", "err", err)
	}
	held := h.Time.Now()
	end := h.Part(timeline.StepHoldGate)
	defer func() { end(err) }()
	if err := h.hold(ctx, true); err != nil {
		h.welcome(ctx)
		return final, err
	}
	idle := h.awaitAnswers(ctx, session)
	err = h.timed(timeline.StepReadOnly, func() error { return session.SetReadOnly(ctx, true, limit.left()) })
	if err != nil {
		if idle && a.undoable && errors.Is(err, db.ErrLockWait) {
			err = fmt.Errorf("%w: %w", errLockHeld, err)
		}
		// Clients go on, unless an agent before this one had held them already: then the
		// others may know a final position.
		if before.Mode == reconcile.GateOpenLeased {
			err = errors.Join(err, h.Gate.Resume(ctx))
			h.welcome(ctx)
		}
		return final, fmt.Errorf("turn read-only: %w", err)
	}

	if err := h.hold(ctx, false); err != nil {
		return final, err
	}
	if final, err = h.finalPosition(ctx, session, a, limit); err != nil {
		if a.undoable && errors.Is(err, errTooSlow) {
			return final, h.resumeWrites(ctx, session, a.epoch, err)
		}
		return final, err
	}
	h.Log.InfoContext(ctx, "clients wait for the new primary, and the position is final", "since",
		h.Time.Now().Sub(held), "position", final)
	return final, nil
}

// finalPosition reads the position of a server that is read-only behind a held gate.
func (h *Host) finalPosition(ctx context.Context, session db.Session, a attempt, limit deadline) (final gtid.Set, err error) {
	patience := limit.left()
	if !a.undoable {
		patience = time.Second
	}
	if err := h.endStatements(ctx, session, patience); err != nil {
		return final, err
	}
	server, err := h.Observe(ctx)
	if err != nil {
		return final, fmt.Errorf("read the final position: %w", err)
	}
	if !server.ReadOnly {
		return final, errors.New("the server is not read-only although it said so")
	}
	if a.undoable {
		if err := a.candidate.awaitFinal(ctx, server.Executed, limit); err != nil {
			return final, err
		}
	}
	return server.Executed, nil
}

// resumeWrites undoes an attempt and returns its cause, or else why it could not be undone. The
// server becomes writable before the gate lets requests in, so that no client sees read_only.
func (h *Host) resumeWrites(ctx context.Context, session db.Session, epoch cluster.Epoch, cause error) error {
	if err := h.setWritable(ctx, session, reconcile.Step{Epoch: epoch}); err != nil {
		return fmt.Errorf("undo the attempt: %w", err)
	}
	if err := h.Gate.Resume(ctx); err != nil && !errors.Is(err, ErrNoGate) {
		return fmt.Errorf("undo the attempt: %w", err)
	}
	h.welcome(ctx)
	_, _ = h.Observe(ctx) // only updates the fact sooner
	return cause
}

func (h *Host) hold(ctx context.Context, answers bool) error {
	if err := h.Gate.Hold(ctx, answers); err != nil && !errors.Is(err, ErrNoGate) {
		return fmt.Errorf("keep clients waiting: %w", err)
	}
	return nil
}

// How long the statements are waited for that are under way when no more come in, and
// how often they are looked at.
const (
	answersTake = 50 * time.Millisecond
	lookApart   = 2 * time.Millisecond
)

// awaitAnswers gives the clients' last statements a moment to be answered: who has no
// answer does not know what has become of his write. It reports whether all were answered.
func (h *Host) awaitAnswers(ctx context.Context, session db.Session) (answered bool) {
	for end := h.Time.Now().Add(answersTake); h.Time.Now() < end; {
		running, unread, err := h.underWay(ctx, session)
		running = slices.DeleteFunc(running, func(s db.Statement) bool {
			return s.Age >= time.Second
		}) // a report goes on for long
		if err != nil || unread == 0 && len(running) == 0 {
			return err == nil
		}
		h.Time.Sleep(ctx, lookApart)
	}
	return false
}

// endStatements ends what clients still have under way. read_only has waited for what
// writes, so it reads; or it belongs to an account that may write all the same.
func (h *Host) endStatements(ctx context.Context, session db.Session, patience time.Duration) error {
	for end := h.Time.Now().Add(patience); ; {
		running, unread, err := h.underWay(ctx, session)
		if err != nil {
			return err
		}
		if unread == 0 && len(running) == 0 {
			return nil
		}
		if h.Time.Now() >= end {
			return fmt.Errorf("%w: clients' statements do not end", errTooSlow)
		}
		for _, s := range running {
			if err := session.Interrupt(ctx, s.Thread); err != nil {
				return fmt.Errorf("end a statement of %s: %w", s.User, err)
			}
		}
		h.Time.Sleep(ctx, lookApart)
	}
}

// underWay is what clients of the network have under way, and on how many connections
// something waits to be read.
func (h *Host) underWay(ctx context.Context, session db.Session) ([]db.Statement, int, error) {
	unread, err := h.Sockets.Unread(ctx) // first: what is read meanwhile is under way
	if err != nil {
		h.Log.Warn("look for requests that the server has not read", "err", err)
	}
	running, err := session.Statements(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("look for statements under way: %w", err)
	}
	return slices.DeleteFunc(running, func(s db.Statement) bool { return s.Local || s.User == h.Replication }), unread, nil
}
