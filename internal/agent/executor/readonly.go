package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

const (
	// fenceSQLTimeout is how long one attempt to make the server read-only may take, in addition to
	// lockWaitTimeout.
	fenceSQLTimeout = 250 * time.Millisecond
	// lockWaitTimeout is how long read_only may wait for locks. It blocks behind a commit that
	// waits for its acknowledgement, and blocks all other sessions in the meantime.
	lockWaitTimeout = time.Second
)

// setReadOnlyOrKill makes the server read-only. If SQL cannot do that, it kills the server, but
// only for a reason that killReason accepts. Otherwise it fails, and the fence is retried while the
// firewall gate stays closed.
func (h *Host) setReadOnlyOrKill(ctx context.Context) error {
	if !h.Process.Alive() {
		return nil
	}

	// If commits hang, enabling read_only would block behind them. In that case it is tried only if
	// the server must not be killed.
	stuck := h.IsServerHung() || h.WriteTimedOut() && h.Process.MayKill()
	failure := errors.New("no statement was sent")
	if !h.Process.IsSuspended() && (!stuck || h.Progress != nil && h.Progress.IsBusy()) {
		if failure = h.awaitReadOnly(ctx); failure == nil {
			return h.observeAfterFence(ctx)
		}
		// The main loop cancels the fence step as soon as no client can write to this server. That
		// is no reason to kill the server.
		if errors.Is(context.Cause(ctx), ErrStepCancelled) && !h.IsServerHung() {
			return fmt.Errorf("make the server read-only: %w", ErrStepCancelled)
		}
		if errors.Is(failure, errStillBusy) {
			return fmt.Errorf("make the server read-only: %w", failure)
		}
	}

	reason := h.killReason()
	switch {
	case reason == "":
		return fmt.Errorf("make the server read-only: %w", failure)
	case !h.Process.MayKill():
		return fmt.Errorf("failed to make the server read-only (%w), and the configuration forbids killing it (server.kill_hung)", failure)
	}
	h.Log.Warn("the server cannot be fenced with SQL", "reason", reason, "err", failure)
	return h.withTimelineEvent(timeline.StepKillServer, h.Process.Kill)
}

// killReason returns the evidence that justifies killing a server which SQL did not make
// read-only, or "" if there is none. The failure of the SQL alone is no evidence.
func (h *Host) killReason() string {
	switch {
	case h.Process.IsSuspended():
		return "its process is stopped"
	case h.IsServerHung():
		return "it has not responded to any query for timing.hang"
	case h.WriteTimedOut():
		return "its commits do not complete"
	}

	// Clients on other nodes, such as a proxy, pass the firewall gate and may still be routed to a
	// former primary. Nothing routes writes to a replica of the current primary.
	record, facts := h.ClusterState()
	server := facts[h.Self].Server
	isReplica := server.Replica.Source != "" &&
		(server.Replica.Source == record.Primary || record.Primary != h.Self && record.Previous != h.Self)
	if server.ReadOnly || isReplica {
		return ""
	}
	return "it is still writable and is no longer the primary"
}

// errStillBusy means that a fence was cancelled while it waited for a server that was still making
// progress.
var errStillBusy = errors.New("the server is still busy")

// awaitReadOnly makes the server read-only with SQL. If a failure would get the server killed, it
// keeps trying while read_only is blocked by work that makes progress, such as a rollback or a
// large commit. In the meantime the firewall gate also blocks the other nodes' hosts, and the
// pending read_only blocks local writers. Without a firewall gate it does not wait.
func (h *Host) awaitReadOnly(ctx context.Context) error {
	if h.Progress == nil {
		return h.forceReadOnly(ctx)
	}
	defer h.Progress.Watch()()
	err := h.forceReadOnly(ctx)
	mayWait := func() bool {
		blocked := errors.Is(err, db.ErrLockWait) || errors.Is(err, errNoResponse)
		return blocked && !h.Process.IsSuspended() && h.killReason() != "" && !h.Progress.IsStalled()
	}
	if !mayWait() || errors.Is(context.Cause(ctx), ErrStepCancelled) || ctx.Err() != nil && !h.Progress.IsBusy() {
		return err
	}
	if cutErr := h.Gate.BlockReplicas(context.WithoutCancel(ctx), h.otherNodes()...); cutErr != nil {
		return errors.Join(err, fmt.Errorf("block traffic from the other nodes: %w", cutErr))
	}
	h.Log.Warn("the server is not read-only yet; the fence waits while it makes progress", "err", err)
	for mayWait() {
		if ctx.Err() != nil {
			return errStillBusy
		}
		if !h.Process.Alive() {
			break
		}
		err = h.setReadOnly(ctx, true)
	}
	return err
}

func (h *Host) otherNodes() (names []cluster.NodeName) {
	for _, n := range h.Settings().Nodes {
		if n.Name != h.Self {
			names = append(names, n.Name)
		}
	}
	return names
}

// forceReadOnly makes the server read-only with SQL. It tries a second time if the session broke,
// or if read_only waited for a lock; in that case it ends the client sessions first.
func (h *Host) forceReadOnly(ctx context.Context) error {
	err := h.setReadOnly(ctx, false)
	locked := errors.Is(err, db.ErrLockWait)
	broken := errors.Is(err, db.ErrSessionBroken) && !errors.Is(err, errNoResponse)
	if ctx.Err() != nil || !locked && !broken {
		return err
	}
	h.Log.Warn("failed to enable read_only during fencing; retrying", "err", err)
	return h.setReadOnly(ctx, locked)
}

var errNoResponse = errors.New("the server did not respond in time")

// setReadOnly makes one attempt to enable read_only in a new session. Opening that session ends the
// previous one, whose last statement might otherwise make the server writable. Commits that wait
// for an acknowledgement are ended only now, when the firewall gate is closed and their sockets are
// destroyed, so that no client receives an OK for them.
func (h *Host) setReadOnly(ctx context.Context, endClients bool) (err error) {
	ctx, cancel := h.Time.WithTimeout(ctx, fenceSQLTimeout+lockWaitTimeout)
	defer cancel()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", errNoResponse, err)
		}
	}()

	h.CloseSession()
	session, err := h.openSession(ctx)
	if err != nil {
		return fmt.Errorf("connect to the server: %w", err)
	}

	if n, err := session.KillAckWaiters(ctx); err != nil {
		return fmt.Errorf("release the sessions that wait for an acknowledgement: %w", err)
	} else if n > 0 {
		h.Log.Info("killed sessions that waited for an acknowledgement", "count", n)
	}
	if endClients {
		n, err := session.KillClientSessions(ctx)
		if err != nil {
			return err
		}
		h.Log.Warn("client sessions ended: one of them held a lock that blocked read_only", "count", n)
	}
	if err := session.SetReadOnly(ctx, true, lockWaitTimeout); err != nil {
		return fmt.Errorf("enable read_only: %w", err)
	}

	if _, err := session.DisableEvents(ctx); err != nil {
		h.Log.Warn("failed to disable the scheduled events", "err", err)
	}
	return nil
}

// observeAfterFence queries the server's state again after a fence, so that the node's next
// decision knows that the server is read-only.
func (h *Host) observeAfterFence(ctx context.Context) error {
	ctx, cancel := h.Time.WithTimeout(ctx, fenceSQLTimeout+lockWaitTimeout)
	defer cancel()
	_, err := h.Observe(ctx)
	return err
}
