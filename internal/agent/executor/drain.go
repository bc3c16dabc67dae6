package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// drain ends this server's part as primary. While clients go on writing, it waits for long
// transactions and for the candidate. Then it stops all writing and reads the final position.
func (h *Host) drain(ctx context.Context, session db.Session, s reconcile.Step) (node.StepResult, error) {
	var none node.StepResult
	if err := h.awaitTransactions(ctx, session); err != nil {
		return none, err
	}
	record, _ := h.Situation()
	candidate := h.newFollower(record.Candidate, s.On)
	defer candidate.replica.Close()
	undoable, err := h.isServing(ctx)
	if err != nil {
		return none, err
	}

	a := attempt{epoch: s.Epoch, candidate: candidate, undoable: undoable, first: true}
	var schedule retries
	for {
		if err := h.awaitShortSwitch(ctx, session, a); err != nil {
			return none, err
		}
		final, err := h.lastWord(ctx, session, a)
		if err == nil {
			return node.StepResult{FinalPosition: &cluster.Position{Epoch: s.Epoch, At: final}}, nil
		}
		if !errors.Is(err, db.ErrLockWait) && !errors.Is(err, errTooSlow) {
			return none, err
		}

		// Clients were blocked in vain. They write for much longer before the next attempt,
		// until the handoff is rolled back.
		pause, again := schedule.next(err, h.Settings())
		if a.first = false; errors.Is(err, db.ErrLockWait) {
			err = fmt.Errorf("read-only does not come: %w", err)
		}
		if !again {
			h.Log.WarnContext(ctx, "clients write again, and the switchover makes no further attempt", "err", err)
			h.Progressed(err.Error() + "; no further attempt is made")
			candidate.delayCommits(ctx, 0)
			for ctx.Err() == nil { // a step that returns is started again
				h.Time.Sleep(ctx, betweenAttempts)
			}
			return none, ctx.Err()
		}
		h.Log.WarnContext(ctx, "clients write again until the next attempt of the switchover", "after", pause, "err", err)
		h.Progressed(err.Error())
		candidate.delayCommits(ctx, candidate.tracker.CommitDelay)
		if h.Time.Sleep(ctx, pause); ctx.Err() != nil {
			return none, ctx.Err()
		}
	}
}

// betweenAttempts is how long clients write after the first attempt that failed. It doubles with each one.
const betweenAttempts = time.Second

// retries schedules the attempts of one drain.
type retries struct {
	pause   time.Duration
	metLock bool
}

// next returns the pause after an attempt that failed with err. Only an attempt shows whether a
// held lock is gone, and each one blocks clients, so such a lock gets a single retry.
func (r *retries) next(err error, s cluster.Settings) (pause time.Duration, again bool) {
	r.pause = max(2*r.pause, betweenAttempts)
	if !errors.Is(err, errLockHeld) {
		return r.pause, true
	}
	again, r.metLock = !r.metLock, true
	return max(r.pause, min(s.DrainTimeout, s.HandoffTimeout/4)), again
}

// isServing reports whether clients can write here. If so, no final position of this epoch has
// been published, not even by an earlier agent.
func (h *Host) isServing(ctx context.Context) (bool, error) {
	gate, err := h.gateNow(ctx)
	if err != nil {
		return false, err
	}
	server, err := h.Observe(ctx)
	if err != nil {
		return false, fmt.Errorf("read the server before the drain: %w", err)
	}
	return !server.ReadOnly && gate.Gate.Mode != reconcile.GateHeld, nil
}

// awaitShortSwitch returns when the candidate is close behind and no long statement runs. The
// candidate begins a statement only after its commit here, so each one is followed by a catch-up.
func (h *Host) awaitShortSwitch(ctx context.Context, session db.Session, a attempt) error {
	for {
		if a.undoable { // otherwise clients are blocked already
			if _, err := a.candidate.awaitShortRound(ctx, false); err != nil {
				return err
			}
		}
		waited, err := h.awaitStatements(ctx, session)
		if err != nil {
			return err
		}
		if !waited {
			a.candidate.shortenDelay(ctx)
			return nil
		}
	}
}

