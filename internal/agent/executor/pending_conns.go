package executor

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// maxLoginDuration is how long a client that has just connected may take to log in. If no login has
// been in progress for loginQuietPeriod, all clients are assumed to have finished their logins and
// their drivers' initial queries.
const (
	maxLoginDuration = 500 * time.Millisecond
	loginQuietPeriod = 20 * time.Millisecond
)

// pauseNewConnsAndAwaitLogins pauses new connections and gives logins in progress time to finish,
// because a client gets an error if its login is interrupted. Connected clients keep writing in the
// meantime. hasPendingLogins is true if logins were still in progress after limit.
func (h *Host) pauseNewConnsAndAwaitLogins(ctx context.Context, session db.Session, limit time.Duration) (hasPendingLogins bool, err error) {
	if err := h.PendingConns.Pause(ctx); err != nil {
		return false, err
	}
	begun := h.Time.Now()
	for now, busy := begun, begun; now.Sub(busy) < loginQuietPeriod && now.Sub(begun) < limit; now = h.Time.Now() {
		silent, err := h.PendingConns.CountAwaitingLogin(ctx, maxLoginDuration)
		if err != nil {
			return false, err
		}
		logins, err := session.CountPendingLogins(ctx)
		if err != nil {
			return false, err
		}
		if hasPendingLogins = silent+logins > 0; hasPendingLogins {
			busy = h.Time.Now()
		}
		if h.Time.Sleep(ctx, fastPollInterval); ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
	return hasPendingLogins, nil
}

// resumeNewConns resumes the connections that pauseNewConnsAndAwaitLogins paused.
func (h *Host) resumeNewConns(ctx context.Context) {
	n, err := h.PendingConns.Resume(context.WithoutCancel(ctx))
	if err != nil {
		h.Log.Warn("failed to resume the paused connections: the clients will retry after a second", "err", err)
	} else if n > 0 {
		h.Log.Info("resumed the paused connections", "connections", n)
	}
}
