package store

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Store errors that callers check for with errors.Is. All other errors need no special handling.
var (
	// ErrConflict means that a precondition of a transaction failed because of a concurrent write,
	// so nothing was written. This is normal: read again and retry.
	ErrConflict = errors.New("conflict with a concurrent write")
	// ErrOutcomeUnknown means that a write timed out after it was sent, so it may or may not have
	// been applied. The caller must read the key to find out.
	ErrOutcomeUnknown = errors.New("no response in time, the write may or may not have been applied")
	// ErrNoQuorum means that no quorum of the store's members responded in time. If the error is
	// also ErrOutcomeUnknown, the write may have been applied. Otherwise nothing was written.
	ErrNoQuorum = errors.New("the store has no quorum")
	// ErrNoSpace means that the store's quota is exhausted, or that a NOSPACE alarm has not been
	// cleared. Nothing was written.
	ErrNoSpace = errors.New("the store is full")
	// ErrClosed means that the local store client has been closed.
	ErrClosed = errors.New("the store is closed")
	// ErrCompacted means that a watch requested a revision that the store has already compacted.
	ErrCompacted = errors.New("the requested revision was compacted")
)

// A Backend is the key-value store that Store is built on. It stores keys and bytes without
// interpreting them. Every call returns by the deadline of its context and does not retry after
// that deadline.
type Backend interface {
	// Get reads one key, linearizably. A key that does not exist has Rev 0.
	Get(ctx context.Context, key string) (KV, error)
	// List reads all keys under the prefixes at a single revision, linearizably, and also returns
	// that revision.
	List(ctx context.Context, prefixes ...string) ([]KV, cluster.Revision, error)
	// Keys is like List, but omits the values.
	Keys(ctx context.Context, prefix string) ([]KV, error)
	// Commit applies all ops atomically if all guards (revision preconditions) are met, and returns
	// the new revision. It can return ErrConflict, ErrOutcomeUnknown, ErrNoQuorum and ErrNoSpace.
	Commit(ctx context.Context, guards []RevisionPrecondition, ops []Op) (cluster.Revision, error)
	// Watch reports all changes under prefix after the given revision, oldest first, until ctx is
	// done or the stream breaks. A broken stream ends with an EventBatch whose Err is set, for
	// example to ErrCompacted.
	Watch(ctx context.Context, prefix string, after cluster.Revision) <-chan EventBatch
}

// KV is a stored key with its value and revision.
type KV struct {
	Key   string
	Value []byte
	Rev   cluster.Revision // revision of the last change; 0 if the key does not exist
}

// A RevisionPrecondition is a precondition of a commit: the key was last changed at revision Rev. Rev 0 means that
// the key must not exist.
type RevisionPrecondition struct {
	Key string
	Rev cluster.Revision
}

// An Op writes or deletes a key. A commit must not contain two operations on the same key.
type Op struct {
	Key    string
	Value  []byte // new value of the key; nil deletes the key
	Prefix bool   // if true, all keys that begin with Key are deleted
}

// An EventBatch is a group of changes reported by a watch.
type EventBatch struct {
	At      cluster.Revision // all changes up to this revision have been reported
	Changes []Event
	Err     error // set if the watch broke; its channel is then closed
}

// An Event is one change of one key.
type Event struct {
	KV
	Deleted bool
}
