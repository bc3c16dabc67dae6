// Package executor executes the steps of a failover or switchover on a host. It defines the
// operations of each step and their order.
//
// Package reconcile decides which steps run. Package agent runs them on a real host, and package
// sim runs them on a simulated host, where they are interrupted between any two operations. Two rules
// must always hold: everything that a step reports as done (node.StepResult) was read back
// afterwards, and it must be safe to stop after any operation or to repeat it.
package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Errors that explain why a step did not complete.
var (
	ErrLeaseExpired = errors.New("the lease has expired")
	// ErrStepCancelled is the context.Cause of a step that was cancelled because it is no longer
	// needed.
	ErrStepCancelled = errors.New("the step is no longer needed")
)

// Host executes steps on one host. Steps from different step queues may run concurrently.
type Host struct {
	Self     cluster.NodeName
	Settings func() cluster.Settings // returns the active settings
	Log      *slog.Logger
	Time     Runtime
	// BeginTimelineEvent starts a timeline event for one operation of a step, and returns the
	// function that ends it.
	BeginTimelineEvent func(timeline.Step) (end func(error))

	Gate         Gate
	Lease        Lease
	Sockets      ClientSockets
	PendingConns PendingConns
	Addresses    VIPSet

	// CountActiveConns counts the client connections of a service that were opened or received data
	// within the last period. If nil, a switchover does not wait for requests in progress.
	CountActiveConns func(ctx context.Context, period time.Duration) (int, error)

	// Process, Database and the other fields about the database server are unused in a cluster that
	// protects a service instead of a database.
	Process  Process
	Database Database

	// OpenReplica returns a reader for the GTID position of a switchover candidate. CommitDelay
	// slows down writers so that the candidate can catch up.
	OpenReplica func(cluster.NodeName) ReplicaPositionReader
	CommitDelay CommitDelay
	// ClientDrain lets clients finish their requests before a switchover. It may be nil.
	ClientDrain *ClientDrainOptions

	// Observe queries the database server's state and reports it to node.Node. Steps call Observe
	// last, so that the next decision is based on the current state.
	Observe func(ctx context.Context) (cluster.Reading, error)
	// IsServerHung reports whether the server was last found to be hung. WriteTimedOut reports whether the
	// last write probe got no response.
	IsServerHung, WriteTimedOut func() bool
	// Progress distinguishes a busy server from a hung one. If nil, no server counts as busy.
	Progress ProgressMonitor
	// ClusterState returns the latest cluster record that the node has acted on, and the published
	// state of all nodes.
	ClusterState func() (cluster.Record, map[cluster.NodeName]cluster.Fact)
	// Source returns the settings for replicating from another node's server. ReplicationUser is
	// the account that replicas use on this server.
	Source          func(cluster.NodeName) db.Source
	ReplicationUser string
	// ListBinlogReaders returns the addresses of the connections that stream the binary log. It may be nil.
	ListBinlogReaders func(context.Context) ([]netip.AddrPort, error)
	// ListInternalConns tells the firewall gate which connections from other nodes' hosts are replication and
	// probes. It may be nil. AdmitNodes lets all of them pass a closed gate that filters those hosts.
	ListInternalConns, AdmitNodes func(context.Context) error

	// OnFenced notifies node.Node that clients can no longer write to this server, while the
	// remaining fencing operations continue. ReportProgress reports the progress of a long step.
	OnFenced       func(cluster.Epoch)
	ReportProgress func(string)
	// CompleteCommitWatch reads the server's state for node.Node.CompleteCommitWatch. It may be nil.
	CompleteCommitWatch func(context.Context)

	// SessionUseMu is held while the database session is in use; only fencing does not take it.
	// SessionOpenMu is held while a session is opened or closed. Both are interfaces because
	// package sim provides its own locks.
	SessionUseMu, SessionOpenMu sync.Locker
	session                     db.Session // database session shared by the server steps; nil if none is open
	gated                       atomic.Pointer[gatedSessions]
}

