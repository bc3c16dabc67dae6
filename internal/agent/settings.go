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
	// settingsKind is that of the notes with the versions of the cluster's settings.
	settingsKind = "settings"
	// keptVersions is how many of them the cluster remembers.
	keptVersions = 50
	// settingsPath is where another node is asked what it thinks of new ones.
	settingsPath = "settings"
	// judgeFor is how long a node may take to judge them: it asks its server, too.
	judgeFor = 15 * time.Second
)

// versionName has the notes sorted by version.
func versionName(version int) string { return fmt.Sprintf("%08d", version) }

// verdict is what a node thinks of new settings.
type verdict struct {
	Version int      `json:"version"` // that it runs with now
	Changes []string `json:"changes,omitempty"`
	Restart []string `json:"restart,omitempty"` // those for which its agent is replaced
	Moves   string   `json:"moves,omitempty"`   // why the role has to move for that
	Refused []string `json:"refused,omitempty"`
	// Redirects are the changed keys that decide where this node sends a secret.
	Redirects []string `json:"redirects,omitempty"`
}

// answerSettings registers what the other agents may ask of new settings.
func (a *Agent) answerSettings(link *peer.Link) {
	link.Handle(settingsPath, peer.JSON(func(ctx context.Context, _ cluster.NodeName, s config.Shared) (verdict, error) {
		return a.judgeSettings(ctx, s), nil
	}))
}

// judgeSettings says what new settings would do here. Nothing is changed.
func (a *Agent) judgeSettings(ctx context.Context, s config.Shared) verdict {
	ctx, cancel := context.WithTimeout(ctx, judgeFor)
	defer cancel()
	now := a.inForce().config
	v := verdict{Version: now.Shared.Version}
	next, changes, found := now.Become(s)
	if next != nil {
		// A restart looks at the host, too, and an agent that does not come back is no use.
		found = append(found, preflight.CheckStart(ctx, next)...)
		v.Redirects = now.RedirectedSecrets(next)
	}
	for _, f := range found.Errors() {
		v.Refused = append(v.Refused, f.String())
	}
	for _, c := range changes {
		if c.Why != "" {
			v.Restart = append(v.Restart, c.Key)
		}
		c.Why = ""
		v.Changes = append(v.Changes, c.String())
	}
	if len(v.Restart) > 0 {
		if a.Successor == nil {
			v.Refused = append(v.Refused, "this agent does not know its own program, and cannot be replaced in place")
		}
		stays, err := askLoop(ctx, a, (*loop).endsSessions)
		if err != nil {
			v.Refused = append(v.Refused, err.Error())
		}
		if stays {
			v.Moves = "it is the primary, and its BGP sessions end when its agent is replaced"
		}
	}
	return v
}

