package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// performServiceStep executes the steps that differ when Baton protects a service instead of a
// database. A service has no read_only setting, and Baton never starts or kills it. So only the
// firewall and the VIPs keep clients away from the service.
func (h *Host) performServiceStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepFence:
		return h.fenceService(ctx, s.Epoch)
	case reconcile.StepElectionPromise:
		return node.StepResult{Promise: &cluster.Promise{Epoch: s.Epoch}}, nil
	case reconcile.StepDrain:
		return h.drainService(ctx, s.Epoch)
	}
	return node.StepResult{}, fmt.Errorf("step %q does not apply to a service", s.StepKind)
}

// fenceService ensures that this host no longer answers on the VIPs.
//
// If it cannot block clients in the firewall, it removes the VIPs instead and returns an error. The
// node then does not report itself as fenced, so the other nodes wait for the lease to expire.
func (h *Host) fenceService(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	h.Lease.RevokeLease(epoch) // after this call, no lease renewal can reopen the firewall gate
	closeErr := h.withTimelineEvent(timeline.StepCloseFirewallGate, func() error { return h.Gate.Close(ctx) })
	if closeErr == nil {
		h.OnFenced(epoch) // the other nodes need not wait until the client connections are reset
	}

	// Ignore cancellation: the main loop may cancel the step as soon as it sees that the firewall
	// blocks clients. The clients must still get their TCP resets, which reach them only while the
	// VIP is bound.
	ctx = context.WithoutCancel(ctx)
	resetErr := h.resetClientConnections(ctx, epoch)
	if closeErr == nil {
		return h.readFenceResult(ctx, epoch, resetErr, h.withdrawVIPs(ctx))
	}

	err := fmt.Errorf("close the firewall gate: %w", closeErr)
	if dropErr := h.Addresses.Drop(ctx); dropErr != nil {
		err = errors.Join(err, fmt.Errorf("remove the VIPs: %w", dropErr))
	}
	addresses := h.ObserveVIPs(ctx)
	return node.StepResult{Addresses: &addresses}, err
}

// serviceDrainTimeout is how long a switchover lets the requests in progress finish. New connections
// wait during that time.
const serviceDrainTimeout = 30 * time.Millisecond

// drainService ends this node's role as the active node in a switchover. New connections wait for
// the next active node, and requests in progress get a short time to finish. Then the firewall gate
// pauses all traffic, and the host stops answering ARP for the VIPs. The connections stay open, so
// a rollback interrupts no client.
func (h *Host) drainService(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	if err := h.PendingConns.Pause(ctx); err != nil {
		h.Log.Warn("failed to pause new connections; some may be reset", "err", err)
	}
	var r node.StepResult
	err := h.withTimelineEvent(timeline.StepSuspendClients, func() (err error) {
		if h.awaitIdleClients(ctx); ctx.Err() != nil {
			return ctx.Err()
		}
		if err := h.Gate.PauseClientTraffic(ctx, false); err != nil {
			return fmt.Errorf("pause client traffic at the firewall gate: %w", err)
		}
		if r, err = h.resultWithGateState(ctx, nil); err != nil {
			return err
		}
		if mode := r.Gate.Mode; mode != reconcile.GateClientsPaused && mode != reconcile.GateClosed {
			return fmt.Errorf("the firewall gate is %s although client traffic was paused", mode)
		}
		return nil
	})
	if err != nil {
		h.resumeNewConns(ctx)
		return r, err
	}

	// The next active node may announce the VIPs before this node has seen the new cluster record.
	// Stop the ARP replies now, or this node would detect an address conflict and announce the VIPs
	// too.
	if muted, err := h.stopARPRepliesForVIPs(ctx, epoch); err != nil {
		h.Log.Warn("failed to mute the VIPs before the switchover", "err", err)
	} else {
		r.Addresses = muted.Addresses
	}
	r.FinalPosition = &cluster.Position{Epoch: epoch}
	return r, nil
}

// awaitIdleClients waits until no client connection is in use, for at most serviceDrainTimeout.
func (h *Host) awaitIdleClients(ctx context.Context) {
	if h.CountActiveConns == nil {
		return
	}
	begun := h.Time.Now()
	for now := begun; now.Sub(begun) < serviceDrainTimeout && ctx.Err() == nil; now = h.Time.Now() {
		active, err := h.CountActiveConns(ctx, serviceDrainTimeout+now.Sub(begun))
		if err != nil {
			h.Log.Warn("failed to count the requests in progress", "err", err)
		}
		if active == 0 {
			return
		}
		h.Time.Sleep(ctx, fastPollInterval)
	}
}
