package executor

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// How long those who have just connected may take to log in, and after which time without
// anybody who does so all are taken to be through, with what their drivers ask for first.
const (
	loginsTake = 500 * time.Millisecond
	settled    = 20 * time.Millisecond
)

// awaitLogins has everybody wait outside who connects from now on, and gives those a moment
// who are about to log in: a connect that is cut short is an error to its client. All others
// go on writing meanwhile. pending is true if logins were still under way after limit.
func (h *Host) awaitLogins(ctx context.Context, session db.Session, limit time.Duration) (pending bool, err error) {
	if err := h.Newcomers.Wait(ctx); err != nil {
		return false, err
	}
	begun := h.Time.Now()
	for now, busy := begun, begun; now.Sub(busy) < settled && now.Sub(begun) < limit; now = h.Time.Now() {
		silent, err := h.Newcomers.Speechless(ctx, loginsTake)
		if err != nil {
			return false, err
		}
		logins, err := session.Connecting(ctx)
		if err != nil {
			return false, err
		}
		if pending = silent+logins > 0; pending {
			busy = h.Time.Now()
		}
		if h.Time.Sleep(ctx, lookApart); ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	return pending, nil
}

// welcome lets those go on who have connected meanwhile.
func (h *Host) welcome(ctx context.Context) {
	n, err := h.Newcomers.GoOn(context.WithoutCancel(ctx))
	if err != nil {
		h.Log.Warn("lead on who has connected meanwhile: they try again by themselves after a second", "err", err)
	} else if n > 0 {
		h.Log.Info("who has connected meanwhile goes on", "connections", n)
	}
}