// awaitStatements returns once nothing is under way that would keep the server from
// turning read-only for long. Clients go on writing meanwhile, until the handoff is
// called off.
func (h *Host) awaitStatements(ctx context.Context, session db.Session) (waited bool, err error) {
	for ; ; waited = true {
		running, err := longStatement(ctx, session)
		if err != nil || running == "" {
			return waited, err
		}
		h.Progressed(running)
		if h.Time.Sleep(ctx, db.TransactionsApart); ctx.Err() != nil {
			return waited, ctx.Err()
		}
	}
}

// longStatement describes the oldest statement that takes long; it is empty if there is none.
func longStatement(ctx context.Context, session db.Session) (string, error) {
	running, err := session.Statements(ctx)
	if err != nil {
		return "", fmt.Errorf("look for statements that take long: %w", err)
	}
	i := slices.IndexFunc(running, takesLong)
	if i < 0 {
		return "", nil
	}
	s := running[i]
	return fmt.Sprintf("%s of %s at %s has been running for %s", verb(s.Query), s.User, s.Host, s.Age), nil
}

// takesLong reports whether a server would have to wait for a statement before it turns
// read-only, and for more than a moment: a change of a table, or a write that has been
// running for a second.
func takesLong(s db.Statement) bool {
	switch verb(s.Query) {
	case "ALTER", "OPTIMIZE", "REPAIR", "LOAD":
		return true
	case "INSERT", "UPDATE", "DELETE", "REPLACE", "CREATE", "DROP", "RENAME", "TRUNCATE", "ANALYZE", "COMMIT":
		return s.Age >= time.Second
	}
	return false // a procedure, which may go on for ever, commits now and then
}

// verb is the first word of a statement.
func verb(query string) string {
	for {
		_, rest, commented := strings.Cut(query, "*/")
		if !commented || !strings.HasPrefix(strings.TrimSpace(query), "/*") {
			break
		}
		query = rest
	}
	word := strings.FieldsFunc(query, func(r rune) bool { return !unicode.IsLetter(r) })
	if len(word) == 0 {
		return ""
	}
	return strings.ToUpper(word[0])
}

// awaitTransactions returns once no transaction is open that a drain waits for,
// or when the time for that is over.
func (h *Host) awaitTransactions(ctx context.Context, session db.Session) error {
	var seen transactions
	for deadline := h.Time.Now().Add(h.Settings().DrainTimeout); h.Time.Now() < deadline; {
		open, err := session.OpenTransactions(ctx)
		if err != nil {
			return fmt.Errorf("look for open transactions: %w", err)
		}
		lasting := seen.lasting(open, h.Time.Now())
		if len(lasting) == 0 {
			return nil
		}
		h.Progressed(fmt.Sprintf("%d open transactions, the first of %s at %s", len(lasting),
			lasting[0].User, lasting[0].Host))
		if h.Time.Sleep(ctx, db.TransactionsApart); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// brief is how long a transaction may be open before a drain waits for it.
const brief = 200 * time.Millisecond

// transactions tells those that last from those that come and go. On a busy
// server there is always one open: waiting for a moment without any would be
// waiting for ever, and a short one that turning read-only fails is repeated at
// once. What a drain spares are the long ones.
type transactions struct {
	first map[string]cluster.Instant // when each was first seen
	begun bool
	old   map[string]bool // open when the drain began: nobody knows since when
}

// lasting returns the writing transactions among open that were open at the
// first look, or have been for longer than brief.
func (t *transactions) lasting(open []db.Transaction, now cluster.Instant) []db.Transaction {
	if !t.begun {
		t.begun, t.first, t.old = true, map[string]cluster.Instant{}, map[string]bool{}
		for _, o := range open {
			t.old[o.ID] = true
		}
	}

	var lasting []db.Transaction
	for _, o := range open {
		first, known := t.first[o.ID]
		if !known {
			first = now
			t.first[o.ID] = now
		}
		if o.Writes && (t.old[o.ID] || now.Sub(first) >= brief) {
			lasting = append(lasting, o)
		}
	}
	return lasting
}
