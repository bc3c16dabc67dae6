package executor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// onServer carries out a step on the database server and reads the server anew. Where clients
// wait, and what the step has changed is known, that is said instead.
func (h *Host) onServer(ctx context.Context, s reconcile.Step) (r node.StepResult, err error) {
	err = h.InSession(ctx, func(session db.Session) (err error) {
		r, err = h.inSession(ctx, session, s)
		return err
	})
	if err != nil || s.StepKind == reconcile.StepPromise || s.StepKind == reconcile.StepRotateBinlog { // read already, or the same
		return r, err
	}
	if node.HasKnownEffect(s.StepKind) {
		r.ChangedAt = h.Time.Now()
		return r, nil
	}
	if _, err := h.Observe(ctx); err != nil {
		return node.StepResult{}, fmt.Errorf("read the server after the step: %w", err)
	}
	return r, nil
}

func (h *Host) inSession(ctx context.Context, session db.Session, s reconcile.Step) (node.StepResult, error) {
	var none node.StepResult
	switch s.StepKind {
	case reconcile.StepPromise:
		return h.promise(ctx, session, s.Epoch)
	case reconcile.StepStopReplication:
		_, err := session.StopReceiver(ctx)
		return none, err
	case reconcile.StepReplicate:
		return h.follow(ctx, session, s)
	case reconcile.StepReconnect:
		return h.reconnect(ctx, session, s)
	case reconcile.StepApply:
		return none, h.apply(ctx, session, s)

	case reconcile.StepRotateBinlog:
		h.beginLog(ctx, session)
		return node.StepResult{Done: true}, nil
	case reconcile.StepPromote:
		return h.promote(ctx, session, s)
	case reconcile.StepDetach:
		return none, h.detach(ctx, session)
	case reconcile.StepSetWritable:
		return none, h.setWritable(ctx, session, s)
	case reconcile.StepEnableEvents:
		return h.carryEvents(ctx, session)
	case reconcile.StepDrain:
		return h.drain(ctx, session, s)
	case reconcile.StepSetReadOnly:
		return none, session.SetReadOnly(ctx, true, lockWait)

	case reconcile.StepSetServerID:
		return none, h.setServerID(ctx, session)
	case reconcile.StepAlignPosition:
		return none, alignPosition(ctx, session)

	case reconcile.StepSemiSyncSource:
		return none, h.commitsWait(ctx, session, s.On, s.Extra)
	case reconcile.StepSemiSyncReplica:
		return none, session.ReplicaSemiSync(ctx, s.On)
	case reconcile.StepResendAck:
		if err := session.AcknowledgeAgain(ctx); err != nil {
			return none, err
		}
		return node.StepResult{Done: true}, nil
	}

	return none, fmt.Errorf("nobody knows how to do %q", s.StepKind)
}

// promise blocks the path to every other server first, for stopping a receiver that is
// connected to a frozen one takes seconds; then it stops receiving; then it gives the
// word, with the position read after the stop.
func (h *Host) promise(ctx context.Context, session db.Session, epoch cluster.Epoch) (node.StepResult, error) {
	var none node.StepResult
	others := h.Settings().DataNodesExcept(h.Self)
	err := h.timed(timeline.StepBlock, func() error { return h.Gate.Block(ctx, others...) })
	if err != nil && !errors.Is(err, ErrNoGate) {
		return none, fmt.Errorf("block the path to the old source: %w", err)
	}

	p := cluster.Promise{Epoch: epoch}
	_, peers := h.Situation()
	life := peers[h.Self].Server.Incarnation // as it was read last: if that is an old one, this is done again
	// A default channel from outside the cluster is the operator's, and acknowledged nothing of ours.
	outside, keep := peers[h.Self].Server.OutsideDefaultChannel()
	err = h.timed(timeline.StepStopReceiver, func() error {
		if keep {
			return nil
		}
		held, err := session.StopReceiver(ctx)
		p.Received, p.Executed, p.Marker = held.Received, held.Executed, held.Marker
		return err
	})
	if err != nil {
		return none, fmt.Errorf("stop receiving: %w", err)
	}

	server, err := h.Observe(ctx)
	if err != nil {
		return none, fmt.Errorf("read the position after the receiver stopped: %w", err)
	}
	switch {
	case keep && server.Replica.ExternalSource != outside.Source:
		return none, errors.New("the default replication channel was changed meanwhile")
	case keep:
		p.Received, p.Executed, p.Marker = server.Executed, server.Executed, server.Marker
	case server.Replica.Started || server.Replica.Receiver:
		return none, errors.New("the receiver is running again")
	}
	if p.Incarnation = server.Incarnation; p.Incarnation != life {
		return none, errors.New("the server restarted meanwhile")
	}

	r, err := h.gateNow(ctx)
	if err != nil {
		return none, err
	}
	r.Promise = &p
	return r, nil
}

