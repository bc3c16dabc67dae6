package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/redact"
)

// Shares keeps the settings that all nodes of the cluster have in common.
type Shares interface {
	// SettingsText is the newest version, or, before there is a first one, what this node's
	// file says of the cluster.
	SettingsText(ctx context.Context) (SettingsVersion, error)
	// SettingsVersions lists all that are kept, the newest first.
	SettingsVersions(ctx context.Context) ([]SettingsVersion, error)
	// ChangeSettings has every node judge new settings, and makes them the newest version if
	// none refuses and it is no dry run.
	ChangeSettings(ctx context.Context, by string, q SettingsAsk) (SettingsPlan, error)
}

// SettingsVersion is one version of the settings that the cluster keeps.
type SettingsVersion struct {
	Version int    `json:"version"` // 0: there is none yet, and the nodes' files say all
	By      string `json:"by,omitempty"`
	Why     string `json:"why,omitempty"`
	At      string `json:"at,omitempty"` // RFC 3339
	// Changes are what was changed, a key each.
	Changes []string `json:"changes,omitempty"`
	// Text is the YAML; empty: the nodes' files say all.
	Text string `json:"text,omitempty"`
}

// Settings are those that the cluster keeps, and how far they are in force.
type Settings struct {
	SettingsVersion
	Nodes []SettingsNode `json:"nodes"`
}

// SettingsNode says which version a node runs with.
type SettingsNode struct {
	Node    cluster.NodeName `json:"node"`
	Version int              `json:"version"`
	Silent  bool             `json:"silent,omitempty"` // nothing was heard of it lately
}

// SettingsAsk is the body of POST /v1/settings. One of Text, Set and Back says what is wanted.
type SettingsAsk struct {
	// Base is the version that the person has changed; if it is not the newest any more, nothing
	// is done. Left out: whatever is the newest.
	Base *int `json:"base,omitempty"`
	// Text is the whole new text.
	Text string `json:"text,omitempty"`
	// Set are single keys with their values; an empty one removes the key.
	Set map[string]string `json:"set,omitempty"`
	// Back is the version whose text is to be in force again; 0: that of the nodes' files.
	Back   *int   `json:"back,omitempty"`
	Why    string `json:"why,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
	// Without are nodes that may be away. They take the settings over when they come back.
	Without []cluster.NodeName `json:"without,omitempty"`
	// HandOver has the primary hand its role over, if its agent cannot be replaced in place.
	HandOver bool `json:"hand_over,omitempty"`
}

// SettingsPlan is what new settings change, or would.
type SettingsPlan struct {
	// Version is the new one; in a dry run, the one that it would be; the old one if nothing
	// changes.
	Version int              `json:"version"`
	Nodes   []SettingsEffect `json:"nodes"`
}

// SettingsEffect is what they change on one node.
type SettingsEffect struct {
	Node    cluster.NodeName `json:"node"`
	Changes []string         `json:"changes"`
	// Restart are those for which the node's agent is replaced in place.
	Restart []string `json:"restart,omitempty"`
	// Moves says why the role has to move for it.
	Moves string `json:"moves,omitempty"`
	// Away says that the node was left out.
	Away bool `json:"away,omitempty"`
}

// maxSettings is how long a question with settings in it may be, in bytes.
const maxSettings = 256 << 10

func (s *Server) shares() (Shares, error) {
	if s.Shares == nil {
		return nil, &Error{Status: http.StatusNotFound, Message: "this agent keeps no settings of the cluster"}
	}
	return s.Shares, nil
}

func (s *Server) settings(ctx context.Context) (Settings, error) {
	shares, err := s.shares()
	if err != nil {
		return Settings{}, err
	}
	snap, err := s.snapshot()
	if err != nil {
		return Settings{}, err
	}
	now, err := shares.SettingsText(ctx)
	if err != nil {
		return Settings{}, err
	}
	all := Settings{SettingsVersion: now.visibleTo(auth.PrincipalFromContext(ctx).Role), Nodes: []SettingsNode{}}
	for _, n := range snap.Settings.Nodes {
		f, known := snap.Facts[n.Name]
		all.Nodes = append(all.Nodes, SettingsNode{Node: n.Name, Version: f.Value.SettingsVersion,
			Silent: !known || f.Age > 3*snap.Settings.HeartbeatInterval})
	}
	return all, nil
}

func (s *Server) settingsVersions(ctx context.Context) ([]SettingsVersion, error) {
	shares, err := s.shares()
	if err != nil {
		return nil, err
	}
	versions, err := shares.SettingsVersions(ctx)
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i] = v.visibleTo(auth.PrincipalFromContext(ctx).Role)
	}
	return versions, err
}

// visibleTo redacts credentials that were written into the settings. An administrator gets the
// exact text, in order to edit it.
func (v SettingsVersion) visibleTo(role auth.Role) SettingsVersion {
	if role.Allows(auth.Administrator) {
		return v
	}
	v.Text, v.Changes = redact.Credentials(v.Text), slices.Clone(v.Changes)
	for i, change := range v.Changes {
		v.Changes[i] = redact.Credentials(change)
	}
	return v
}

func (s *Server) changeSettings(w http.ResponseWriter, r *http.Request) error {
	shares, err := s.shares()
	if err != nil {
		return err
	}
	var q SettingsAsk
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSettings))
	d.DisallowUnknownFields()
	if err := d.Decode(&q); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Mend: `send for example {"set": {"timing.lease": "3s"}, "why": "a new network"}`}
	}
	wanted := 0
	for _, said := range []bool{q.Text != "", len(q.Set) > 0, q.Back != nil} {
		if said {
			wanted++
		}
	}
	if wanted != 1 {
		return &Error{Status: http.StatusBadRequest, Message: "it must be said once what is wanted",
			Mend: "send one of text, set and back"}
	}
	if q.DryRun {
		plan, err := shares.ChangeSettings(r.Context(), auth.PrincipalFromContext(r.Context()).Name, q)
		if err != nil {
			return err
		}
		return reply(w, http.StatusOK, plan)
	}

	a := s.begin(r, auth.Action{What: q.wording(), Why: q.Why})
	plan, err := shares.ChangeSettings(r.Context(), auth.PrincipalFromContext(r.Context()).Name, q)
	if err == nil && len(plan.Nodes) > 0 {
		a.Detail = fmt.Sprintf("version %d: %s", plan.Version, strings.Join(plan.Nodes[0].Changes, "; "))
	}
	s.end(r.Context(), a, err)
	if err != nil {
		return err
	}
	return reply(w, http.StatusAccepted, plan)
}

// wording is what is asked for in words.
func (q SettingsAsk) wording() string {
	if q.Back != nil {
		return fmt.Sprintf("put the settings of version %d back", *q.Back)
	}
	var keys []string
	for key := range q.Set {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return "change " + cmp.Or(strings.Join(keys, ", "), "the settings")
}

// Settings returns those that the cluster keeps.
func (c *Client) Settings(ctx context.Context) (Settings, error) {
	return get[Settings](ctx, c, "/v1/settings")
}

// SettingsVersions lists all versions that are kept, the newest first.
func (c *Client) SettingsVersions(ctx context.Context) ([]SettingsVersion, error) {
	return get[[]SettingsVersion](ctx, c, "/v1/settings/versions")
}

// ChangeSettings asks for other settings. It returns once every node has agreed to them.
func (c *Client) ChangeSettings(ctx context.Context, q SettingsAsk) (SettingsPlan, error) {
	return post[SettingsPlan](ctx, c, "/v1/settings", q)
}
