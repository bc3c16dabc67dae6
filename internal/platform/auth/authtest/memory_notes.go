// Package authtest provides an in-memory store of tokens and audit log entries (auth.DocumentStore)
// for tests. It behaves like the cluster's store.
package authtest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// ErrUnavailable is the error that MemoryDocumentStore returns while it is unavailable.
var ErrUnavailable = errors.New("the store has no quorum")

// MemoryDocumentStore is an in-memory implementation of auth.DocumentStore. The zero value is an
// empty store.
type MemoryDocumentStore struct {
	mu          sync.Mutex
	notes       map[string]map[string][]byte
	unavailable bool
	reads       int
}

// SetUnavailable makes all later calls fail, or succeed again.
func (s *MemoryDocumentStore) SetUnavailable(silent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unavailable = silent
}

// ReadCount returns how often the stored documents were read.
func (s *MemoryDocumentStore) ReadCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads
}

// ListDocuments returns all stored documents of a kind, keyed by name.
func (s *MemoryDocumentStore) ListDocuments(_ context.Context, kind string) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	if s.unavailable {
		return nil, ErrUnavailable
	}
	return maps.Clone(s.notes[kind]), nil
}

// PutDocument stores a document. If keep is positive, it deletes the documents whose names sort first,
// so that at most keep remain.
func (s *MemoryDocumentStore) PutDocument(_ context.Context, kind, name string, value []byte, keep int) error {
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

// DeleteDocumentIfPresent deletes a stored document, and fails if the document does not exist.
func (s *MemoryDocumentStore) DeleteDocumentIfPresent(_ context.Context, kind, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, there := s.notes[kind][name]; s.unavailable || !there {
		return ErrUnavailable
	}
	delete(s.notes[kind], name)
	return nil
}

// DeleteDocument deletes a stored document. It succeeds if the document does not exist.
func (s *MemoryDocumentStore) DeleteDocument(_ context.Context, kind, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable {
		return ErrUnavailable
	}
	delete(s.notes[kind], name)
	return nil
}
