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

// SettingsManager manages the settings that all nodes of the cluster share.
type SettingsManager interface {
	// CurrentSettings returns the newest version. Before the first version exists, it returns the
	// cluster-wide settings from this node's file.
	CurrentSettings(ctx context.Context) (SettingsVersion, error)
	// SettingsVersions lists all stored versions, newest first.
	SettingsVersions(ctx context.Context) ([]SettingsVersion, error)
	// ChangeSettings makes every node validate the new settings. It stores them as the newest
	// version unless a node rejects them or the request is a dry run.
	ChangeSettings(ctx context.Context, by string, q SettingsChangeRequest) (SettingsPlan, error)
}

// SettingsVersion is one version of the shared settings.
type SettingsVersion struct {
	Version int    `json:"version"` // 0: no version yet, only the nodes' files apply
	By      string `json:"by,omitempty"`
	Why     string `json:"why,omitempty"`
	At      string `json:"at,omitempty"` // RFC 3339
	// Changes has one entry for each changed key.
	Changes []string `json:"changes,omitempty"`
	// Text is the settings in YAML. If it is empty, only the nodes' files apply.
	Text string `json:"text,omitempty"`
}

// Settings has the current shared settings and the version that each node uses.
type Settings struct {
	SettingsVersion
	Nodes []SettingsNode `json:"nodes"`
}

// SettingsNode is the settings version that one node uses.
type SettingsNode struct {
	Node        cluster.NodeName `json:"node"`
	Version     int              `json:"version"`
	Unreachable bool             `json:"silent,omitempty"` // the node has not reported recently
}

// SettingsChangeRequest is the body of POST /v1/settings. Exactly one of Text, Set and RollbackTo
// must be set.
type SettingsChangeRequest struct {
	// Base is the version that the operator edited. If it is no longer the newest version, nothing
	// is changed. If omitted, the change applies to the newest version.
	Base *int `json:"base,omitempty"`
	// Text is the complete new YAML text.
	Text string `json:"text,omitempty"`
	// Set maps individual keys to new values. An empty value removes the key.
	Set map[string]string `json:"set,omitempty"`
	// RollbackTo is the version to restore. Zero restores the settings in the nodes' files.
	RollbackTo *int   `json:"back,omitempty"`
	Why        string `json:"why,omitempty"`
	DryRun     bool   `json:"dry_run,omitempty"`
	// Without lists nodes that may be offline. They apply the settings when they return.
	Without []cluster.NodeName `json:"without,omitempty"`
	// HandOver allows a switchover if the primary's agent cannot be restarted in place.
	HandOver bool `json:"hand_over,omitempty"`
}

// SettingsPlan describes the effect of a settings change or of its dry run.
type SettingsPlan struct {
	// Version is the new version number, also in a dry run. It is the old number if nothing
	// changes.
	Version int              `json:"version"`
	Nodes   []SettingsEffect `json:"nodes"`
}

// SettingsEffect is the effect of a settings change on one node.
type SettingsEffect struct {
	Node    cluster.NodeName `json:"node"`
	Changes []string         `json:"changes"`
	// Restart lists the changed keys that require an in-place restart of the node's agent.
	Restart []string `json:"restart,omitempty"`
	// SwitchoverReason explains why the change requires a switchover.
	SwitchoverReason string `json:"moves,omitempty"`
	// Skipped is true if the node was excluded from the change.
	Skipped bool `json:"away,omitempty"`
}

// maxSettingsBody is the maximum size in bytes of a request that contains settings.
const maxSettingsBody = 256 << 10

func (s *Server) settingsManager() (SettingsManager, error) {
	if s.SharedSettings == nil {
		return nil, &Error{Status: http.StatusNotFound, Message: "this agent does not manage shared settings"}
	}
	return s.SharedSettings, nil
}

func (s *Server) settings(ctx context.Context) (Settings, error) {
	shares, err := s.settingsManager()
	if err != nil {
		return Settings{}, err
	}
	snap, err := s.snapshot()
	if err != nil {
		return Settings{}, err
	}
	now, err := shares.CurrentSettings(ctx)
	if err != nil {
		return Settings{}, err
	}
	all := Settings{SettingsVersion: now.visibleTo(auth.PrincipalFromContext(ctx).Role), Nodes: []SettingsNode{}}
	for _, n := range snap.Settings.Nodes {
		f, known := snap.Facts[n.Name]
		all.Nodes = append(all.Nodes, SettingsNode{Node: n.Name, Version: f.Value.SettingsVersion,
			Unreachable: !known || f.Age > 3*snap.Settings.HeartbeatInterval})
	}
	return all, nil
}

func (s *Server) settingsVersions(ctx context.Context) ([]SettingsVersion, error) {
	shares, err := s.settingsManager()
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
	shares, err := s.settingsManager()
	if err != nil {
		return err
	}
	var q SettingsChangeRequest
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSettingsBody))
	d.DisallowUnknownFields()
	if err := d.Decode(&q); err != nil {
		return &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("read the request's body: %v", err),
			Hint: `send for example {"set": {"timing.lease": "3s"}, "why": "a new network"}`}
	}
	wanted := 0
	for _, isSet := range []bool{q.Text != "", len(q.Set) > 0, q.RollbackTo != nil} {
		if isSet {
			wanted++
		}
	}
	if wanted != 1 {
		return &Error{Status: http.StatusBadRequest, Message: "the request must specify exactly one kind of change",
			Hint: "send one of text, set and back"}
	}
	if q.DryRun {
		plan, err := shares.ChangeSettings(r.Context(), auth.PrincipalFromContext(r.Context()).Name, q)
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, plan)
	}

	a := s.beginAction(r, auth.Action{What: q.describe(), Why: q.Why})
	plan, err := shares.ChangeSettings(r.Context(), auth.PrincipalFromContext(r.Context()).Name, q)
	if err == nil && len(plan.Nodes) > 0 {
		a.Detail = fmt.Sprintf("version %d: %s", plan.Version, strings.Join(plan.Nodes[0].Changes, "; "))
	}
	s.endAction(r.Context(), a, err)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusAccepted, plan)
}

// describe returns a short description of the change for the audit log.
func (q SettingsChangeRequest) describe() string {
	if q.RollbackTo != nil {
		return fmt.Sprintf("roll the settings back to version %d", *q.RollbackTo)
	}
	var keys []string
	for key := range q.Set {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return "change " + cmp.Or(strings.Join(keys, ", "), "the settings")
}

// Settings returns the cluster's shared settings.
func (c *Client) Settings(ctx context.Context) (Settings, error) {
	return get[Settings](ctx, c, "/v1/settings")
}

// SettingsVersions lists all stored versions of the shared settings, newest first.
func (c *Client) SettingsVersions(ctx context.Context) ([]SettingsVersion, error) {
	return get[[]SettingsVersion](ctx, c, "/v1/settings/versions")
}

// ChangeSettings requests a change of the shared settings. It returns after every node has accepted
// the change.
func (c *Client) ChangeSettings(ctx context.Context, q SettingsChangeRequest) (SettingsPlan, error) {
	return post[SettingsPlan](ctx, c, "/v1/settings", q)
}
