// Package executor answers how a host carries out a step of a switch: which of its parts
// come in which order.
//
// It decides nothing; package reconcile does. It runs on a real host in package agent and
// on a simulated one in package sim, which interrupts it between any two parts. The rule
// that must not be broken: whatever a step says was done (node.Result) was read back
// after it was done, and every part may be the last one, or be done again.
package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Why a step came to nothing.
var (
	ErrLeaseOver = errors.New("the lease is over")
	// ErrNotWanted is why the context of a step ended that is not wanted any more.
	ErrNotWanted = errors.New("not wanted any more")
)

// Host is one host on which steps are carried out. Steps of different lanes may run
// beside each other.
type Host struct {
	Self     cluster.NodeName
	Settings func() cluster.Settings // in force now
	Log      *slog.Logger
	Time     Time
	// Part begins a part of a step on the timeline; what it returns ends it.
	Part func(timeline.Step) (end func(error))

	Gate      Gate
	Lease     Lease
	Sockets   Sockets
	Newcomers Newcomers
	Addresses Addresses
	Process   Process
	Database  Database

	// OpenReplica prepares to read the candidate of a switchover, and CommitDelay slows the writers down for it.
	OpenReplica func(cluster.NodeName) Replica
	CommitDelay CommitDelay

	// Observe reads the server anew and tells the node; steps end with it, so that
	// the next look rests on what is so now.
	Observe func(ctx context.Context) (cluster.ServerFact, error)
	// Hung says that the server was last found to answer nothing, Silent that the last
	// write did not come back.
	Hung, Silent func() bool
	// Progress distinguishes a busy server from a hung one; nil: no server counts as busy.
	Progress Progress
	// Situation is the newest record that the node has acted on, with all nodes' facts.
	Situation func() (cluster.Record, map[cluster.NodeName]cluster.Fact)
	// Source is how another node's server is replicated from, and Replication the
	// account of those who do that here.
	Source      func(cluster.NodeName) db.Source
	Replication string

	// Fenced tells the node that clients cannot write here any more, while the fence
	// goes on, and Progressed how far a long step has come.
	Fenced     func(cluster.Epoch)
	Progressed func(string)

	// InUse is held while the session is used, but by a fence, and Opening while one is
	// opened or closed. (Package sim has locks of its own, too.)
	InUse, Opening sync.Locker
	session        db.Session // of the server lane; nil if none is open
}

// Perform carries out one step. One that fails, or is not wanted any more, may have changed the
// gate before: it is read back, so that what nobody wants there is taken away.
func (h *Host) Perform(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	r, err := h.perform(ctx, s)
	if err != nil && r.Gate == nil {
		if state, unread := h.Gate.State(context.WithoutCancel(ctx)); unread == nil {
			r.Gate = &state
		}
	}
	return r, err
}

func (h *Host) perform(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepGateClose:
		h.Lease.GateShut()
		return h.afterGate(ctx, h.Gate.Close(ctx))

	case reconcile.StepGateReadOnly:
		h.Lease.GateShut()
		return h.afterGate(ctx, h.admitReaders(ctx))

	case reconcile.StepGateLease:
		err := h.Lease.OpenGate(ctx, s.Epoch)
		if err == nil {
			err = h.Gate.Resume(ctx) // of a switch that was called off
			h.welcome(ctx)
		}
		return h.afterGate(ctx, err)

	case reconcile.StepCutReplica:
		return h.cut(ctx, s.Nodes)
	case reconcile.StepUncutReplica:
		return h.afterGate(ctx, h.Gate.Uncut(ctx, s.Nodes...))
	case reconcile.StepUnblockPaths:
		return h.afterGate(ctx, h.Gate.Unblock(ctx))
	case reconcile.StepFence:
		return h.fence(ctx, s.Epoch)

	case reconcile.StepProbeAddresses:
		return h.probe(ctx)
	case reconcile.StepBindAddresses:
		return h.bind(ctx, s.Epoch)
	case reconcile.StepMuteARP:
		return h.mute(ctx, s.Epoch)
	case reconcile.StepReleaseAddresses:
		return h.release(ctx)
	case reconcile.StepVerifyEndpoints:
		return h.verify(ctx)

	case reconcile.StepWriteMarker:
		return h.writeMarker(ctx, s.Epoch)
	case reconcile.StepCatchUp:
		return h.catchUp(ctx, s)
	}

	return h.onServer(ctx, s)
}

// timed records a part of a step on the timeline.
func (h *Host) timed(step timeline.Step, do func() error) error {
	end := h.Part(step)
	err := do()
	end(err)
	return err
}

// admitReaders opens the gate without a time limit.
func (h *Host) admitReaders(ctx context.Context) error {
	if err := h.Dismiss(ctx); err != nil {
		return err
	}
	return h.Gate.OpenReadOnly(ctx)
}

// Dismiss resets the clients whom a gate that is shut, or has them wait, keeps from the
// server, before it does so no more: what they have sent would arrive, and read_only does
// not bind everybody.
func (h *Host) Dismiss(ctx context.Context) error {
	state, err := h.Gate.State(ctx)
	if err != nil {
		return fmt.Errorf("see whom the gate lets through: %w", err)
	}
	if state.Mode == reconcile.GateHeld || state.Mode == reconcile.GateClosed {
		if _, err := h.Sockets.DestroyClients(ctx); err != nil {
			h.Log.Warn("reset the clients from before", "err", err)
		}
	}
	return nil
}

// afterGate reads the gate back after a step on it.
func (h *Host) afterGate(ctx context.Context, err error) (node.StepResult, error) {
	state, readErr := h.Gate.State(ctx)
	if readErr != nil {
		return node.StepResult{}, errors.Join(err, fmt.Errorf("read the gate back: %w", readErr))
	}
	return node.StepResult{Gate: &state}, err
}

// gateNow reads the gate back after a step that needed it, if there is one.
func (h *Host) gateNow(ctx context.Context) (node.StepResult, error) {
	state, err := h.Gate.State(ctx)
	if err != nil && !errors.Is(err, ErrNoGate) {
		return node.StepResult{}, fmt.Errorf("read the gate back: %w", err)
	}
	return node.StepResult{Gate: &state}, nil
}

// cut stops nodes from replicating from here, then reads the position: nothing
// after it was acknowledged by them.
func (h *Host) cut(ctx context.Context, nodes []cluster.NodeName) (node.StepResult, error) {
	if err := h.Gate.Cut(ctx, nodes...); err != nil {
		return node.StepResult{}, fmt.Errorf("cut the replication of %v: %w", nodes, err)
	}
	state, err := h.Gate.State(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("read the gate back: %w", err)
	}

	server, err := h.Observe(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("read the position after the cut: %w", err)
	}
	return node.StepResult{Gate: &state, CutPosition: &server.Executed}, nil
}