func (h *Host) follow(ctx context.Context, session db.Session, s reconcile.Step) (node.StepResult, error) {
	if err := h.Gate.Unblock(ctx, s.Node); err != nil && !errors.Is(err, ErrNoGate) {
		return node.StepResult{}, fmt.Errorf("open the path to %s: %w", s.Node, err)
	}

	source := h.Source(s.Node)
	source.SemiSync = s.On
	source.Lagging = s.RelayLog != ""
	if _, peers := h.Situation(); peers[h.Self].Server.Replica.Delay > 0 || s.RelayLog == reconcile.DiscardRelayLog {
		// The relay log is the only copy of what the source has purged and this server has not applied.
		theirs := peers[s.Node].Server
		source.Has = theirs.Executed.Subtract(theirs.Purged.Subtract(peers[h.Self].Server.Executed))
	}
	if err := session.Follow(ctx, source); err != nil {
		return node.StepResult{}, err // which says whom it was to follow
	}
	return h.gateNow(ctx)
}

// apply applies what was received. Where a person had a server elected that alone has
// something, that may have taken the numbers of it.
func (h *Host) apply(ctx context.Context, session db.Session, s reconcile.Step) error {
	progress := func(applied gtid.Set) { h.Progressed("applied " + applied.String()) }
	err := session.WaitApplied(ctx, s.Position, progress)

	var stopped *db.ApplierError
	if undoing, can := session.(db.Undoing); can && s.On && errors.As(err, &stopped) {
		h.Log.Warn("what was received is applied whatever its numbers are", "err", err)
		return undoing.ApplyUnordered(ctx, s.Position, progress)
	}
	return err
}

// promote cuts the server off from its source and, if commits are to wait, makes it a
// source that waits. It stays read-only, and set up as a replica: to stop a receiver and to
// forget its source takes some 20 ms, and clients need not wait for that.
func (h *Host) promote(ctx context.Context, session db.Session, s reconcile.Step) (node.StepResult, error) {
	var none node.StepResult
	if s.Node != "" {
		if err := h.Gate.Block(ctx, s.Node); err != nil {
			return none, fmt.Errorf("block the path to %s: %w", s.Node, err)
		}
	}
	if record, _ := h.Situation(); !record.Planned { // otherwise it has been done
		h.beginLog(ctx, session)
	}
	if err := session.SourceSemiSync(ctx, s.On, h.Settings().Acks); err != nil {
		return none, fmt.Errorf("make commits wait for acknowledgements: %w", err)
	}

	r, err := h.gateNow(ctx)
	r.Done = err == nil
	return r, err
}

// beginLog spares the first replica that follows the search in a long log: clients wait for it.
func (h *Host) beginLog(ctx context.Context, session db.Session) {
	if err := session.BeginLog(ctx); err != nil {
		h.Log.WarnContext(ctx, "begin a new binary log: replicas may take longer to follow", "err", err)
	}
}

