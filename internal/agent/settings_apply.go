package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

const (
	// restartTurnPollInterval is how often a node checks whether it is its turn to restart.
	restartTurnPollInterval = 100 * time.Millisecond
	// settingsRetryInterval is the delay before a failed attempt to apply settings is retried.
	settingsRetryInterval = 5 * time.Second
	// rolloutNodeTimeout is how long a node may be unresponsive before the nodes after it stop
	// waiting for it.
	rolloutNodeTimeout = 10 * time.Second
	// restartTurnTimeout is how long the other nodes wait for a running node that does not apply
	// the settings.
	restartTurnTimeout = time.Minute
)

// applyMissedSettings applies the cluster settings that changed while this agent was down, before
// it takes part in the cluster. It does not wait for the store, because a primary's lease is
// running out; runSettingsUpdates then applies the settings later.
func (a *Agent) applyMissedSettings(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, 2*a.settings.StoreTimeout)
	all, _, err := a.store.settingsVersions(call)
	cancel()
	next, now := latestSettings(all), a.activeConfig().config
	if err != nil || next.Version <= now.Shared.Version {
		return
	}
	wanted, changes, found := now.PreviewShared(next)
	if wanted != nil {
		found = append(found, preflight.CheckStart(ctx, wanted)...)
	}
	if len(found.Errors()) > 0 {
		return // runSettingsUpdates reports the errors
	}
	if !needsRestart(changes) {
		err = a.reloadWithSettings(next)
	} else if a.Successor != nil {
		a.Log.Info("the cluster settings have changed: restarting the agent to apply them", "version", next.Version)
		err = a.saveAndActivateSettings(next, a.Successor.Exec)
	}
	if err != nil {
		a.Log.Error("failed to apply the cluster settings", "version", next.Version, "err", err)
	}
}

func needsRestart(changes []config.Change) bool {
	return slices.ContainsFunc(changes, func(c config.Change) bool { return c.Reason != "" })
}

// runSettingsUpdates applies every new version of the settings until ctx is cancelled.
func (a *Agent) runSettingsUpdates(ctx context.Context) {
	updates := make(chan config.Shared)
	a.spawn(func() { a.watchSettings(ctx, updates) })
	var next config.Shared
	var since cluster.Instant
	retry := time.NewTimer(0)
	defer retry.Stop()
	<-retry.C
	for {
		select {
		case <-ctx.Done():
			return
		case next = <-updates:
			since = clock.Now()
		case <-retry.C:
		}
		if wait := a.applySettings(ctx, next, since); wait > 0 {
			retry.Reset(wait)
		}
	}
}

// watchSettings sends the latest version of the settings to the channel whenever it changes.
func (a *Agent) watchSettings(ctx context.Context, updates chan<- config.Shared) {
	for ctx.Err() == nil {
		call, cancel := context.WithTimeout(ctx, apiStoreTimeout)
		all, at, err := a.store.settingsVersions(call)
		cancel()
		if err == nil {
			select {
			case updates <- latestSettings(all):
			case <-ctx.Done():
				return
			}
			err = a.store.WaitForNoteChange(ctx, settingsKind, at)
		}
		if err != nil && ctx.Err() == nil {
			a.Log.Debug("failed to watch the cluster settings", "err", err)
			clock.Sleep(ctx, time.Second)
		}
	}
}

// applySettings performs the next possible step to activate a version on this node. It returns the
// delay before it must be called again, or 0 if nothing is left to do.
func (a *Agent) applySettings(ctx context.Context, next config.Shared, since cluster.Instant) time.Duration {
	now := a.activeConfig().config
	if next.Version == now.Shared.Version && next.Text == now.Shared.Text {
		a.reportSettingsBehind("")
		return 0
	}
	if next.Version < now.Shared.Version {
		// The store was restored or recreated, or this host comes from another cluster.
		adoption, err := queryLoop(ctx, a, func(l *loop) versionAdoption { return l.adoptionOf(now.Shared.Version, clock.Now()) })
		switch {
		case err != nil || adoption == adoptionUnknown:
			return time.Second
		case adoption == adoptedByMajority:
			return a.restoreSettingsInStore(ctx, now.Shared)
		}
	}
	failed := func(err error) time.Duration {
		a.Log.Warn("failed to apply the cluster settings, will retry", "version", next.Version, "err", err)
		a.reportSettingsBehind(fmt.Sprintf("version %d is not active on this node: %v", next.Version, err))
		return settingsRetryInterval
	}
	wanted, changes, found := now.PreviewShared(next)
	if wanted == nil {
		return failed(found.Err())
	}
	if !needsRestart(changes) {
		if err := a.reloadWithSettings(next); err != nil {
			return failed(err)
		}
		a.reportSettingsBehind("")
		return 0
	}

	compatible := now.CompatibleRuleHashes(now.Previous, wanted)
	turn, err := queryLoop(ctx, a, func(l *loop) bool {
		l.CompatibleRules = compatible
		return l.isTurnToRestart(next, since, clock.Now())
	})
	switch {
	case err != nil:
		return settingsRetryInterval
	case !turn:
		return restartTurnPollInterval
	}
	if err := preflight.CheckStart(ctx, wanted).Err(); err != nil {
		return failed(err) // a new agent would not start
	}
	if stays, err := queryLoop(ctx, a, (*loop).restartEndsBGPSessions); next.HandOver && stays && err == nil {
		a.handOverPrimaryRole(ctx, "its agent is replaced for new settings of the cluster")
	}
	err = a.saveAndActivateSettings(next, func() error {
		replace, err := a.PrepareRestart(ctx)
		if err != nil {
			return err
		}
		return replace()
	})
	if clock.Now().Sub(since) < rolloutNodeTimeout {
		a.Log.Info("this agent cannot restart for the new cluster settings yet", "version", next.Version, "err", err)
		return time.Second // usually a step is still in progress
	}
	return failed(err)
}

