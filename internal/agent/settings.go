package agent

import (
	"context"

	"github.com/baton-db/baton/internal/agent/settings"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/node"
)

// newSettingsManager creates the component that handles API requests for the shared settings.
func (a *Agent) newSettingsManager() *settings.Manager {
	return settings.New(settings.Options{Config: a.Config, ActiveConfig: a.activeConfigWithoutPasswords, StoreTimeout: apiStoreTimeout,
		CanRestart: a.Successor != nil, RestartEndsBGPSessions: settingsAgentAdapter{a}.RestartEndsBGPSessions, Wall: a.Wall, Log: a.Log,
		JoinedStore: func() (settings.Store, error) { return a.joinedStore() }})
}

// newSettingsApplier returns the component that activates new settings on this node. The node must
// have joined the store.
func (a *Agent) newSettingsApplier() *settings.Applier {
	o := settings.ApplierOptions{Config: a.Config, Agent: settingsAgentAdapter{a}, Loop: settingsLoopAdapter{a}, Store: a.store,
		SkipVersion: a.skipSettingsIfLost, StoreTimeout: apiStoreTimeout, Log: a.Log}
	if a.Successor != nil {
		o.Exec = a.Successor.Exec
	}
	return settings.NewApplier(o)
}

// settingsAgentAdapter implements settings.Agent.
type settingsAgentAdapter struct{ *Agent }

func (a settingsAgentAdapter) ActiveConfig() *config.Config { return a.activeConfigWithoutPasswords() }

func (a settingsAgentAdapter) ActivateConfig(c *config.Config) (func(), error) {
	return a.replaceConfig(c)
}

func (a settingsAgentAdapter) RestartEndsBGPSessions(ctx context.Context) (bool, error) {
	return callInMainLoop(ctx, a.Agent, (*mainLoop).restartEndsBGPSessions)
}

func (a settingsAgentAdapter) HandOverPrimaryRole(ctx context.Context, why string) {
	a.handOverPrimaryRole(ctx, why)
}

// settingsLoopAdapter implements settings.MainLoop.
type settingsLoopAdapter struct{ agent *Agent }

func (s settingsLoopAdapter) Post(f func(*node.Node)) {
	s.agent.postEvent(func(l *mainLoop) { f(&l.Node) })
}

func (s settingsLoopAdapter) Call(ctx context.Context, f func(*node.Node)) error {
	_, err := callInMainLoop(ctx, s.agent, func(l *mainLoop) struct{} {
		f(&l.Node)
		return struct{}{}
	})
	return err
}
