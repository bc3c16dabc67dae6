package settings

import (
	"context"
	"errors"
	"os"

	"github.com/baton-db/baton/internal/config"
)

// ReloadOnSignal reloads the configuration on every signal, until ctx is cancelled.
func (a *Applier) ReloadOnSignal(ctx context.Context, signals <-chan os.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		if err := a.Reload(); err != nil {
			a.opts.Log.Error("failed to reload the configuration; the agent keeps the previous one", "err", err)
		}
	}
}

// Reload applies the settings that can change at run time, and logs the changes that it cannot
// apply. If the file contains an error, nothing is changed.
func (a *Applier) Reload() error {
	a.reloadMu.Lock()
	defer a.reloadMu.Unlock()
	wanted, found := config.Load(a.opts.Config.File)
	if err := found.Err(); err != nil {
		return err
	}
	if wanted == nil {
		return errors.New("there is no configuration to apply")
	}
	next, applied, refused := config.Reload(a.opts.Agent.ActiveConfig(), wanted)
	propagate, err := a.opts.Agent.ActivateConfig(next)
	if err != nil {
		return err
	}
	for _, c := range applied {
		a.opts.Log.Info("configuration changed", "line", c.Line, "change", c.String())
	}
	for _, c := range refused {
		a.opts.Log.Warn("configuration NOT changed", "line", c.Line, "change", c.String())
	}
	a.opts.Log.Info("configuration reloaded", "file", a.opts.Config.File, "changed", len(applied), "refused", len(refused))
	propagate()
	return nil
}