// ExecuteStep executes one step. A step that fails or is cancelled may already have changed the
// firewall rules. ExecuteStep then reads the rules back, so that later steps can undo unwanted
// changes.
func (h *Host) ExecuteStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	r, err := h.performStep(ctx, s)
	if err != nil && r.Gate == nil {
		if state, readErr := h.Gate.State(context.WithoutCancel(ctx)); readErr == nil {
			r.Gate = &state
		}
	}
	return r, err
}

func (h *Host) performStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepGateClose:
		h.Lease.OnGateClosed()
		return h.resultWithGateState(ctx, h.Gate.Close(ctx))

	case reconcile.StepGateLease:
		err := h.Lease.OpenGate(ctx, s.Epoch)
		if err == nil {
			err = h.Gate.ResumeClientTraffic(ctx) // resume the clients that a rolled-back switchover had paused
			h.resumeNewConns(ctx)
		}
		return h.resultWithGateState(ctx, err)

	case reconcile.StepProbeAddresses:
		return h.probeForOtherVIPOwner(ctx)
	case reconcile.StepBindAddresses:
		return h.bindVIPs(ctx, s.Epoch)
	case reconcile.StepSilenceARP:
		return h.stopARPRepliesForVIPs(ctx, s.Epoch)
	case reconcile.StepReleaseAddresses:
		return h.releaseVIPs(ctx)
	case reconcile.StepVerifyEndpoints:
		return h.verifyVIPs(ctx)
	}

	if h.Settings().Service {
		return h.performServiceStep(ctx, s)
	}
	return h.performDatabaseStep(ctx, s)
}

// performDatabaseStep executes the steps that depend on the database server.
func (h *Host) performDatabaseStep(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	switch s.StepKind {
	case reconcile.StepGateReadOnly:
		h.Lease.OnGateClosed()
		return h.resultWithGateState(ctx, h.openGateForReaders(ctx))

	case reconcile.StepAdmitNodes:
		return h.resultWithGateState(ctx, h.admitNodes(ctx))

	case reconcile.StepBlockReplication:
		if s.EmptiesAckSet {
			if err := h.Database.CheckCanStopWaitingForAcks(ctx); err != nil {
				return node.StepResult{}, fmt.Errorf("commits keep waiting for the last replicas, because the agent could not turn semi-sync off afterwards: %w", err)
			}
		}
		return h.blockReplicationTo(ctx, s.Nodes)
	case reconcile.StepUnblockReplication:
		return h.resultWithGateState(ctx, h.Gate.UnblockReplicas(ctx, s.Nodes...))
	case reconcile.StepUnblockPaths:
		return h.resultWithGateState(ctx, h.Gate.UnblockReplicationSources(ctx))
	case reconcile.StepFence:
		return h.fence(ctx, s.Epoch)

	case reconcile.StepSemiSyncSource:
		if record, _ := h.ClusterState(); !s.On && record.Primary == h.Self {
			if err := h.stopWaitingForAcks(ctx); err != nil {
				return node.StepResult{}, err
			}
			_, err := h.Observe(ctx)
			return node.StepResult{}, err
		}
	case reconcile.StepWriteEpochMarker:
		return h.writeEpochMarker(ctx, s.Epoch)
	case reconcile.StepAdoptGTIDs:
		return node.StepResult{}, h.adoptGTIDs(ctx, s.Position)
	case reconcile.StepCatchUp:
		return h.awaitCandidateCatchUp(ctx, s)
	case reconcile.StepDrain:
		return h.drainPrimary(ctx, s)
	case reconcile.StepReplicate:
		return h.performReplicateStep(ctx, s)
	case reconcile.StepRotateBinlog:
		h.rotateBinlog(ctx)
		return node.StepResult{Done: true}, nil
	case reconcile.StepPromote:
		if record, _ := h.ClusterState(); !record.Planned { // a switchover has already rotated the binary log
			h.rotateBinlog(ctx)
		}
	}

	if s.IsCleanup() {
		return h.performCleanupStep(ctx, s)
	}
	return h.performStepOnServer(ctx, s)
}

