package agent

import (
	"context"

	"github.com/baton-db/baton/internal/agent/settings"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/node"
)

// newSettingsManager creates the component that handles API requests for the shared settings.
func (a *Agent) newSettingsManager() *settings.Manager {
	return settings.New(settings.Options{Config: a.Config, ActiveConfig: a.currentConfig, StoreTimeout: apiStoreTimeout,
		CanRestart: a.Successor != nil, RestartEndsBGPSessions: settingsAgent{a}.RestartEndsBGPSessions, Wall: a.Wall, Log: a.Log,
		JoinedStore: func() (settings.Store, error) { return a.joinedStore() }})
}

// newSettingsApplier returns the component that activates new settings on this node. The node must
// have joined the store.
func (a *Agent) newSettingsApplier() *settings.Applier {
	o := settings.ApplierOptions{Config: a.Config, Agent: settingsAgent{a}, Loop: settingsLoop{a}, Store: a.store,
		SkipVersion: a.skipSettingsIfLost, StoreTimeout: apiStoreTimeout, Log: a.Log}
	if a.Successor != nil {
		o.Exec = a.Successor.Exec
	}
	return settings.NewApplier(o)
}

// settingsAgent implements settings.Agent.
type settingsAgent struct{ *Agent }

func (a settingsAgent) ActiveConfig() *config.Config { return a.currentConfig() }

func (a settingsAgent) ActivateConfig(c *config.Config) (func(), error) { return a.replaceConfig(c) }

func (a settingsAgent) RestartEndsBGPSessions(ctx context.Context) (bool, error) {
	return callInMainLoop(ctx, a.Agent, (*loop).restartEndsBGPSessions)
}

func (a settingsAgent) HandOverPrimaryRole(ctx context.Context, why string) {
	a.handOverPrimaryRole(ctx, why)
}

// settingsLoop implements settings.MainLoop.
type settingsLoop struct{ agent *Agent }

func (s settingsLoop) Post(f func(*node.Node)) { s.agent.postEvent(func(l *loop) { f(&l.Node) }) }

func (s settingsLoop) Call(ctx context.Context, f func(*node.Node)) error {
	_, err := callInMainLoop(ctx, s.agent, func(l *loop) struct{} {
		f(&l.Node)
		return struct{}{}
	})
	return err
}
