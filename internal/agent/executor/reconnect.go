package executor

import (
	"context"
	"errors"
	"time"

	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// reconnectReplication reconfigures the replication channel with the current TLS options and
// credentials. Reconfiguring can discard the relay log, so the replica first applies all received
// transactions. A delayed replica keeps its delay instead, and later fetches again the transactions
// that the source is known to have.
func (h *Host) reconnectReplication(ctx context.Context, session db.Session, s reconcile.Step) (node.StepResult, error) {
	if err := h.awaitIdleApplier(ctx); err != nil {
		return node.StepResult{}, err
	}
	held, err := session.StopReceiver(ctx)
	if err != nil {
		return node.StepResult{}, err
	}
	if _, peers := h.ClusterState(); peers[h.Self].Server.Replica.Delay == 0 {
		if err := session.WaitApplied(ctx, held.Received, nil); err != nil {
			return node.StepResult{}, err
		}
	}
	return h.replicateFrom(ctx, session, s)
}

// applierCatchUpTimeout is how long the applier of a connected replica may take to catch up before
// the replication channel is reconfigured. The applier's progress is polled every
// applierPollInterval.
const (
	applierCatchUpTimeout = 500 * time.Millisecond
	applierPollInterval   = 20 * time.Millisecond
)

var errApplierBusy = errors.New("the replication channel is not repaired yet: the applier is busy, and the replica would receive nothing until it has caught up")

// awaitIdleApplier waits for a connected replica to apply the transactions that it has received so
// far, and fails after applierCatchUpTimeout. Without this check, one long statement or a backup
// lock would keep the replica from acknowledging commits while its channel is reconfigured.
func (h *Host) awaitIdleApplier(ctx context.Context) error {
	server, err := h.Observe(ctx)
	if err != nil || !server.Replica.Receiver || server.Replica.Delay > 0 {
		return err
	}
	received, deadline := server.Replica.Received, h.Time.Now().Add(applierCatchUpTimeout)
	for !server.Executed.Contains(received) {
		if h.Time.Now() >= deadline {
			return errApplierBusy
		}
		h.Time.Sleep(ctx, applierPollInterval)
		if server, err = h.Observe(ctx); err != nil {
			return err
		}
	}
	return nil
}
