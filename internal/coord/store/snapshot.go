package store

import (
	"context"
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// An Entry is a value read from the store. Rev is 0 if the key does not exist. Err is set if the
// key exists but this build cannot decode it, because it is corrupt or has a newer format
// (cluster.ErrNewerSchema).
type Entry[T any] struct {
	Value T
	Rev   cluster.Revision
	Err   error
}

// A Snapshot is the shared state of the cluster, without its history, at one revision of the store.
type Snapshot struct {
	At       cluster.Revision
	Record   Entry[cluster.Record]
	Lease    Entry[cluster.Lease]
	Facts    map[cluster.NodeName]Entry[cluster.Fact]
	Views    map[cluster.NodeName]Entry[cluster.View]
	Requests map[string]Entry[cluster.Request]
}

// UnreadableKeys returns the keys whose values this build cannot decode, with the error for each.
// The keys are relative to the cluster's prefix.
func (s Snapshot) UnreadableKeys() map[string]error {
	all := map[string]error{}
	note := func(key string, err error) {
		if err != nil {
			all[key] = err
		}
	}

	note(clusterRecordKey, s.Record.Err)
	note(leaseKey, s.Lease.Err)
	for n, e := range s.Facts {
		note(nodeFactsPrefix+string(n), e.Err)
	}
	for n, e := range s.Views {
		note(probeViewsPrefix+string(n), e.Err)
	}
	for id, e := range s.Requests {
		note(requestsPrefix+id, e.Err)
	}
	return all
}

// ValueKind identifies the type of value that a key holds.
type ValueKind string

// The kinds of stored values that Store.Watch reports.
const (
	KindClusterRecord ValueKind = "record"
	KindLease         ValueKind = "lease"
	KindNodeFact      ValueKind = "fact"
	KindProbeView     ValueKind = "view"
	KindRequest       ValueKind = "request"
)

// A Change describes the write or deletion of one value. The field that matches Kind holds the new
// value. It holds the zero value after a deletion or if the value cannot be decoded.
type Change struct {
	Kind    ValueKind
	Key     string           // the changed key, without the cluster's key prefix
	Name    string           // node name or request ID; empty for cluster record and lease
	Rev     cluster.Revision // store revision of the write or the deletion
	Deleted bool
	Err     error // set if this build cannot decode the value

	Record  cluster.Record
	Lease   cluster.Lease
	Fact    cluster.Fact
	View    cluster.View
	Request cluster.Request
}

// Snapshot reads the shared state of the cluster, without its history.
func (s *Store) Snapshot(ctx context.Context) (Snapshot, error) {
	kvs, at, err := s.backend.List(ctx, s.fullKey(clusterRecordKey), s.fullKey(leaseKey), s.fullKey(nodeFactsPrefix),
		s.fullKey(probeViewsPrefix), s.fullKey(requestsPrefix))
	if err != nil {
		return Snapshot{}, fmt.Errorf("read the state of cluster %s: %w", s.cluster, err)
	}
	snap := Snapshot{
		Facts:    map[cluster.NodeName]Entry[cluster.Fact]{},
		Views:    map[cluster.NodeName]Entry[cluster.View]{},
		Requests: map[string]Entry[cluster.Request]{},
	}

	for _, kv := range kvs {
		if c, ok := s.decodeChange(Event{KV: kv}); ok {
			snap.Apply(c)
		}
	}

	snap.At = at
	return snap, nil
}

// Apply updates the snapshot with a change. It ignores a change that is not newer than the
// snapshot's entry for that key.
func (s *Snapshot) Apply(c Change) {
	switch c.Kind {
	case KindClusterRecord:
		if c.Rev > s.Record.Rev {
			s.Record = entryFromChange(c, c.Record)
		}
	case KindLease:
		if c.Rev > s.Lease.Rev {
			s.Lease = entryFromChange(c, c.Lease)
		}
	case KindNodeFact:
		applyChangeToMap(s.Facts, cluster.NodeName(c.Name), c, c.Fact)
	case KindProbeView:
		applyChangeToMap(s.Views, cluster.NodeName(c.Name), c, c.View)
	case KindRequest:
		applyChangeToMap(s.Requests, c.Name, c, c.Request)
	}

	s.At = max(s.At, c.Rev)
}

func entryFromChange[T any](c Change, v T) Entry[T] {
	if c.Deleted {
		return Entry[T]{}
	}
	return Entry[T]{Value: v, Rev: c.Rev, Err: c.Err}
}

func applyChangeToMap[K comparable, T any](to map[K]Entry[T], k K, c Change, v T) {
	switch {
	case c.Rev <= to[k].Rev:
	case c.Deleted:
		delete(to, k)
	default:
		to[k] = entryFromChange(c, v)
	}
}

// decodeChange converts an event to a Change. It returns false for history keys and unknown keys.
func (s *Store) decodeChange(e Event) (Change, bool) {
	key, ok := strings.CutPrefix(e.Key, s.prefix)
	if !ok {
		return Change{}, false
	}
	c := Change{Key: key, Rev: e.Rev, Deleted: e.Deleted}
	dir, name, nested := strings.Cut(key, "/")
	if nested && (name == "" || strings.Contains(name, "/")) {
		return Change{}, false
	}
	c.Name = name
	switch {
	case key == clusterRecordKey:
		c.Kind = KindClusterRecord
		decodeInto(&c, e, &c.Record, cluster.DecodeRecord)
	case key == leaseKey:
		c.Kind = KindLease
		decodeInto(&c, e, &c.Lease, cluster.DecodeLease)
	case nested && dir+"/" == nodeFactsPrefix:
		c.Kind = KindNodeFact
		decodeInto(&c, e, &c.Fact, cluster.DecodeFact)
		checkNameMatchesKey(&c, string(c.Fact.Node), &c.Fact)
	case nested && dir+"/" == probeViewsPrefix:
		c.Kind = KindProbeView
		decodeInto(&c, e, &c.View, cluster.DecodeView)
		checkNameMatchesKey(&c, string(c.View.Observer), &c.View)
	case nested && dir+"/" == requestsPrefix:
		c.Kind = KindRequest
		decodeInto(&c, e, &c.Request, cluster.DecodeRequest)
		checkNameMatchesKey(&c, c.Request.ID, &c.Request)
	default:
		return Change{}, false
	}

	return c, true
}

func decodeInto[T any](c *Change, e Event, to *T, decode func([]byte) (T, error)) {
	if e.Deleted {
		return
	}
	decoded := decodeEntry(e.KV, decode)
	*to, c.Err = decoded.Value, decoded.Err
}

// checkNameMatchesKey rejects a value whose name differs from the name in its key. Completed
// operator requests are deleted by name, so a request with a different name would never be deleted
// and would run repeatedly.
func checkNameMatchesKey[T any](c *Change, name string, v *T) {
	if c.Deleted || c.Err != nil || name == c.Name {
		return
	}
	var none T
	*v, c.Err = none, fmt.Errorf("key %s at revision %d contains the mismatched name %q: the value is corrupt or was written manually", c.Key, c.Rev, name)
}

// decodeEntry decodes the value of a key. If decoding fails, the value is left zero, so that no
// caller acts on a partly decoded value.
func decodeEntry[T any](kv KV, decode func([]byte) (T, error)) Entry[T] {
	if kv.Rev == 0 {
		return Entry[T]{}
	}
	v, err := decode(kv.Value)
	if err != nil {
		var none T
		return Entry[T]{Value: none, Rev: kv.Rev, Err: fmt.Errorf("%s at revision %d: %w", kv.Key, kv.Rev, err)}
	}
	return Entry[T]{Value: v, Rev: kv.Rev}
}
