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

// withdrawTime bounds one attempt to withdraw the addresses.
const withdrawTime = time.Second

// fence makes sure that no client can write here any more. The gate alone does it;
// everything after that is for the clients' sake, and so that it stays so.
func (h *Host) fence(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	h.Lease.Latch(epoch) // waits for an extension under way: none comes after this
	closing := h.timed(timeline.StepCloseGate, func() error { return h.Gate.Close(ctx) })
	if closing != nil && !errors.Is(closing, ErrNoGate) {
		return node.StepResult{}, fmt.Errorf("close the gate: %w", closing)
	}
	if closing == nil && !h.Process.Alive() {
		h.Fenced(epoch) // the others need not wait for what is done for the clients' sake
	}

	// Resets reach the clients only while the address is still there.
	resetting := h.timed(timeline.StepSockets, func() error {
		n, err := h.Sockets.DestroyClients(ctx)
		h.Log.Info("client sockets destroyed", "count", n, "epoch", epoch)
		return err
	})

	var withdrawal error
	wait := h.Time.Beside(func() { withdrawal = h.withdraw(ctx) })
	silenced := h.timed(timeline.StepReadOnly, func() error { return h.silenceServer(ctx) })
	wait()
	if silenced != nil {
		return node.StepResult{}, errors.Join(silenced, withdrawal)
	}

	state, err := h.Gate.State(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("read the gate back: %w", err)
	}
	addresses := h.LookAtAddresses(ctx)
	if withdrawal == nil && len(addresses.Bound) > 0 && !addresses.Muted {
		withdrawal = fmt.Errorf("%v are still announced although they were muted", addresses.Bound)
	}

	// Clients cannot write here any more, and others may know; that an address
	// is still announced is an error all the same, so that it is tried again.
	r := node.StepResult{Gate: &state, Addresses: &addresses, FencedEpoch: epoch}
	if resetting == nil {
		r.ClientsReset = epoch
	}
	return r, withdrawal
}

// withdraw stops announcing the addresses. Muted they would still refuse who
// connects; where that cannot be had they are dropped.
func (h *Host) withdraw(ctx context.Context) error {
	ctx, cancel := h.Time.Within(ctx, withdrawTime)
	defer cancel()

	err := h.Addresses.Mute(ctx)
	if err == nil {
		return nil
	}
	h.Log.Warn("mute the addresses; they are dropped instead", "err", err)
	if dropping := h.Addresses.Drop(ctx); dropping != nil {
		return errors.Join(fmt.Errorf("mute the addresses: %w", err), fmt.Errorf("drop the addresses: %w", dropping))
	}
	return nil
}