// versions are all that the store keeps, the newest first. One that this build cannot read is an
// error if it is the newest.
func (s *shared) versions(ctx context.Context) (all []config.Shared, at cluster.Revision, err error) {
	notes, at, err := s.NotesAt(ctx, settingsKind)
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

func newest(all []config.Shared) config.Shared {
	if len(all) == 0 {
		return config.Shared{}
	}
	return all[0]
}

// sharedSettings reads the versions for a person.
func (a *Agent) sharedSettings(ctx context.Context) ([]config.Shared, error) {
	s, err := a.sharedStore()
	if err != nil {
		return nil, unavailable(err)
	}
	ctx, cancel := context.WithTimeout(ctx, peopleWait)
	defer cancel()
	all, _, err := s.versions(ctx)
	if err != nil {
		return nil, unavailable(err)
	}
	return all, nil
}

func versionOf(s config.Shared) api.SettingsVersion {
	return api.SettingsVersion{Version: s.Version, By: s.By, Why: s.Why, At: s.At, Changes: s.Changes, Text: s.Text}
}

// SettingsText implements api.Shares.
func (a *Agent) SettingsText(ctx context.Context) (api.SettingsVersion, error) {
	all, err := a.sharedSettings(ctx)
	if err != nil {
		return api.SettingsVersion{}, err
	}
	now := newest(all)
	if now.Text == "" {
		now.Text, err = a.inForce().config.SharedText()
	}
	return versionOf(now), err
}

// SettingsVersions implements api.Shares.
func (a *Agent) SettingsVersions(ctx context.Context) ([]api.SettingsVersion, error) {
	all, err := a.sharedSettings(ctx)
	versions := make([]api.SettingsVersion, 0, len(all))
	for _, s := range all {
		versions = append(versions, versionOf(s))
	}
	return versions, err
}

// ChangeSettings implements api.Shares.
func (a *Agent) ChangeSettings(ctx context.Context, by string, q api.SettingsAsk) (api.SettingsPlan, error) {
	// Root on a node can read the secret files anyway; an administrator on the network cannot.
	mayRedirect := auth.Of(ctx).Means == auth.BySocket
	return a.proposeSettings(ctx, by, q, mayRedirect, func(text string, all []config.Shared) (string, error) {
		switch {
		case q.Back != nil && *q.Back == 0:
			return "", nil
		case q.Back != nil:
			i := slices.IndexFunc(all, func(s config.Shared) bool { return s.Version == *q.Back })
			if i < 0 {
				return "", fmt.Errorf("there is no version %d of the settings: `baton config history` lists them", *q.Back)
			}
			return all[i].Text, nil
		case q.Text != "":
			return q.Text, nil
		}
		var wrong []error
		for _, key := range slices.Sorted(maps.Keys(q.Set)) {
			next, err := config.SetShared(text, key, q.Set[key])
			if err != nil {
				wrong = append(wrong, err)
				continue
			}
			text = next
		}
		return text, errors.Join(wrong...)
	})
}

// proposeSettings has every node judge what edit makes of the settings in force, and makes it
// the newest version if none refuses. edit gets their text and all versions, the newest first.
func (a *Agent) proposeSettings(ctx context.Context, by string, q api.SettingsAsk, mayRedirect bool,
	edit func(text string, all []config.Shared) (string, error)) (api.SettingsPlan, error) {
	none := api.SettingsPlan{}
	all, err := a.sharedSettings(ctx)
	if err != nil {
		return none, err
	}
	now := newest(all)
	if q.Base != nil && *q.Base != now.Version {
		return none, overtaken(now)
	}
	text := now.Text
	if text == "" {
		if text, err = a.inForce().config.SharedText(); err != nil {
			return none, err
		}
	}
	next := config.Shared{By: by, Why: q.Why, At: a.Wall().UTC().Format(time.RFC3339), Without: q.Without, HandOver: q.HandOver}
	if next.Text, err = edit(text, all); err != nil {
		return none, &api.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}

	verdicts, err := a.judgeEverywhere(ctx, next, q.Without)
	if err != nil {
		return none, err
	}
	if err := refusal(verdicts, now.Version); err != nil {
		return none, err
	}
	if err := refuseRedirects(verdicts); err != nil && !mayRedirect {
		return none, err
	}
	plan := planOf(a.settings.Nodes, verdicts)
	plan.Version = now.Version
	if next.Text == text || next.Text == now.Text {
		return plan, nil // nothing is to be changed
	}
	plan.Version++
	if q.DryRun {
		return plan, nil
	}
	for n, v := range verdicts {
		if v.Moves != "" && !q.HandOver {
			return none, &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("nothing is changed: %s: %s", n, v.Moves),
				Mend: "let the role move for it (--hand-over), or move it yourself before: baton switchover"}
		}
	}
	next.Version, next.Changes = plan.Version, verdicts[a.Config.Node].Changes
	return plan, a.addSettings(ctx, next)
}

// refusal lists what nodes have against new settings; nil if nobody has anything. All of them
// must run with the newest version there is, so that never more than two are in force.
func refusal(verdicts map[cluster.NodeName]verdict, newest int) error {
	var reasons, against, lagging []string // reasons in the order of the nodes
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
		against = append(against, api.Names(by[why])+": "+why)
	}
	switch {
	case len(against) > 0:
		return &api.Error{Status: http.StatusConflict, Message: "nothing is changed:\n  " + strings.Join(against, "\n  ")}
	case len(lagging) > 0:
		return &api.Error{Status: http.StatusConflict,
			Message: fmt.Sprintf("nothing is changed: version %d is not in force everywhere yet: %s", newest, strings.Join(lagging, ", ")),
			Mend:    "ask again in a moment; `baton status` says what keeps a node from it"}
	}
	return nil
}

