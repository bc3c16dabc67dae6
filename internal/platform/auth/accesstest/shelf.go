// Package accesstest keeps notes in memory, as the cluster's store does for package access.
//
// The rule: what it takes and gives back is what a store would.
package accesstest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// ErrSilent is what a silent shelf answers.
var ErrSilent = errors.New("no majority of the store answers")

// Shelf is auth.Notes in memory. The zero value is empty.
type Shelf struct {
	mu     sync.Mutex
	notes  map[string]map[string][]byte
	silent bool
	reads  int
}

// Silence makes every call fail from now on, or work again.
func (s *Shelf) Silence(silent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent = silent
}

// Reads is how often it was read.
func (s *Shelf) Reads() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads
}

// Notes implements auth.Notes.
func (s *Shelf) SharedNotes(_ context.Context, kind string) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	if s.silent {
		return nil, ErrSilent
	}
	return maps.Clone(s.notes[kind]), nil
}

// PutNote implements auth.Notes.
func (s *Shelf) PutNote(_ context.Context, kind, name string, value []byte, keep int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silent {
		return ErrSilent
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

// TakeNote implements auth.Notes.
func (s *Shelf) ClaimNote(_ context.Context, kind, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.notes[kind][name]; s.silent || !there {
		return ErrSilent
	}
	delete(s.notes[kind], name)
	return nil
}

// DeleteNote implements auth.Notes.
func (s *Shelf) DeleteNote(_ context.Context, kind, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silent {
		return ErrSilent
	}
	delete(s.notes[kind], name)
	return nil
}
