package executor

import (
	"context"
	"errors"
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
)

// probe looks whether somebody else has the addresses.
func (h *Host) probe(ctx context.Context) (node.StepResult, error) {
	err := h.Addresses.Probe(ctx)
	if ctx.Err() != nil {
		return node.StepResult{}, fmt.Errorf("probe for an owner of the addresses: %w", ctx.Err()) // that is no answer
	}
	if err != nil {
		h.Log.Warn("probe for an owner of the addresses", "err", err)
	}
	return node.StepResult{Done: true}, nil
}

// bind takes the addresses. The lease is looked at once more just before.
func (h *Host) bind(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	until, valid := h.Lease.Until(epoch)
	if !valid {
		return node.StepResult{}, ErrLeaseOver
	}

	_, peers := h.Situation()
	err := h.Addresses.Bind(ctx, until, cluster.NodesByMAC(peers))
	addresses := h.LookAtAddresses(ctx)
	r := node.StepResult{Addresses: &addresses}
	if ctx.Err() == nil { // called off, it says nothing of them
		var why string
		if err != nil {
			why = err.Error()
		}
		r.BindError = &why
	}
	if err != nil {
		return r, fmt.Errorf("bind the addresses: %w", err)
	}
	return r, nil
}

// mute has the addresses answer nobody any more, while connections that are there go on.
func (h *Host) mute(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	if err := h.Addresses.Mute(ctx); err != nil {
		return node.StepResult{}, fmt.Errorf("mute the addresses: %w", err)
	}
	addresses := h.LookAtAddresses(ctx)
	return node.StepResult{Addresses: &addresses, ARPMutedEpoch: epoch}, nil
}

// release lets the addresses go once another node has them.
func (h *Host) release(ctx context.Context) (node.StepResult, error) {
	record, _ := h.Situation()

	// The resets must leave before the address goes.
	n, resetting := h.Sockets.DestroyClients(ctx)
	if resetting != nil {
		h.Log.Warn("reset the remaining clients", "err", resetting)
	}
	h.Log.Info("addresses released", "clients_reset", n)

	if err := h.Addresses.Drop(ctx); err != nil {
		return node.StepResult{}, fmt.Errorf("drop the addresses: %w", err)
	}
	h.welcome(ctx) // to the new primary
	if err := h.Addresses.Unmute(ctx); err != nil {
		return node.StepResult{}, fmt.Errorf("unmute the addresses: %w", err)
	}

	addresses := h.LookAtAddresses(ctx)
	r := node.StepResult{Addresses: &addresses}
	if resetting == nil {
		r.ClientsReset = record.Epoch
	}
	return r, nil
}

// verify looks which addresses are here: the node compares that with what it should have.
func (h *Host) verify(ctx context.Context) (node.StepResult, error) {
	bound, muted, err := h.Addresses.Observe(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("look at the addresses: %w", err)
	}
	return node.StepResult{Addresses: &node.AddressState{Bound: bound, Muted: muted}}, nil
}

// LookAtAddresses reads from the kernel which addresses are bound here.
func (h *Host) LookAtAddresses(ctx context.Context) node.AddressState {
	bound, muted, err := h.Addresses.Observe(ctx)
	if err != nil && !errors.Is(err, context.Canceled) {
		h.Log.Warn("look at the addresses", "err", err)
	}
	return node.AddressState{Bound: bound, Muted: muted}
}
