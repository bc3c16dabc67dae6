package store

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Notes reads all notes of a kind, by name: documents that no decision rests on and that
// this package does not understand. Watch does not report them.
func (s *Store) SharedNotes(ctx context.Context, kind string) (map[string][]byte, error) {
	all, _, err := s.NotesAt(ctx, kind)
	return all, err
}

// NotesAt is Notes with the revision of the store at which they were so.
func (s *Store) NotesAt(ctx context.Context, kind string) (map[string][]byte, cluster.Revision, error) {
	dir := s.key(notesDir, kind, "/")
	kvs, at, err := s.backend.List(ctx, dir)
	if err != nil {
		return nil, 0, fmt.Errorf("read the %s of %s: %w", kind, s.cluster, err)
	}
	all := make(map[string][]byte, len(kvs))
	for _, kv := range kvs {
		all[strings.TrimPrefix(kv.Key, dir)] = kv.Value
	}
	return all, at, nil
}

// AwaitNotes returns once a note of a kind has changed after that revision, or nobody can
// tell: read them anew then.
func (s *Store) AwaitNotes(ctx context.Context, kind string, after cluster.Revision) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for events := range s.backend.Watch(ctx, s.key(notesDir, kind, "/"), after) {
		if events.Err != nil {
			return fmt.Errorf("watch the %s of %s: %w", kind, s.cluster, events.Err)
		}
		if len(events.Changes) > 0 {
			return nil
		}
	}
	return ctx.Err()
}

// PutNote writes a note, and in the same step forgets those whose names come first, so that
// no more than keep are left. keep 0 keeps all.
func (s *Store) PutNote(ctx context.Context, kind, name string, value []byte, keep int) error {
	return s.putNote(ctx, nil, kind, name, value, keep)
}

// AddNote is PutNote for whoever is the first to write a note of that name. ErrLost: somebody
// else was.
func (s *Store) AddNote(ctx context.Context, kind, name string, value []byte, keep int) error {
	return s.putNote(ctx, []Guard{{s.key(notesDir, kind, "/", name), 0}}, kind, name, value, keep)
}

func (s *Store) putNote(ctx context.Context, guards []Guard, kind, name string, value []byte, keep int) error {
	doing := func(err error) error {
		return fmt.Errorf("write %s of the %s of %s: %w", name, kind, s.cluster, err)
	}
	key := s.key(notesDir, kind, "/", name)
	if value == nil {
		value = []byte{}
	}
	ops := []Op{{Key: key, Value: value}}
	if keep > 0 {
		there, err := s.backend.Keys(ctx, s.key(notesDir, kind, "/"))
		if err != nil {
			return doing(err)
		}
		there = slices.DeleteFunc(there, func(kv KV) bool { return kv.Key == key })
		slices.SortFunc(there, func(a, b KV) int { return cmp.Compare(a.Key, b.Key) })
		for _, old := range there[:min(max(len(there)+1-keep, 0), mostForgotten)] {
			ops = append(ops, Op{Key: old.Key})
		}
	}
	if _, err := s.backend.Commit(ctx, guards, ops); err != nil {
		return doing(err)
	}
	return nil
}

// TakeNote deletes a note for whoever is the first to do so. ErrLost: somebody else was.
func (s *Store) ClaimNote(ctx context.Context, kind, name string) error {
	key := s.key(notesDir, kind, "/", name)
	there, err := s.backend.Get(ctx, key)
	if err == nil && there.Rev == 0 {
		err = ErrLost
	}
	if err == nil {
		_, err = s.backend.Commit(ctx, []Guard{{key, there.Rev}}, []Op{{Key: key}})
	}
	if err != nil {
		return fmt.Errorf("take %s of the %s of %s: %w", name, kind, s.cluster, err)
	}
	return nil
}

// DeleteNote deletes a note. One that does not exist is no error.
func (s *Store) DeleteNote(ctx context.Context, kind, name string) error {
	if _, err := s.backend.Commit(ctx, nil, []Op{{Key: s.key(notesDir, kind, "/", name)}}); err != nil {
		return fmt.Errorf("delete %s of the %s of %s: %w", name, kind, s.cluster, err)
	}
	return nil
}
