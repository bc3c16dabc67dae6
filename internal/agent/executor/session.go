package executor

import (
	"context"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/db"
)

// InSession does something in the session of the server lane, alone. One that broke is
// not used again.
func (h *Host) InSession(ctx context.Context, do func(db.Session) error) error {
	h.InUse.Lock()
	defer h.InUse.Unlock()

	session, err := h.openSession(ctx)
	if err != nil {
		return fmt.Errorf("connect to the server: %w", err)
	}
	err = do(session)
	if errors.Is(err, db.ErrSessionBroken) || ctx.Err() != nil {
		h.closeIfCurrent(session)
	}
	return err
}

// openSession returns the session of the server lane, opening it if need be. A
// new one first kills those that an agent before this one left behind.
func (h *Host) openSession(ctx context.Context) (db.Session, error) {
	h.Opening.Lock()
	defer h.Opening.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err // a cancelled step would break the session of the fence that cancelled it
	}
	if h.session != nil {
		return h.session, nil
	}

	session, err := h.Database.Session(ctx)
	if err != nil {
		return nil, err
	}
	h.session = session
	return session, nil
}

// CloseSession ends the session, so that the next step has a new one.
func (h *Host) CloseSession() {
	h.Opening.Lock()
	defer h.Opening.Unlock()
	if h.session != nil {
		_ = h.session.Close()
		h.session = nil
	}
}

// closeIfCurrent closes a session, unless a fence has already replaced it with its own.
func (h *Host) closeIfCurrent(session db.Session) {
	h.Opening.Lock()
	defer h.Opening.Unlock()
	if h.session == session {
		_ = session.Close()
		h.session = nil
	}
}
