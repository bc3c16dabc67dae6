package agent

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// activeConfig is the configuration that the agent currently runs with. Options.Config is the
// configuration at startup, and remains valid for everything that cannot change at run time.
type activeConfig struct {
	config    *config.Config
	passwords config.Passwords
	settings  cluster.Settings
}

func (a *Agent) activeConfig() *activeConfig { return a.active.Load() }

// activateConfig makes c the active configuration. No component is notified, because each one reads
// a value when it needs it.
func (a *Agent) activateConfig(c *config.Config) error {
	passwords, findings := c.Passwords()
	if err := findings.Err(); err != nil {
		return err
	}
	a.active.Store(&activeConfig{config: c, passwords: passwords, settings: c.Settings()})
	return nil
}

// handleReloadSignals reloads the configuration on every signal from Options.Reload.
func (a *Agent) handleReloadSignals(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.Reload:
		}
		if err := a.reload(); err != nil {
			a.Log.Error("failed to reload the configuration; the agent keeps the previous one", "err", err)
		}
	}
}

// reload applies the settings that can change at run time, and logs the changes that it cannot
// apply. If the file contains an error, nothing is changed.
func (a *Agent) reload() error {
	a.reloadMu.Lock()
	defer a.reloadMu.Unlock()
	wanted, found := config.Load(a.Config.File)
	if err := found.Err(); err != nil {
		return err
	}
	if wanted == nil {
		return errors.New("there is no configuration")
	}
	next, applied, refused := config.Reload(a.activeConfig().config, wanted)
	watchers, err := newWatchers(a, next)
	if err == nil {
		err = a.activateConfig(next)
	}
	if err != nil {
		return err
	}
	for _, c := range applied {
		a.Log.Info("configuration changed", "line", c.Line, "change", c.String())
	}
	for _, c := range refused {
		a.Log.Warn("configuration NOT changed", "line", c.Line, "change", c.String())
	}
	a.Log.Info("configuration reloaded", "file", a.Config.File, "changed", len(applied), "refused", len(refused))
	if a.Reloaded != nil {
		a.Reloaded(next)
	}

	// Passwords are reloaded even if no key changed, because their files may have changed.
	select {
	case <-a.watcherUpdates: // discard an update that has not been received yet
	default:
	}
	a.watcherUpdates <- watchers
	compatible := next.CompatibleRuleHashes(next.Previous)
	a.postEvent(func(l *loop) {
		l.Settings, l.Sites, l.ConfigHash, l.RulesHash = next.Settings(), next.Sites, next.Hash(), next.RulesHash()
		l.SettingsVersion, l.CompatibleRules = next.Shared.Version, compatible
		l.Host.Startable = len(next.ServerOf(next.Node).Start) > 0
	})
	return nil
}

// watchNodes runs the watchers of the other nodes, and replaces them after every reload.
func (a *Agent) watchNodes(ctx context.Context) {
	all := a.watchers
	for ctx.Err() == nil {
		watching, stop := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			runWatchers(watching, all)
		}()
		select {
		case <-ctx.Done():
		case all = <-a.watcherUpdates:
		}
		stop()
		<-done
	}
}