// detach makes the server nobody's replica.
func (h *Host) detach(ctx context.Context, session db.Session) error {
	if err := session.Detach(ctx); err != nil {
		return fmt.Errorf("forget the source: %w", err)
	}
	if err := session.ReplicaSemiSync(ctx, false); err != nil {
		return fmt.Errorf("stop acknowledging: %w", err)
	}
	return nil
}

// setWritable looks at the lease before and after each statement: any of them may take long.
func (h *Host) setWritable(ctx context.Context, session db.Session, s reconcile.Step) error {
	if _, valid := h.Lease.Until(s.Epoch); !valid {
		return ErrLeaseOver
	}

	if s.On {
		unmarked, err := session.SkipNumbers(ctx, s.Epoch, h.Self)
		if err != nil {
			return fmt.Errorf("give no number twice: %w", err)
		}
		if unmarked != "" {
			h.Log.WarnContext(ctx, "numbers are left out without the marker of the epoch: should this server die before it has written that, a person may have to decide the election",
				"epoch", s.Epoch, "err", unmarked)
		}
		if _, valid := h.Lease.Until(s.Epoch); !valid {
			return ErrLeaseOver
		}
	}

	if err := session.SetReadOnly(ctx, false, 0); err != nil {
		return fmt.Errorf("take writes: %w", err)
	}
	if _, valid := h.Lease.Until(s.Epoch); !valid {
		return errors.Join(ErrLeaseOver, session.SetReadOnly(ctx, true, lockWait))
	}
	return nil
}

// commitsWait has commits wait for acknowledgements, or not. Turned off, it answers all
// that wait: on a server whose epoch is over they belong to somebody who came past the
// gate, and nobody else has what he wrote. A proxy on another node's host gets there, and
// read_only does not bind everybody: who has come that way is sent away first.
func (h *Host) commitsWait(ctx context.Context, session db.Session, on bool, extra int) error {
	if record, _ := h.Situation(); !on && record.Primary != h.Self {
		n, err := session.ReleaseWaiters(ctx)
		if err != nil {
			return fmt.Errorf("release the sessions that wait for an acknowledgement: %w", err)
		}
		if n > 0 {
			h.Log.WarnContext(ctx, "sessions ended that wrote past the gate after the role had moved", "count", n)
		}
		if _, err := session.EndRemote(ctx); err != nil {
			return fmt.Errorf("end the sessions of other hosts: %w", err)
		}
	}
	return session.SourceSemiSync(ctx, on, h.Settings().Acks+extra)
}

// markerWait bounds one attempt to write the marker: another follows.
const markerWait = time.Minute

// writeMarker writes the first transaction of an epoch. It returns when that is
// acknowledged, which may take until a replica comes. The server must be able to be told
// other things meanwhile, so this has no part in the session.
func (h *Host) writeMarker(ctx context.Context, epoch cluster.Epoch) (node.StepResult, error) {
	ctx, cancel := h.Time.Within(ctx, markerWait)
	defer cancel()

	err := h.Database.WriteMarker(ctx, epoch, h.Self)
	if err != nil && ctx.Err() == nil {
		// The first epoch of a cluster finds no schema yet.
		if err = h.Database.EnsureSchema(ctx); err != nil {
			err = fmt.Errorf("make baton's schema: %w", err)
		} else {
			err = h.Database.WriteMarker(ctx, epoch, h.Self)
		}
	}
	if err != nil {
		return node.StepResult{}, fmt.Errorf("write the marker of epoch %d: %w", epoch, err)
	}
	return node.StepResult{MarkerAckedEpoch: epoch}, nil
}

// carryEvents enables on the new primary what was enabled on the old one.
func (h *Host) carryEvents(ctx context.Context, session db.Session) (node.StepResult, error) {
	enabled, unknown, err := session.EnableEvents(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("enable the scheduled events: %w", err)
	}
	if len(enabled) > 0 {
		h.Log.Info("scheduled events carried over", "events", enabled)
	}
	names := strings.Join(unknown, ", ")
	return node.StepResult{Done: true, UnknownEvents: &names}, nil
}
