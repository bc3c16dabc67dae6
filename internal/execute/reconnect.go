package execute

import (
	"context"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// reconnect gives the channel the current TLS options and credentials. Changing them can
// discard the relay log, so everything received is applied first. A delayed replica keeps
// its delay and receives again what the source is known to have.
func (h *Host) reconnect(ctx context.Context, session db.Session, s reconcile.Step) (node.Result, error) {
	held, err := session.StopReceiver(ctx)
	if err != nil {
		return node.Result{}, err
	}
	if _, peers := h.Situation(); peers[h.Self].Server.Replica.Delay == 0 {
		if err := session.WaitApplied(ctx, held.Received, nil); err != nil {
			return node.Result{}, err
		}
	}
	return h.follow(ctx, session, s)
}
