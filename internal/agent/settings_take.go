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
	// lookForTurn is how often a node looks whether it may be replaced now.
	lookForTurn = 100 * time.Millisecond
	// againAfter is when a step that failed is tried again.
	againAfter = 5 * time.Second
	// gone is how long a node may be silent before those after it do not wait for it.
	gone = 10 * time.Second
	// turnLasts is how long a node is waited for that lives and does not get on.
	turnLasts = time.Minute
)

// catchUp takes over what the cluster has agreed on while this agent was away, before it takes
// part in anything. If the store does not answer at once, followSettings does it later: a
// primary's lease runs.
func (a *Agent) catchUp(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, 2*a.settings.StoreTimeout)
	all, _, err := a.store.versions(call)
	cancel()
	next, now := newest(all), a.inForce().config
	if err != nil || next.Version <= now.Shared.Version {
		return
	}
	wanted, changes, found := now.Become(next)
	if wanted != nil {
		found = append(found, preflight.CheckStart(ctx, wanted)...)
	}
	if len(found.Errors()) > 0 {
		return // followSettings says why
	}
	if !needsRestart(changes) {
		err = a.reloadWith(next)
	} else if a.Successor != nil {
		a.Log.Info("the cluster has other settings than this agent: it begins anew with them", "version", next.Version)
		err = a.keepSettings(next, a.Successor.Exec)
	}
	if err != nil {
		a.Log.Error("take the settings of the cluster over", "version", next.Version, "err", err)
	}
}

func needsRestart(changes []config.Change) bool {
	return slices.ContainsFunc(changes, func(c config.Change) bool { return c.Why != "" })
}

// followSettings takes every new version over, until ctx ends.
func (a *Agent) followSettings(ctx context.Context) {
	news := make(chan config.Shared)
	a.spawn(func() { a.readSettings(ctx, news) })
	var next config.Shared
	var since cluster.Instant
	again := time.NewTimer(0)
	defer again.Stop()
	<-again.C
	for {
		select {
		case <-ctx.Done():
			return
		case next = <-news:
			since = clock.Now()
		case <-again.C:
		}
		if wait := a.takeSettings(ctx, next, since); wait > 0 {
			again.Reset(wait)
		}
	}
}

// readSettings hands on the newest version whenever there is another one.
func (a *Agent) readSettings(ctx context.Context, news chan<- config.Shared) {
	for ctx.Err() == nil {
		call, cancel := context.WithTimeout(ctx, peopleWait)
		all, at, err := a.store.versions(call)
		cancel()
		if err == nil {
			select {
			case news <- newest(all):
			case <-ctx.Done():
				return
			}
			err = a.store.AwaitNotes(ctx, settingsKind, at)
		}
		if err != nil && ctx.Err() == nil {
			a.Log.Debug("follow the settings of the cluster", "err", err)
			clock.Waited(ctx, time.Second)
		}
	}
}

// takeSettings does what can be done now for a version to be in force here. It returns when to
// try again; 0: there is nothing left to do.
func (a *Agent) takeSettings(ctx context.Context, next config.Shared, since cluster.Instant) time.Duration {
	now := a.inForce().config
	if next.Version == now.Shared.Version && next.Text == now.Shared.Text {
		a.settingsBehind("")
		return 0
	}
	if next.Version < now.Shared.Version {
		// The store has gone back or is a new one, or this host comes from another cluster.
		most, err := askLoop(ctx, a, func(l *loop) share { return l.runWith(now.Shared.Version, clock.Now()) })
		switch {
		case err != nil || most == unknown:
			return time.Second
		case most == byMost:
			return a.putBack(ctx, now.Shared)
		}
	}
	failed := func(err error) time.Duration {
		a.Log.Warn("the settings of the cluster are not in force here; it is tried again", "version", next.Version, "err", err)
		a.settingsBehind(fmt.Sprintf("version %d is not in force here: %v", next.Version, err))
		return againAfter
	}
	wanted, changes, found := now.Become(next)
	if wanted == nil {
		return failed(found.Err())
	}
	if !needsRestart(changes) {
		if err := a.reloadWith(next); err != nil {
			return failed(err)
		}
		a.settingsBehind("")
		return 0
	}

	akin := now.Akin(now.Before, wanted)
	turn, err := askLoop(ctx, a, func(l *loop) bool {
		l.CompatibleRules = akin
		return l.settingsTurn(next, since, clock.Now())
	})
	switch {
	case err != nil:
		return againAfter
	case !turn:
		return lookForTurn
	}
	if err := preflight.CheckStart(ctx, wanted).Err(); err != nil {
		return failed(err) // a new agent would not start
	}
	if stays, err := askLoop(ctx, a, (*loop).endsSessions); next.HandOver && stays && err == nil {
		a.handRoleOver(ctx, "its agent is replaced for new settings of the cluster")
	}
	err = a.keepSettings(next, func() error {
		replace, err := a.PrepareRestart(ctx)
		if err != nil {
			return err
		}
		return replace()
	})
	if clock.Now().Sub(since) < gone {
		a.Log.Info("this agent cannot be replaced yet for new settings of the cluster", "version", next.Version, "err", err)
		return time.Second // a step that is under way, mostly
	}
	return failed(err)
}

