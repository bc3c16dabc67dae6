package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/preflight"
	"github.com/baton-db/baton/internal/platform/auth"
)

const (
	// settingsKind is the kind of the store notes that hold the versions of the cluster settings.
	settingsKind = "settings"
	// maxSettingsVersions is the number of versions that the store keeps.
	maxSettingsVersions = 50
	// settingsPath is the peer path on which a node validates new settings.
	settingsPath = "settings"
	// settingsValidationTimeout is how long a node may take to validate new settings, which
	// includes querying its server.
	settingsValidationTimeout = 15 * time.Second
)

// versionName returns the note name of a version, zero-padded so that notes sort by version.
func versionName(version int) string { return fmt.Sprintf("%08d", version) }

// settingsVerdict is the result of validating new settings on one node.
type settingsVerdict struct {
	Version int      `json:"version"` // the version that the node runs now
	Changes []string `json:"changes,omitempty"`
	Restart []string `json:"restart,omitempty"` // changed keys that require an agent restart
	Moves   string   `json:"moves,omitempty"`   // why the restart requires a switchover
	Refused []string `json:"refused,omitempty"`
	// Redirects are the changed keys that decide where this node sends a secret.
	Redirects []string `json:"redirects,omitempty"`
}

// registerSettingsHandler registers the peer handler that validates new settings.
func (a *Agent) registerSettingsHandler(link *peer.Link) {
	link.Handle(settingsPath, peer.JSONHandler(func(ctx context.Context, _ cluster.NodeName, s config.Shared) (settingsVerdict, error) {
		return a.validateSettings(ctx, s), nil
	}))
}

// validateSettings returns the effect that new settings would have on this node. It changes
// nothing.
func (a *Agent) validateSettings(ctx context.Context, s config.Shared) settingsVerdict {
	ctx, cancel := context.WithTimeout(ctx, settingsValidationTimeout)
	defer cancel()
	now := a.activeConfig().config
	v := settingsVerdict{Version: now.Shared.Version}
	next, changes, found := now.PreviewShared(s)
	if next != nil {
		// A restart also runs the host checks, and the agent must be able to start again.
		found = append(found, preflight.CheckStart(ctx, next)...)
		v.Redirects = now.RedirectedSecrets(next)
	}
	for _, f := range found.Errors() {
		v.Refused = append(v.Refused, f.String())
	}
	for _, c := range changes {
		if c.Reason != "" {
			v.Restart = append(v.Restart, c.Key)
		}
		c.Reason = ""
		v.Changes = append(v.Changes, c.String())
	}
	if len(v.Restart) > 0 {
		if a.Successor == nil {
			v.Refused = append(v.Refused, "this agent does not know the path of its own executable, and cannot restart in place")
		}
		endsSessions, err := queryLoop(ctx, a, (*loop).restartEndsBGPSessions)
		if err != nil {
			v.Refused = append(v.Refused, err.Error())
		}
		if endsSessions {
			v.Moves = "it is the primary, and its BGP sessions end when its agent is replaced"
		}
	}
	return v
}

// settingsVersions returns all stored versions of the settings, newest first. It returns an error
// if this build cannot decode the newest one, and skips older ones that it cannot decode.
func (s *storeClient) settingsVersions(ctx context.Context) (all []config.Shared, at cluster.Revision, err error) {
	notes, at, err := s.NotesWithRevision(ctx, settingsKind)
	if err != nil {
		return nil, 0, err
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(notes))) {
		one, err := config.DecodeShared(notes[name])
		if err != nil && len(all) == 0 {
			return nil, at, err
		}
		if err == nil {
			all = append(all, one)
		}
	}
	return all, at, nil
}

func latestSettings(all []config.Shared) config.Shared {
	if len(all) == 0 {
		return config.Shared{}
	}
	return all[0]
}

