// Package authtest provides an in-memory auth.SharedNotes for tests. It behaves like the
// cluster's store.
package authtest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// ErrUnavailable is the error that MemoryNotes returns while it is unavailable.
var ErrUnavailable = errors.New("the store has no quorum")

// MemoryNotes is an in-memory auth.SharedNotes. The zero value is an empty store.
type MemoryNotes struct {
	mu          sync.Mutex
	notes       map[string]map[string][]byte
	unavailable bool
	reads       int
}

// SetUnavailable makes all later calls fail, or succeed again.
func (s *MemoryNotes) SetUnavailable(silent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unavailable = silent
}

// ReadCount returns how often the notes were read.
func (s *MemoryNotes) ReadCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads
}

// SharedNotes implements auth.SharedNotes.
func (s *MemoryNotes) SharedNotes(_ context.Context, kind string) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	if s.unavailable {
		return nil, ErrUnavailable
	}
	return maps.Clone(s.notes[kind]), nil
}

// PutNote implements auth.SharedNotes.
func (s *MemoryNotes) PutNote(_ context.Context, kind, name string, value []byte, keep int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable {
		return ErrUnavailable
	}
	if s.notes == nil {
		s.notes = map[string]map[string][]byte{}
	}
	if s.notes[kind] == nil {
		s.notes[kind] = map[string][]byte{}
	}
	s.notes[kind][name] = value
	for names := slices.Sorted(maps.Keys(s.notes[kind])); keep > 0 && len(names) > keep; names = names[1:] {
		delete(s.notes[kind], names[0])
	}
	return nil
}

// ClaimNote implements auth.SharedNotes.
func (s *MemoryNotes) ClaimNote(_ context.Context, kind, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.notes[kind][name]; s.unavailable || !there {
		return ErrUnavailable
	}
	delete(s.notes[kind], name)
	return nil
}

// DeleteNote implements auth.SharedNotes.
func (s *MemoryNotes) DeleteNote(_ context.Context, kind, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable {
		return ErrUnavailable
	}
	delete(s.notes[kind], name)
	return nil
}