// settingsBehind says why this node does not run with the newest settings; nothing if it does.
func (a *Agent) settingsBehind(why string) {
	a.post(func(l *loop) { l.Conditions.Set(cluster.SettingsOutdated, why) })
}

// share says how many nodes run with a version.
type share int

const (
	unknown share = iota // too few were heard of
	byFew
	byMost
)

// runWith says whether most nodes run with a version of the settings, this one included.
func (l *loop) runWith(version int, now cluster.Instant) share {
	heard, with := 1, 1
	for _, n := range l.Settings.Nodes {
		if seen, known := l.Cache.Facts[n.Name]; known && n.Name != l.Self && now.Sub(seen.At) < gone {
			heard++
			if seen.Value.SettingsVersion == version {
				with++
			}
		}
	}
	switch most := l.Settings.Majority(); {
	case with >= most:
		return byMost
	case heard < most:
		return unknown
	}
	return byFew
}

// putBack writes the version of this node into a store that has gone back, or is a new one.
func (a *Agent) putBack(ctx context.Context, own config.Shared) time.Duration {
	b, err := own.Encode()
	if err == nil {
		call, cancel := context.WithTimeout(ctx, peopleWait)
		err = a.store.AddNote(call, settingsKind, versionName(own.Version), b, keptVersions)
		cancel()
	}
	if err != nil && !errors.Is(err, store.ErrLost) {
		a.Log.Warn("the store lacks the settings of the cluster; they are written again soon", "version", own.Version, "err", err)
		return againAfter
	}
	return 0
}

// keepSettings has this node keep a version, for what then brings it into force. If that fails,
// it keeps what it kept before.
func (a *Agent) keepSettings(next config.Shared, into func() error) error {
	file := a.Config.KeptFile()
	now := a.inForce().config
	before := config.Kept{Shared: now.Shared}
	if now.Before != nil {
		before.Before = &now.Before.Shared
	}
	err := atomicfile.Save(file, config.Kept{Shared: next, Before: &now.Shared})
	if err != nil {
		return fmt.Errorf("keep the settings in %s: %w", filepath.Dir(file), err)
	}
	if err = into(); err != nil {
		err = errors.Join(err, atomicfile.Save(file, before))
	}
	return err
}

// reloadWith takes a version over at run time.
func (a *Agent) reloadWith(next config.Shared) error {
	return a.keepSettings(next, func() error {
		err := a.reload()
		if is := a.inForce().config.Shared.Version; err == nil && is != next.Version {
			err = errors.New("not at run time, with what else has changed in the file: baton restart")
		}
		return err
	})
}

// settingsTurn reports whether this node's agent may be replaced for new settings: the nodes go
// one after the other by name, and the primary last. Whoever is gone, or does not get on, is
// not waited for.
func (l *loop) settingsTurn(next config.Shared, since, now cluster.Instant) bool {
	place := func(n cluster.NodeName) string {
		if n == l.Cache.Record.Primary {
			return "~" + string(n) // after all names
		}
		return string(n)
	}
	patience := turnLasts
	for _, n := range l.Settings.Nodes {
		if n.Name == l.Self || strings.Compare(place(n.Name), place(l.Self)) > 0 || slices.Contains(next.Without, n.Name) {
			continue
		}
		seen, known := l.Cache.Facts[n.Name]
		f := seen.Value
		there := f.SettingsVersion >= next.Version && (n.Role == cluster.WitnessRole || f.Server.State != "")
		if known && !there && now.Sub(seen.At) < gone && now.Sub(since) < patience {
			return false
		}
		patience += turnLasts
	}
	return true
}

// endsSessions reports whether clients would lose their way if this agent were replaced now.
func (l *loop) endsSessions() bool {
	return l.Cache.Record.Primary == l.Self && l.endpoints.Sessions()
}