// withTimelineEvent runs one operation of a step and records it in the timeline.
func (h *Host) withTimelineEvent(step timeline.Step, do func() error) error {
	end := h.BeginTimelineEvent(step)
	err := do()
	end(err)
	return err
}

// openGateForReaders lets clients through the firewall to a read-only server, without a time limit.
func (h *Host) openGateForReaders(ctx context.Context) error {
	if h.endGatedSessions(ctx); ctx.Err() != nil {
		return ctx.Err()
	}
	if err := h.ResetBlockedClients(ctx); err != nil {
		return err
	}
	return h.Gate.OpenReadOnly(ctx)
}

// admitNodes lets the other nodes' hosts connect to a read-only server behind a closed gate. It first resets
// their blocked clients, which would otherwise receive the responses that the gate has dropped.
func (h *Host) admitNodes(ctx context.Context) error {
	if state, err := h.Gate.State(ctx); err != nil || state.Mode != reconcile.GateClosed || !state.FiltersNodes {
		return err
	}
	if _, err := h.Sockets.DestroyClients(ctx); err != nil {
		return fmt.Errorf("reset the blocked clients: %w", err)
	}
	return h.AdmitNodes(ctx)
}

// ResetBlockedClients resets the client connections that the firewall is blocking or pausing. Call
// it before the firewall admits clients again. Otherwise the clients' pending requests would reach
// the server, and some accounts can write despite read_only.
func (h *Host) ResetBlockedClients(ctx context.Context) error {
	state, err := h.Gate.State(ctx)
	if err != nil {
		return fmt.Errorf("read the firewall gate's state: %w", err)
	}
	if state.Mode == reconcile.GateClientsPaused || state.Mode == reconcile.GateClosed {
		if _, err := h.Sockets.DestroyClients(ctx); err != nil {
			h.Log.Warn("failed to reset old client connections", "err", err)
		}
	}
	return nil
}

// resultWithGateState reads the state of the firewall gate after a step that changed it, and returns that
// state with the step's error.
func (h *Host) resultWithGateState(ctx context.Context, err error) (node.StepResult, error) {
	state, readErr := h.Gate.State(ctx)
	if readErr != nil {
		return node.StepResult{}, errors.Join(err, fmt.Errorf("read the firewall gate's state: %w", readErr))
	}
	return node.StepResult{Gate: &state}, err
}

// readGateState reads the state of the firewall gate and returns it as a step result. It returns no
// error if the host has no nftables.
func (h *Host) readGateState(ctx context.Context) (node.StepResult, error) {
	state, err := h.Gate.State(ctx)
	if err != nil && !errors.Is(err, ErrNoGate) {
		return node.StepResult{}, fmt.Errorf("read the firewall gate's state: %w", err)
	}
	return node.StepResult{Gate: &state}, nil
}

// blockReplicationTo stops the given nodes from replicating from this server, and then reads this
// server's GTID position. Those nodes cannot have acknowledged any later transaction.
func (h *Host) blockReplicationTo(ctx context.Context, nodes []cluster.NodeName) (node.StepResult, error) {
	if err := h.Gate.BlockReplicas(ctx, nodes...); err != nil {
		return node.StepResult{}, fmt.Errorf("block replication to %v: %w", nodes, err)
	}
	state, err := h.Gate.State(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("read the firewall gate's state: %w", err)
	}

	server, err := h.Observe(ctx)
	if err != nil {
		return node.StepResult{}, fmt.Errorf("read the GTID position after blocking replication: %w", err)
	}
	return node.StepResult{Gate: &state, PositionAfterBlock: &server.Executed}, nil
}