// reportSettingsBehind raises a condition that explains why this node does not run the latest
// settings. An empty reason clears it.
func (a *Agent) reportSettingsBehind(why string) {
	a.postEvent(func(l *loop) { l.Conditions.Set(cluster.SettingsOutdated, why) })
}

// versionAdoption describes how many nodes run a version of the settings.
type versionAdoption int

const (
	adoptionUnknown versionAdoption = iota // too few nodes have reported
	adoptedByMinority
	adoptedByMajority
)

// adoptionOf returns whether a majority of the nodes, including this one, runs a version of the
// settings.
func (l *loop) adoptionOf(version int, now cluster.Instant) versionAdoption {
	heard, with := 1, 1
	for _, n := range l.Settings.Nodes {
		if seen, known := l.Cache.Facts[n.Name]; known && n.Name != l.Self && now.Sub(seen.At) < rolloutNodeTimeout {
			heard++
			if seen.Value.SettingsVersion == version {
				with++
			}
		}
	}
	switch most := l.Settings.Majority(); {
	case with >= most:
		return adoptedByMajority
	case heard < most:
		return adoptionUnknown
	}
	return adoptedByMinority
}

// restoreSettingsInStore writes this node's version of the settings to a store that was restored or
// recreated.
func (a *Agent) restoreSettingsInStore(ctx context.Context, own config.Shared) time.Duration {
	b, err := own.Encode()
	if err == nil {
		call, cancel := context.WithTimeout(ctx, apiStoreTimeout)
		err = a.store.AddNote(call, settingsKind, versionName(own.Version), b, maxSettingsVersions)
		cancel()
	}
	if err != nil && !errors.Is(err, store.ErrConflict) {
		a.Log.Warn("failed to restore the cluster settings in the store, will retry", "version", own.Version, "err", err)
		return settingsRetryInterval
	}
	return 0
}

// saveAndActivateSettings saves a version on this node's disk and then calls activate. If activate
// fails, the previous version is saved again.
func (a *Agent) saveAndActivateSettings(next config.Shared, activate func() error) error {
	file := a.Config.StoredSettingsFile()
	now := a.activeConfig().config
	before := config.StoredSettings{Shared: now.Shared}
	if now.Previous != nil {
		before.Previous = &now.Previous.Shared
	}
	err := atomicfile.WriteJSON(file, config.StoredSettings{Shared: next, Previous: &now.Shared})
	if err != nil {
		return fmt.Errorf("save the settings in %s: %w", filepath.Dir(file), err)
	}
	if err = activate(); err != nil {
		err = errors.Join(err, atomicfile.WriteJSON(file, before))
	}
	return err
}

// reloadWithSettings applies a version without a restart.
func (a *Agent) reloadWithSettings(next config.Shared) error {
	return a.saveAndActivateSettings(next, func() error {
		err := a.reload()
		if is := a.activeConfig().config.Shared.Version; err == nil && is != next.Version {
			err = errors.New("other changes in the configuration file prevent a reload: run baton restart")
		}
		return err
	})
}

// isTurnToRestart reports whether this node's agent may restart for new settings. The nodes restart
// one at a time in name order, with the primary last. A node that is down or makes no progress is
// skipped.
func (l *loop) isTurnToRestart(next config.Shared, since, now cluster.Instant) bool {
	sortKey := func(n cluster.NodeName) string {
		if n == l.Cache.Record.Primary {
			return "~" + string(n) // sorts after all names
		}
		return string(n)
	}
	timeout := restartTurnTimeout
	for _, n := range l.Settings.Nodes {
		if n.Name == l.Self || strings.Compare(sortKey(n.Name), sortKey(l.Self)) > 0 || slices.Contains(next.SkippedNodes, n.Name) {
			continue
		}
		seen, known := l.Cache.Facts[n.Name]
		f := seen.Value
		updated := f.SettingsVersion >= next.Version && (n.Role == cluster.WitnessRole || f.Server.State != "")
		if known && !updated && now.Sub(seen.At) < rolloutNodeTimeout && now.Sub(since) < timeout {
			return false
		}
		timeout += restartTurnTimeout
	}
	return true
}

// restartEndsBGPSessions reports whether restarting this agent now would end the BGP sessions that
// route clients to the primary.
func (l *loop) restartEndsBGPSessions() bool {
	return l.Cache.Record.Primary == l.Self && l.endpoints.HasSessions()
}
