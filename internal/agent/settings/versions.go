package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	// storeEntryKind is the kind of the store entries that hold the versions of the cluster
	// settings.
	storeEntryKind = "settings"
	// maxVersions is the number of versions that the store keeps.
	maxVersions = 50
)

// storeEntryName returns the name of a settings version's store entry, zero-padded so that the
// entries sort by version.
func storeEntryName(version int) string { return fmt.Sprintf("%08d", version) }

// StoreKeyOfVersion returns the kind and the name under which the store holds a version of the
// settings.
func (*Manager) StoreKeyOfVersion(version int) (kind, name string) {
	return storeEntryKind, storeEntryName(version)
}

// readVersions returns all stored versions of the settings, newest first. It returns an error
// if this build cannot decode the newest one, and skips older ones that it cannot decode.
func readVersions(ctx context.Context, s Store) (all []config.Shared, at cluster.Revision, err error) {
	notes, at, err := s.ListDocumentsWithRevision(ctx, storeEntryKind)
	if err != nil {
		return nil, 0, err
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(notes))) {
		one, err := config.DecodeSharedSettings(notes[name])
		if err != nil && len(all) == 0 {
			return nil, at, err
		}
		if err == nil {
			all = append(all, one)
		}
	}
	return all, at, nil
}

func newestVersion(all []config.Shared) config.Shared {
	if len(all) == 0 {
		return config.Shared{}
	}
	return all[0]
}

// storedVersions reads the versions of the settings for an API request.
func (m *Manager) storedVersions(ctx context.Context) ([]config.Shared, error) {
	s, err := m.opts.JoinedStore()
	if err != nil {
		return nil, api.NewStoreUnavailableError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.StoreTimeout)
	defer cancel()
	all, _, err := readVersions(ctx, s)
	if err != nil {
		return nil, api.NewStoreUnavailableError(err)
	}
	return all, nil
}

func versionToAPI(s config.Shared) api.SettingsVersion {
	return api.SettingsVersion{Version: s.Version, By: s.Author, Why: s.Reason, At: s.At, Changes: s.Changes, Text: s.Text, Restores: s.Restores}
}

// CurrentSettings returns the newest version of the cluster settings. It implements
// server.SettingsManager.
func (m *Manager) CurrentSettings(ctx context.Context) (api.SettingsVersion, error) {
	all, err := m.storedVersions(ctx)
	if err != nil {
		return api.SettingsVersion{}, err
	}
	now := newestVersion(all)
	if now.Text == "" {
		now.Text, err = m.opts.ActiveConfig().SharedSettingsText()
	}
	return versionToAPI(now), err
}

// SettingsVersions returns all stored versions of the cluster settings, newest first. It implements
// server.SettingsManager.
func (m *Manager) SettingsVersions(ctx context.Context) ([]api.SettingsVersion, error) {
	all, err := m.storedVersions(ctx)
	versions := make([]api.SettingsVersion, 0, len(all))
	for _, s := range all {
		versions = append(versions, versionToAPI(s))
	}
	return versions, err
}

// LatestVersion returns the number of the newest stored version, or 0 if there is none.
func (m *Manager) LatestVersion(ctx context.Context) (int, error) {
	all, err := m.storedVersions(ctx)
	return newestVersion(all).Version, err
}

// addVersion stores a new version, which all nodes then apply.
func (m *Manager) addVersion(ctx context.Context, next config.Shared) error {
	b, err := next.Encode()
	if err != nil {
		return err
	}
	s, err := m.opts.JoinedStore()
	if err != nil {
		return api.NewStoreUnavailableError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.StoreTimeout)
	defer cancel()
	err = s.CreateDocument(ctx, storeEntryKind, storeEntryName(next.Version), b, maxVersions)
	switch {
	case errors.Is(err, store.ErrConflict):
		all, _, _ := readVersions(ctx, s) // ignore errors: this read only serves to name who made the conflicting change
		return newVersionConflictError(config.Shared{Version: next.Version, Author: newestVersion(all).Author, Reason: newestVersion(all).Reason})
	case err != nil:
		return api.NewStoreUnavailableError(err)
	}
	m.opts.Log.Info("stored new cluster settings", "version", next.Version, "by", next.Author, "why", next.Reason, "changes", next.Changes)
	return nil
}

// newVersionConflictError returns the error for a change that is based on an outdated version.
func newVersionConflictError(newer config.Shared) error {
	author := cmp.Or(newer.Author, "another user")
	if newer.Reason != "" {
		author += " (" + newer.Reason + ")"
	}
	return &api.Error{Status: http.StatusPreconditionFailed, Message: fmt.Sprintf(
		"nothing was changed: version %d of the settings was created meanwhile by %s", newer.Version, author),
		Hint: "review it with `baton config history`, and apply your change to that version"}
}
