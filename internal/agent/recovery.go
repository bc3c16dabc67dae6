package agent

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/agent/recovery"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/ops/preflight"
)

// recoveryAPIHandler handles the API requests for recovering a cluster and readmitting lost nodes. It
// implements server.Recoverer.
type recoveryAPIHandler struct {
	*membership.Manager
	recovery *recovery.Manager
}

func (r recoveryAPIHandler) Recover(ctx context.Context, q api.RecoveryRequest) (api.Recovery, error) {
	return r.recovery.Recover(ctx, q)
}

func (r recoveryAPIHandler) CheckMayProceed() error { return r.recovery.CheckMayProceed() }

// guardStepsDuringRecovery keeps the host from serving while an unfinished recovery must wait.
func guardStepsDuringRecovery(steps *stepQueueRunner, m *recovery.Manager) {
	perform := steps.performStep
	steps.performStep = func(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
		if err := m.AdmitStep(s.StepKind); err != nil {
			return node.StepResult{}, err
		}
		return perform(ctx, s)
	}
}

// recoveryStoreAdapter implements recovery.Store.
type recoveryStoreAdapter struct{ *storeClient }

func (s recoveryStoreAdapter) LocalCopy(ctx context.Context) (cluster.Record, store.Archive, error) {
	return s.etcd.ReadLocalCopy(ctx, s.Store)
}

func (s recoveryStoreAdapter) FormerEndpoints(ctx context.Context) ([]string, error) {
	return s.etcd.FormerMemberEndpoints(ctx)
}

// recoveryAgentAdapter implements recovery.Agent.
type recoveryAgentAdapter struct {
	*hostComponents
	successor ReplacementBinary
	state     persistentState // as loaded at startup
}

func (a recoveryAgentAdapter) CheckRestart(ctx context.Context, next *config.Config) error {
	if a.successor == nil {
		return errors.New("the agent does not know the path of its own executable")
	}
	return errors.Join(a.successor.Check(ctx), preflight.CheckAgentStartup(ctx, next).Err())
}

func (a recoveryAgentAdapter) RestartInPlace() {
	err := errors.New("this agent does not know the path of its own executable")
	if a.successor != nil {
		err = a.successor.Exec()
	}
	// The settings on disk are already those of the recovered cluster, so this agent must not
	// continue with the old ones.
	panic("restart the agent for a new generation of the cluster: " + err.Error())
}

func (a recoveryAgentAdapter) ForgetGeneration(g cluster.Generation, before cluster.Epoch) error {
	s := a.state
	if s.Epoch.Generation() == g {
		s.Epoch = before
	}
	if s.PrimaryEpoch.Epoch.Generation() == g {
		s.PrimaryEpoch = errant.PrimaryEpoch{}
	}
	return s.save(a.Config.StateDir(), a.platform.WriteState)
}

func (a recoveryAgentAdapter) Supersede(g cluster.Generation) {
	go a.postEvent(func(l *mainLoop) { l.fenceAfterRecoveryElsewhere(g) }) // the caller may be the main loop itself, or the loop may not be running yet
}

func (a recoveryAgentAdapter) ReportErrantTransactions(errant gtid.Set) {
	a.tryPostEvent(func(l *mainLoop) { l.node.SetErrantGTIDs(errant) })
}

func (a recoveryAgentAdapter) ReportLostNodes(detail string, errant map[cluster.NodeName]gtid.Set) {
	a.postEvent(func(l *mainLoop) {
		l.node.Conditions.Set(cluster.NodesLost, detail)
		l.node.SetErrantOnLostNodes(errant)
	})
}

// fenceAfterRecoveryElsewhere fences this node, because a recovered cluster (generation g) has
// replaced the cluster that this node belongs to.
func (l *mainLoop) fenceAfterRecoveryElsewhere(g cluster.Generation) {
	before := l.node.Cache.Record
	if g <= l.node.SupersededBy {
		return
	}
	l.node.FenceAsSuperseded(g, l.clock.Now())
	l.onSuperseded(before)
}

// onNewerEpochInEndpoint handles the epoch that is stored in an endpoint that all nodes share. If
// that epoch shows that the cluster was recovered without this primary, the primary fences itself.
func onNewerEpochInEndpoint(env *environment, m *recovery.Manager, endpoint string, epoch cluster.Epoch) {
	env.postEvent(func(l *mainLoop) {
		before := l.node.Cache.Record
		if l.node.FenceIfEndpointShowsRecovery(epoch, env.clock.Now()) {
			l.onSuperseded(before)
			env.startGoroutine(func() { m.Supersede(epoch.Generation(), "endpoint "+endpoint) })
		}
	})
}

// onSuperseded is called after this node has learned that the cluster was recovered without it. It
// passes the node's changed copy of the cluster record to the lease voter and the hooks. The epoch
// of that copy is not saved to disk, so that an operator can undo the change just by deleting
// superseded.json.
func (l *mainLoop) onSuperseded(before cluster.Record) {
	l.voter.Update(l.node.Cache.Record, l.node.Cache.Lease)
	l.hooks.OnClusterRecordChange(before, l.node.Cache.Record)
	l.observeNow()
}

// skipSettingsIfLost reports whether this node must ignore a version of the cluster settings. With an
// external store, a lost node reads the settings of the recovered cluster and fences itself. It
// applies them only when it is readmitted.
func skipSettingsIfLost(m *recovery.Manager, self cluster.NodeName, s config.Shared) bool {
	if s.Recovery.IsLost(self) {
		m.Supersede(s.Recovery.Generation, "the cluster settings")
	}
	return m.IsLeavingGeneration()
}
