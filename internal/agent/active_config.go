package agent

import (
	"context"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
)

// activeConfig is the configuration that the agent currently runs with, including reloaded changes.
// Options.Config is the configuration at startup, and remains valid for all settings that cannot
// change at run time.
type activeConfig struct {
	config    *config.Config
	passwords config.Passwords
	settings  cluster.Settings
}

func (a *Agent) activeConfig() *activeConfig { return a.runningConfig.Load() }

// activeConfigWithoutPasswords returns the active configuration without its passwords.
func (a *Agent) activeConfigWithoutPasswords() *config.Config { return a.activeConfig().config }

// activateConfig makes c the active configuration. It notifies no component, because components
// read the active configuration whenever they need a value.
func (a *Agent) activateConfig(c *config.Config) error {
	passwords, findings := c.Passwords()
	if err := findings.Err(); err != nil {
		return err
	}
	a.runningConfig.Store(&activeConfig{config: c, passwords: passwords, settings: c.ProtocolSettings()})
	return nil
}

// replaceConfig activates a reloaded configuration. It returns the function that passes the
// configuration to the components that hold their own copy of a value.
func (a *Agent) replaceConfig(next *config.Config) (propagate func(), err error) {
	watchers, err := newNodeWatchers(a, next)
	if err == nil {
		err = a.activateConfig(next)
	}
	if err != nil {
		return nil, err
	}
	return func() { a.propagateConfig(next, watchers) }, nil
}

func (a *Agent) propagateConfig(next *config.Config, watchers []*nodeWatcher) {
	if a.Reloaded != nil {
		a.Reloaded(next)
	}

	// The passwords are reloaded even if no configuration key changed, because the password files
	// may have changed.
	select {
	case <-a.watcherUpdates: // discard the previous watchers if watchNodes has not received them yet
	default:
	}
	a.watcherUpdates <- watchers
	compatible := next.CompatibleElectionRulesHashes(next.Previous)
	a.postEvent(func(l *mainLoop) {
		l.Settings, l.Sites, l.ConfigHash, l.RulesHash = next.ProtocolSettings(), next.Sites, next.SettingsHash(), next.ElectionRulesHash()
		l.SettingsVersion, l.CompatibleRules = next.Shared.Version, compatible
		l.Host.CanStartServer = len(next.ServerConfigOf(next.Node).Start) > 0
	})
}

// watchNodes runs the goroutines that probe the other nodes, and replaces them after every
// configuration reload.
func (a *Agent) watchNodes(ctx context.Context) {
	all := a.watchers
	for ctx.Err() == nil {
		watching, stop := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			runNodeWatchers(watching, all)
		}()
		select {
		case <-ctx.Done():
		case all = <-a.watcherUpdates:
		}
		stop()
		<-done
	}
}
