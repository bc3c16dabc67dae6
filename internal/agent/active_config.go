package agent

import (
	"context"

	"github.com/baton-db/baton/internal/agent/nodewatch"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/node"
)

func (env *environment) activeConfig() *config.Active { return env.runningConfig.Load() }

// activeConfigWithoutPasswords returns the active configuration without its passwords.
func (env *environment) activeConfigWithoutPasswords() *config.Config {
	return env.activeConfig().Config
}

// activateConfig makes c the active configuration. It notifies no component, because components
// read the active configuration whenever they need a value.
func (env *environment) activateConfig(c *config.Config) error {
	passwords, findings := c.Passwords()
	if err := findings.Err(); err != nil {
		return err
	}
	env.runningConfig.Store(&config.Active{Config: c, Passwords: passwords, Settings: c.ProtocolSettings()})
	return nil
}

// activateUsablePasswords is like activateConfig for a starting agent, which has no earlier passwords
// to keep. It returns the findings about the password files.
func (env *environment) activateUsablePasswords(c *config.Config) config.Findings {
	passwords, found := c.Passwords()
	env.runningConfig.Store(&config.Active{Config: c, Passwords: passwords, Settings: c.ProtocolSettings()})
	return found
}

// configReloader activates reloaded configurations, and runs the node watchers that depend on them.
type configReloader struct {
	*environment
	onReloaded     func(*config.Config) // may be nil
	lastResponses  *lastResponseTimes
	watchers       []*nodewatch.Watcher
	watcherUpdates chan []*nodewatch.Watcher
}

// replaceConfig activates a reloaded configuration. It returns the function that passes the
// configuration to the components that hold their own copy of a value.
func (r *configReloader) replaceConfig(next *config.Config) (propagate func(), err error) {
	watchers, err := newNodeWatchers(r.environment, r.lastResponses, next)
	if err == nil {
		err = r.activateConfig(next)
	}
	if err != nil {
		return nil, err
	}
	return func() { r.propagateConfig(next, watchers) }, nil
}

func (r *configReloader) propagateConfig(next *config.Config, watchers []*nodewatch.Watcher) {
	if r.onReloaded != nil {
		r.onReloaded(next)
	}

	// The passwords are reloaded even if no configuration key changed, because the password files
	// may have changed.
	select {
	case <-r.watcherUpdates: // discard the previous watchers if watchNodes has not received them yet
	default:
	}
	r.watcherUpdates <- watchers
	reloaded := nodeConfiguration(next)
	r.postEvent(func(l *mainLoop) {
		l.node.Configure(reloaded)
		l.node.SetCanStartServer(len(next.ServerConfigOf(next.Node).Start) > 0)
	})
}

// nodeConfiguration returns the part of a configuration that the decisions use.
func nodeConfiguration(c *config.Config) node.Configuration {
	return node.Configuration{Settings: c.ProtocolSettings(), Sites: c.Sites, ConfigHash: c.SettingsHash(), RulesHash: c.ElectionRulesHash(),
		CompatibleRules: c.CompatibleElectionRulesHashes(c.Previous), SettingsVersion: c.Shared.Version}
}

// watchNodes runs the goroutines that probe the other nodes, and replaces them after every
// configuration reload.
func (r *configReloader) watchNodes(ctx context.Context) {
	all := r.watchers
	for ctx.Err() == nil {
		watching, stop := context.WithCancel(ctx)
		done := make(chan struct{})
		go func(current []*nodewatch.Watcher) { // a reload can replace all before this goroutine starts
			defer close(done)
			nodewatch.Run(watching, current)
		}(all)
		select {
		case <-ctx.Done():
		case all = <-r.watcherUpdates:
		}
		stop()
		<-done
	}
}
