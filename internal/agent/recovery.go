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
	"github.com/baton-db/baton/internal/platform/clock"
)

// newRecoveryManager creates the component that handles `baton recover` on this node.
func (a *Agent) newRecoveryManager() (*recovery.Manager, error) {
	return recovery.New(recovery.Options{Config: a.Config, ActiveConfig: a.activeConfigWithoutPasswords, SavedEpoch: a.state.Epoch, BootID: bootID(),
		Agent: recoveryAgentAdapter{a}, Settings: a.settingsManager, Snapshot: a.liveState.Snapshot, Wall: a.Wall, Log: a.Log,
		Failpoint: failpoints{file: a.FailpointFile, log: a.Log}.trigger,
		JoinedStore: func() (recovery.Store, error) {
			s, err := a.joinedStore()
			return recoveryStoreAdapter{s}, err
		}})
}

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
	return s.ReadLocalCopy(ctx, s.etcd)
}

func (s recoveryStoreAdapter) FormerEndpoints(ctx context.Context) ([]string, error) {
	return s.etcd.FormerMemberEndpoints(ctx)
}

// recoveryAgentAdapter implements recovery.Agent.
type recoveryAgentAdapter struct{ *Agent }

func (a recoveryAgentAdapter) CheckRestart(ctx context.Context, next *config.Config) error {
	if a.Successor == nil {
		return errors.New("the agent does not know the path of its own executable")
	}
	return errors.Join(a.Successor.Check(ctx), preflight.CheckAgentStartup(ctx, next).Err())
}

func (a recoveryAgentAdapter) RestartInPlace() {
	err := errors.New("this agent does not know the path of its own executable")
	if a.Successor != nil {
		err = a.Successor.Exec()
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
	return s.save(a.Config.StateDir())
}

func (a recoveryAgentAdapter) Supersede(g cluster.Generation) {
	go a.postEvent(func(l *mainLoop) { l.fenceAfterRecoveryElsewhere(g) }) // the caller may be the main loop itself, or the loop may not be running yet
}

func (a recoveryAgentAdapter) StopReplication(ctx context.Context) error {
	return membershipAgentAdapter(a).StopReplication(ctx)
}

func (a recoveryAgentAdapter) ReportErrantTransactions(errant gtid.Set) {
	a.tryPostEvent(func(l *mainLoop) { l.Divergence.Errant = errant })
}

func (a recoveryAgentAdapter) ReportLostNodes(detail string, errant map[cluster.NodeName]gtid.Set) {
	a.postEvent(func(l *mainLoop) {
		l.Conditions.Set(cluster.NodesLost, detail)
		l.ErrantOnLostNodes = errant
	})
}

// fenceAfterRecoveryElsewhere fences this node, because a recovered cluster (generation g) has
// replaced the cluster that this node belongs to.
func (l *mainLoop) fenceAfterRecoveryElsewhere(g cluster.Generation) {
	before := l.Cache.Record
	if g <= l.SupersededBy {
		return
	}
	// This node may already have read the recovered cluster's record from an external store, so
	// lower the newest known epoch again.
	l.Cache.NewestEpoch = min(l.Cache.NewestEpoch, g.StartEpoch())
	l.FenceAsSuperseded(g, clock.Now())
	l.onSuperseded(before)
}

// onNewerEpochInEndpoint handles the epoch that is stored in an endpoint that all nodes share. If
// that epoch shows that the cluster was recovered without this primary, the primary fences itself.
func (a *Agent) onNewerEpochInEndpoint(endpoint string, epoch cluster.Epoch) {
	a.postEvent(func(l *mainLoop) {
		before := l.Cache.Record
		if l.FenceIfEndpointShowsRecovery(epoch, clock.Now()) {
			l.onSuperseded(before)
			a.startGoroutine(func() { a.recovery.Supersede(epoch.Generation(), "endpoint "+endpoint) })
		}
	})
}

// onSuperseded is called after this node has learned that the cluster was recovered without it. It
// passes the node's changed copy of the cluster record to the lease voter and the hooks. The epoch
// of that copy is not saved to disk, so that an operator can undo the change just by deleting
// superseded.json.
func (l *mainLoop) onSuperseded(before cluster.Record) {
	l.voter.update(l.Cache.Record, l.Cache.Lease)
	l.hooks.OnClusterRecordChange(before, l.Cache.Record)
	l.observeNow()
}

// skipSettingsIfLost reports whether this node must ignore a version of the cluster settings. With an
// external store, a lost node reads the settings of the recovered cluster and fences itself. It
// applies them only when it is readmitted.
func (a *Agent) skipSettingsIfLost(s config.Shared) bool {
	if s.Recovery.IsLost(a.Config.Node) {
		a.recovery.Supersede(s.Recovery.Generation, "the cluster settings")
	}
	return a.recovery.IsLeavingGeneration()
}
