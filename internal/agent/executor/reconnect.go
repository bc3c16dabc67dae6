package executor

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// reconnect gives the channel the current TLS options and credentials. Changing them can
// discard the relay log, so everything received is applied first. A delayed replica keeps
// its delay and receives again what the source is known to have.
func (h *Host) reconnect(ctx context.Context, session db.Session, s reconcile.Step) (node.StepResult, error) {
	if err := h.awaitIdleApplier(ctx); err != nil {
		return node.StepResult{}, err
	}
	held, err := session.StopReceiver(ctx)
	if err != nil {
		return node.StepResult{}, err
	}
	if _, peers := h.Situation(); peers[h.Self].Server.Replica.Delay == 0 {
		if err := session.WaitApplied(ctx, held.Received, nil); err != nil {
			return node.StepResult{}, err
		}
	}
	return h.follow(ctx, session, s)
}

// How long the applier of a connected replica may need to catch up before a repair, and how
// often it is polled meanwhile.
const (
	applierCatchUp = 500 * time.Millisecond
	applierPoll    = 20 * time.Millisecond
)

var errApplierBusy = errors.New("the channel is not repaired yet: the applier is busy, and the replica would receive nothing until it has caught up")

// awaitIdleApplier fails unless a connected replica soon applies what it has received by now.
// A single long statement or a backup lock would otherwise stop its acknowledgements.
func (h *Host) awaitIdleApplier(ctx context.Context) error {
	server, err := h.Observe(ctx)
	if err != nil || !server.Replica.Receiver || server.Replica.Delay > 0 {
		return err
	}
	received, deadline := server.Replica.Received, h.Time.Now().Add(applierCatchUp)
	for !server.Executed.Contains(received) {
		if h.Time.Now() >= deadline {
			return errApplierBusy
		}
		h.Time.Sleep(ctx, applierPoll)
		if server, err = h.Observe(ctx); err != nil {
			return err
		}
	}
	return nil
}