// readSettingsVersions reads the versions of the settings for an API request.
func (a *Agent) readSettingsVersions(ctx context.Context) ([]config.Shared, error) {
	s, err := a.joinedStore()
	if err != nil {
		return nil, errStoreUnavailable(err)
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	all, _, err := s.settingsVersions(ctx)
	if err != nil {
		return nil, errStoreUnavailable(err)
	}
	return all, nil
}

func settingsVersionToAPI(s config.Shared) api.SettingsVersion {
	return api.SettingsVersion{Version: s.Version, By: s.Author, Why: s.Reason, At: s.At, Changes: s.Changes, Text: s.Text}
}

// CurrentSettings implements api.SettingsManager.
func (a *Agent) CurrentSettings(ctx context.Context) (api.SettingsVersion, error) {
	all, err := a.readSettingsVersions(ctx)
	if err != nil {
		return api.SettingsVersion{}, err
	}
	now := latestSettings(all)
	if now.Text == "" {
		now.Text, err = a.activeConfig().config.SharedText()
	}
	return settingsVersionToAPI(now), err
}

// SettingsVersions implements api.SettingsManager.
func (a *Agent) SettingsVersions(ctx context.Context) ([]api.SettingsVersion, error) {
	all, err := a.readSettingsVersions(ctx)
	versions := make([]api.SettingsVersion, 0, len(all))
	for _, s := range all {
		versions = append(versions, settingsVersionToAPI(s))
	}
	return versions, err
}

// ChangeSettings implements api.SettingsManager.
func (a *Agent) ChangeSettings(ctx context.Context, by string, q api.SettingsChangeRequest) (api.SettingsPlan, error) {
	// Root on a node can read the secret files anyway; an administrator on the network cannot.
	mayRedirect := auth.PrincipalFromContext(ctx).Method == auth.MethodSocket
	return a.proposeSettings(ctx, by, q, mayRedirect, func(text string, all []config.Shared) (string, error) {
		switch {
		case q.RollbackTo != nil && *q.RollbackTo == 0:
			return "", nil
		case q.RollbackTo != nil:
			i := slices.IndexFunc(all, func(s config.Shared) bool { return s.Version == *q.RollbackTo })
			if i < 0 {
				return "", fmt.Errorf("there is no version %d of the settings: `baton config history` lists them", *q.RollbackTo)
			}
			return all[i].Text, nil
		case q.Text != "":
			return q.Text, nil
		}
		var errs []error
		for _, key := range slices.Sorted(maps.Keys(q.Set)) {
			next, err := config.SetShared(text, key, q.Set[key])
			if err != nil {
				errs = append(errs, err)
				continue
			}
			text = next
		}
		return text, errors.Join(errs...)
	})
}

// proposeSettings applies edit to the current settings, has every node validate the result, and
// stores it as a new version if no node rejects it. edit receives the current text and all
// versions, newest first.
func (a *Agent) proposeSettings(ctx context.Context, by string, q api.SettingsChangeRequest, mayRedirect bool,
	edit func(text string, all []config.Shared) (string, error)) (api.SettingsPlan, error) {
	none := api.SettingsPlan{}
	all, err := a.readSettingsVersions(ctx)
	if err != nil {
		return none, err
	}
	now := latestSettings(all)
	if q.Base != nil && *q.Base != now.Version {
		return none, errSettingsConflict(now)
	}
	text := now.Text
	if text == "" {
		if text, err = a.activeConfig().config.SharedText(); err != nil {
			return none, err
		}
	}
	next := config.Shared{Author: by, Reason: q.Why, At: a.Wall().UTC().Format(time.RFC3339), SkippedNodes: q.Without, HandOver: q.HandOver}
	if next.Text, err = edit(text, all); err != nil {
		return none, &api.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}

	verdicts, err := a.validateOnAllNodes(ctx, next, q.Without)
	if err != nil {
		return none, err
	}
	if err := checkVerdicts(verdicts, now.Version); err != nil {
		return none, err
	}
	if err := refuseRedirects(verdicts); err != nil && !mayRedirect {
		return none, err
	}
	plan := settingsPlanOf(a.settings.Nodes, verdicts)
	plan.Version = now.Version
	if next.Text == text || next.Text == now.Text {
		return plan, nil // the settings are unchanged
	}
	plan.Version++
	if q.DryRun {
		return plan, nil
	}
	for n, v := range verdicts {
		if v.Moves != "" && !q.HandOver {
			return none, &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("nothing was changed: %s: %s", n, v.Moves),
				Hint: "allow a switchover with --hand-over, or run one first: baton switchover"}
		}
	}
	next.Version, next.Changes = plan.Version, verdicts[a.Config.Node].Changes
	return plan, a.addSettings(ctx, next)
}

// checkVerdicts returns an error that lists the nodes' objections to new settings, or nil if there
// are none. All nodes must run the latest version, so that at most two versions are ever active.
func checkVerdicts(verdicts map[cluster.NodeName]settingsVerdict, newest int) error {
	var reasons, against, lagging []string // reasons are in node order
	by := map[string][]cluster.NodeName{}
	for _, n := range slices.Sorted(maps.Keys(verdicts)) {
		v := verdicts[n]
		for _, why := range v.Refused {
			if by[why] = append(by[why], n); len(by[why]) == 1 {
				reasons = append(reasons, why)
			}
		}
		if len(v.Refused) == 0 && v.Version != newest {
			lagging = append(lagging, fmt.Sprintf("%s runs with version %d", n, v.Version))
		}
	}
	for _, why := range reasons {
		against = append(against, api.JoinNames(by[why])+": "+why)
	}
	switch {
	case len(against) > 0:
		return &api.Error{Status: http.StatusConflict, Message: "nothing was changed:\n  " + strings.Join(against, "\n  ")}
	case len(lagging) > 0:
		return &api.Error{Status: http.StatusConflict,
			Message: fmt.Sprintf("nothing was changed: version %d is not active on all nodes yet: %s", newest, strings.Join(lagging, ", ")),
			Hint:    "try again in a moment; `baton status` shows why a node has not applied it"}
	}
	return nil
}

