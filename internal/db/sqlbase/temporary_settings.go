package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/platform/atomicfile"
)

const (
	temporarySettingsFile = "temporary-settings.json"
	// settingTimeout limits one change, and so also how long a cancelled operation continues.
	settingTimeout = 2 * time.Second
)

// Variables maps the names of numeric or Boolean global variables to values.
type Variables map[string]uint64

// temporaryChange is what the driver saves before it changes a variable.
type temporaryChange struct {
	Original uint64   `json:"original"`
	Values   []uint64 `json:"values"` // all values that Baton may have set

	isInUse bool // an operation of this process needs the change
}

// operatorValue returns the value to restore. A current value that Baton did not set comes from the
// operator or from a restart of the server, and stays.
func (c temporaryChange) operatorValue(current uint64) uint64 {
	if slices.Contains(c.Values, current) {
		return c.Original
	}
	return current
}

// temporarySettings holds the changes that have not been reverted.
type temporarySettings struct {
	mu      sync.Mutex
	changes map[string]temporaryChange
	loadErr error // RestoreSettings returns it once
}

func (s *Server) loadTemporarySettings() {
	t := &s.temporary
	t.changes = map[string]temporaryChange{}
	if s.StateDir == "" {
		return
	}
	var saved map[string]temporaryChange
	switch err := atomicfile.ReadJSON(filepath.Join(s.StateDir, temporarySettingsFile), &saved); {
	case err == nil:
		maps.Copy(t.changes, saved)
	case !errors.Is(err, fs.ErrNotExist):
		t.loadErr = fmt.Errorf("%s: %w", temporarySettingsFile, err)
	}
	t.loadErr = errors.Join(t.loadErr, s.importCommitDelayFile())
}

func (s *Server) saveTemporarySettings() error {
	if s.StateDir == "" {
		return nil
	}
	return atomicfile.WriteJSON(filepath.Join(s.StateDir, temporarySettingsFile), s.temporary.changes)
}

// SetTemporarily changes global variables until EndTemporaryChange is called or this process ends.
// If it fails, RestoreSettings reverts whatever it has changed.
func (s *Server) SetTemporarily(ctx context.Context, want Variables) error {
	t := &s.temporary
	t.mu.Lock()
	defer t.mu.Unlock()
	names := slices.Sorted(maps.Keys(want))
	err := s.updateVariables(ctx, names, func(values Variables) error {
		for name, current := range values {
			c := t.changes[name]
			c.Original = c.operatorValue(current)
			if !slices.Contains(c.Values, want[name]) {
				c.Values = append(c.Values, want[name])
			}
			t.changes[name], values[name] = c, want[name]
		}
		return s.saveTemporarySettings()
	})
	if err != nil {
		return fmt.Errorf("set %s: %w", strings.Join(names, " and "), err)
	}
	t.markInUse(names, true)
	return nil
}

// EndTemporaryChange restores variables that SetTemporarily has changed. If it fails, RestoreSettings does that.
func (s *Server) EndTemporaryChange(ctx context.Context, names ...string) error {
	s.temporary.mu.Lock()
	defer s.temporary.mu.Unlock()
	s.temporary.markInUse(names, false)
	return s.restoreUnused(ctx, names)
}

// RestoreSettings implements db.TemporarySettings.
func (s *Server) RestoreSettings(ctx context.Context) error {
	t := &s.temporary
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.loadErr; err != nil {
		t.loadErr = nil
		return fmt.Errorf("read the saved server settings in %s: %w; compare the global variables with the option files", s.StateDir, err)
	}
	return s.restoreUnused(ctx, slices.Sorted(maps.Keys(t.changes)))
}

func (t *temporarySettings) markInUse(names []string, isInUse bool) {
	for _, name := range names {
		if c, ok := t.changes[name]; ok {
			c.isInUse = isInUse
			t.changes[name] = c
		}
	}
}

// restoreUnused restores those of the variables that no operation needs. The caller must hold the lock.
func (s *Server) restoreUnused(ctx context.Context, names []string) error {
	changes := s.temporary.changes
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		c, isChanged := changes[name]
		return !isChanged || c.isInUse
	})
	if len(names) == 0 {
		return nil
	}
	err := s.updateVariables(ctx, names, func(values Variables) error {
		for name, current := range values {
			values[name] = changes[name].operatorValue(current)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("restore %s: %w", strings.Join(names, " and "), err)
	}
	for _, name := range names {
		delete(changes, name)
	}
	return s.saveTemporarySettings()
}

// updateVariables reads variables, lets edit change their values, and sets them. It uses its own
// connection, because a cancellation breaks the connection of the operation.
func (s *Server) updateVariables(ctx context.Context, names []string, edit func(Variables) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settingTimeout)
	defer cancel()
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	values := Variables{}
	for _, name := range names {
		text, err := l.QueryValue(ctx, "SELECT @@global."+name)
		if err != nil {
			return err
		}
		values[name] = ParseNumber(text)
	}
	if err := edit(values); err != nil {
		return err
	}
	var assignments []string
	for _, name := range names {
		assignments = append(assignments, fmt.Sprintf("GLOBAL %s = %d", name, values[name]))
	}
	return l.Exec(ctx, "SET "+strings.Join(assignments, ", "))
}