// refuseRedirects returns an error if any node would send a secret to a new destination.
func refuseRedirects(verdicts map[cluster.NodeName]verdict) error {
	var keys []string
	for _, v := range verdicts {
		keys = append(keys, v.Redirects...)
	}
	if len(keys) == 0 {
		return nil
	}
	slices.Sort(keys)
	return &api.Error{Status: http.StatusForbidden,
		Message: "nothing is changed: these keys decide where a secret is sent: " + strings.Join(slices.Compact(keys), ", "),
		Mend:    "make this change as root on a node, without --server"}
}

// planOf says what settings change on each node. Who was not asked is away.
func planOf(nodes []cluster.Node, verdicts map[cluster.NodeName]verdict) api.SettingsPlan {
	plan := api.SettingsPlan{Nodes: []api.SettingsEffect{}}
	for _, n := range nodes {
		v, asked := verdicts[n.Name]
		plan.Nodes = append(plan.Nodes, api.SettingsEffect{Node: n.Name, Changes: append([]string{}, v.Changes...),
			Restart: v.Restart, Moves: v.Moves, Away: !asked})
	}
	return plan
}

// overtaken refuses who has changed a version that is not the newest any more.
func overtaken(by config.Shared) error {
	who := cmp.Or(by.By, "somebody")
	if by.Why != "" {
		who += " (" + by.Why + ")"
	}
	return &api.Error{Status: http.StatusPreconditionFailed, Message: fmt.Sprintf(
		"nothing is changed: version %d of the settings was made meanwhile by %s", by.Version, who),
		Mend: "look at it with `baton config history`, and make your change in it"}
}

// addSettings writes a new version, which all nodes take over then.
func (a *Agent) addSettings(ctx context.Context, next config.Shared) error {
	b, err := next.Encode()
	if err != nil {
		return err
	}
	s, err := a.sharedStore()
	if err != nil {
		return unavailable(err)
	}
	ctx, cancel := context.WithTimeout(ctx, peopleWait)
	defer cancel()
	err = s.AddNote(ctx, settingsKind, versionName(next.Version), b, keptVersions)
	switch {
	case errors.Is(err, store.ErrLost):
		all, _, _ := s.versions(ctx) // who it was is for people
		return overtaken(config.Shared{Version: next.Version, By: newest(all).By, Why: newest(all).Why})
	case err != nil:
		return unavailable(err)
	}
	a.Log.Info("new settings of the cluster", "version", next.Version, "by", next.By, "why", next.Why, "changes", next.Changes)
	return nil
}

// judgeEverywhere asks all nodes at the same time but those that may be away. Whoever does not
// answer refuses.
func (a *Agent) judgeEverywhere(ctx context.Context, s config.Shared, without []cluster.NodeName) (
	map[cluster.NodeName]verdict, error) {
	for _, n := range without {
		if _, known := a.settings.Node(n); !known || n == a.Config.Node {
			return nil, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is no other node of this cluster", n),
				Mend: "name a node that is away"}
		}
	}
	if a.link == nil {
		return nil, &api.Error{Status: http.StatusConflict,
			Message: "the agents cannot ask each other: there are no certificates of this cluster",
			Mend:    "add tls: to the files, or change every file as before"}
	}

	var mu sync.Mutex
	var asking sync.WaitGroup
	all := map[cluster.NodeName]verdict{}
	for _, n := range a.settings.Nodes {
		if slices.Contains(without, n.Name) {
			continue
		}
		asking.Go(func() {
			v := a.judgedBy(ctx, n.Name, s)
			mu.Lock()
			defer mu.Unlock()
			all[n.Name] = v
		})
	}
	asking.Wait()
	return all, nil
}

func (a *Agent) judgedBy(ctx context.Context, n cluster.NodeName, s config.Shared) verdict {
	if n == a.Config.Node {
		return a.judgeSettings(ctx, s)
	}
	ctx, cancel := context.WithTimeout(ctx, judgeFor+time.Second)
	defer cancel()
	var v verdict
	err := a.link.Call(ctx, n, settingsPath, s, &v)
	var refused peer.Refusal
	switch {
	case errors.Is(err, peer.ErrNotKnown):
		v.Refused = []string{"its agent is of a version that does not know settings of the cluster: upgrade it"}
	case errors.As(err, &refused):
		v.Refused = []string{refused.Why}
	case err != nil:
		v.Refused = []string{fmt.Sprintf("it does not answer (%v); if it is down, go on without it: --without %s", err, n)}
	}
	return v
}