// refuseRedirects returns an error if any node would send a secret to a new destination.
func refuseRedirects(verdicts map[cluster.NodeName]settingsVerdict) error {
	var keys []string
	for _, v := range verdicts {
		keys = append(keys, v.Redirects...)
	}
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	return &api.Error{Status: http.StatusForbidden,
		Message: "nothing was changed: these keys decide where a secret is sent: " + strings.Join(slices.Compact(keys), ", "),
		Hint:    "make this change as root on a node, without --server"}
}

// settingsPlanOf returns the effect of new settings on each node. A node without a verdict is
// marked as away.
func settingsPlanOf(nodes []cluster.Node, verdicts map[cluster.NodeName]settingsVerdict) api.SettingsPlan {
	plan := api.SettingsPlan{Nodes: []api.SettingsEffect{}}
	for _, n := range nodes {
		v, asked := verdicts[n.Name]
		plan.Nodes = append(plan.Nodes, api.SettingsEffect{Node: n.Name, Changes: append([]string{}, v.Changes...),
			Restart: v.Restart, SwitchoverReason: v.Moves, Skipped: !asked})
	}
	return plan
}

// errSettingsConflict returns the error for a change that is based on an outdated version.
func errSettingsConflict(by config.Shared) error {
	who := cmp.Or(by.Author, "somebody")
	if by.Reason != "" {
		who += " (" + by.Reason + ")"
	}
	return &api.Error{Status: http.StatusPreconditionFailed, Message: fmt.Sprintf(
		"nothing was changed: version %d of the settings was created meanwhile by %s", by.Version, who),
		Hint: "review it with `baton config history`, and apply your change to that version"}
}

// addSettings stores a new version, which all nodes then apply.
func (a *Agent) addSettings(ctx context.Context, next config.Shared) error {
	b, err := next.Encode()
	if err != nil {
		return err
	}
	s, err := a.joinedStore()
	if err != nil {
		return errStoreUnavailable(err)
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	err = s.AddNote(ctx, settingsKind, versionName(next.Version), b, maxSettingsVersions)
	switch {
	case errors.Is(err, store.ErrConflict):
		all, _, _ := s.settingsVersions(ctx) // only to name the author in the error
		return errSettingsConflict(config.Shared{Version: next.Version, Author: latestSettings(all).Author, Reason: latestSettings(all).Reason})
	case err != nil:
		return errStoreUnavailable(err)
	}
	a.Log.Info("stored new cluster settings", "version", next.Version, "by", next.Author, "why", next.Reason, "changes", next.Changes)
	return nil
}

// validateOnAllNodes has all nodes, except those in without, validate the settings concurrently. A
// node that does not respond counts as rejecting them.
func (a *Agent) validateOnAllNodes(ctx context.Context, s config.Shared, without []cluster.NodeName) (
	map[cluster.NodeName]settingsVerdict, error) {
	for _, n := range without {
		if _, known := a.settings.Node(n); !known || n == a.Config.Node {
			return nil, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not another node of this cluster", n),
				Hint: "name a node that is down"}
		}
	}
	if a.link == nil {
		return nil, &api.Error{Status: http.StatusConflict,
			Message: "the agents cannot contact each other: this cluster has no certificates",
			Hint:    "add tls: to the configuration files, or edit the file on every node"}
	}

	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[cluster.NodeName]settingsVerdict{}
	for _, n := range a.settings.Nodes {
		if slices.Contains(without, n.Name) {
			continue
		}
		wg.Go(func() {
			v := a.validateOnNode(ctx, n.Name, s)
			mu.Lock()
			defer mu.Unlock()
			all[n.Name] = v
		})
	}
	wg.Wait()
	return all, nil
}

func (a *Agent) validateOnNode(ctx context.Context, n cluster.NodeName, s config.Shared) settingsVerdict {
	if n == a.Config.Node {
		return a.validateSettings(ctx, s)
	}
	ctx, cancel := context.WithTimeout(ctx, settingsValidationTimeout+time.Second)
	defer cancel()
	var v settingsVerdict
	err := a.link.Call(ctx, n, settingsPath, s, &v)
	var refused peer.Refusal
	switch {
	case errors.Is(err, peer.ErrUnknownRequest):
		v.Refused = []string{"its agent is of a version that does not support cluster settings: upgrade it"}
	case errors.As(err, &refused):
		v.Refused = []string{refused.Why}
	case err != nil:
		v.Refused = []string{fmt.Sprintf("it does not respond (%v); if it is down, continue without it: --without %s", err, n)}
	}
	return v
}
