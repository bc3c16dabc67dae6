package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// withdrawTimeout limits one attempt to withdraw the VIPs.
const withdrawTimeout = time.Second

// fence ensures that no client can write to this server any more. Closing the gate alone achieves
// that. The remaining operations help clients to reconnect quickly and keep the server fenced.
func (h *Host) fence(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	h.Lease.Latch(epoch) // waits for a gate extension in progress and prevents further ones
	closeErr := h.withSpan(timeline.StepCloseGate, func() error { return h.Gate.Close(ctx) })
	if closeErr != nil && !errors.Is(closeErr, ErrNoGate) {
		return node.StepResult{}, fmt.Errorf("close the gate: %w", closeErr)
	}
	if closeErr == nil && !h.Process.Alive() {
		h.OnFenced(epoch) // the other nodes need not wait for the client cleanup
	}

	// Resets reach the clients only while the VIP is still bound.
	resetErr := h.withSpan(timeline.StepSockets, func() error {
		n, err := h.Sockets.DestroyClients(ctx)
		h.Log.Info("client sockets destroyed", "count", n, "epoch", epoch)
		return err
	})

	var withdrawErr error
	wait := h.Time.Go(func() { withdrawErr = h.withdrawVIPs(ctx) })
	readOnlyErr := h.withSpan(timeline.StepReadOnly, func() error { return h.setReadOnlyOrKill(ctx) })
	wait()
	if readOnlyErr != nil {
		return node.StepResult{}, errors.Join(readOnlyErr, withdrawErr)
	}

	state, err := h.Gate.State(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("read the gate back: %w", err)
	}
	addresses := h.ObserveVIPs(ctx)
	if withdrawErr == nil && len(addresses.Bound) > 0 && !addresses.ARPSilenced {
		withdrawErr = fmt.Errorf("%v are still announced although they were muted", addresses.Bound)
	}

	// Clients can no longer write here, so the node reports that it is fenced. A VIP that is still
	// announced is returned as an error anyway, so that the step is retried.
	r := node.StepResult{Gate: &state, Addresses: &addresses, FencedEpoch: epoch}
	if resetErr == nil {
		r.ClientsReset = epoch
	}
	return r, withdrawErr
}

// withdrawVIPs stops announcing the VIPs. It prefers to mute them, because a muted VIP still
// rejects new connections. If muting fails, it removes them.
func (h *Host) withdrawVIPs(ctx context.Context) error {
	ctx, cancel := h.Time.WithTimeout(ctx, withdrawTimeout)
	defer cancel()

	err := h.Addresses.Mute(ctx)
	if err == nil {
		return nil
	}
	h.Log.Warn("failed to mute the VIPs; removing them instead", "err", err)
	if dropErr := h.Addresses.Drop(ctx); dropErr != nil {
		return errors.Join(fmt.Errorf("mute the VIPs: %w", err), fmt.Errorf("remove the VIPs: %w", dropErr))
	}
	return nil
}
