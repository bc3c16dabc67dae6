package wholeagent

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

// memoryStore is a store.Backend that is always available and never compacted.
type memoryStore struct {
	mu      sync.Mutex
	values  map[string]store.KV
	log     []store.EventBatch // log[i] has the revision i+1
	changed chan struct{}      // closed and replaced when log grows
}

func newMemoryStore() *memoryStore {
	return &memoryStore{values: map[string]store.KV{}, log: []store.EventBatch{{At: 1}}, changed: make(chan struct{})}
}

func (s *memoryStore) Get(_ context.Context, key string) (store.KV, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kv := s.values[key]
	kv.Key = key
	return kv, nil
}

func (s *memoryStore) List(_ context.Context, prefixes ...string) (all []store.KV, _ cluster.Revision, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, prefix := range prefixes {
		all = append(all, s.withPrefix(prefix)...)
	}
	return all, cluster.Revision(len(s.log)), nil
}

func (s *memoryStore) withPrefix(prefix string) (all []store.KV) {
	for key, kv := range s.values {
		if strings.HasPrefix(key, prefix) {
			all = append(all, kv)
		}
	}
	slices.SortFunc(all, func(a, b store.KV) int { return strings.Compare(a.Key, b.Key) })
	return all
}

func (s *memoryStore) Keys(ctx context.Context, prefix string) ([]store.KV, error) {
	all, _, err := s.List(ctx, prefix)
	for i := range all {
		all[i].Value = nil
	}
	return all, err
}

func (s *memoryStore) Commit(_ context.Context, guards []store.RevisionPrecondition, ops []store.Op) (cluster.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range guards {
		if s.values[g.Key].Rev != g.Rev {
			return 0, store.ErrConflict
		}
	}
	batch := store.EventBatch{At: cluster.Revision(len(s.log) + 1)}
	for _, op := range ops {
		if op.Value != nil {
			s.values[op.Key] = store.KV{Key: op.Key, Value: op.Value, Rev: batch.At}
			batch.Changes = append(batch.Changes, store.Event{KV: s.values[op.Key]})
			continue
		}
		for _, kv := range s.withPrefix(op.Key) {
			if op.Prefix || kv.Key == op.Key {
				delete(s.values, kv.Key)
				batch.Changes = append(batch.Changes, store.Event{KV: store.KV{Key: kv.Key, Rev: batch.At}, Deleted: true})
			}
		}
	}
	if len(batch.Changes) > 0 {
		close(s.changed)
		s.log, s.changed = append(s.log, batch), make(chan struct{})
	}
	return cluster.Revision(len(s.log)), nil
}

func (s *memoryStore) Watch(ctx context.Context, prefix string, after cluster.Revision) <-chan store.EventBatch {
	out := make(chan store.EventBatch)
	go func() {
		defer close(out)
		for {
			s.mu.Lock()
			batches, changed := s.log[after:], s.changed
			s.mu.Unlock()
			for _, b := range batches {
				b.Changes = slices.DeleteFunc(slices.Clone(b.Changes), func(e store.Event) bool { return !strings.HasPrefix(e.Key, prefix) })
				if after = b.At; len(b.Changes) > 0 && !send(ctx, out, b) {
					return
				}
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}
