package clientconn

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence/conntable"
	"github.com/baton-db/baton/internal/platform/clock"
)

// syncFromPrimary maintains a copy of the primary's list of client connections until ctx is
// cancelled.
func (k *ConnectionTracker) syncFromPrimary(ctx context.Context, primary cluster.NodeName) {
	lastReceived := time.Now()
	defer k.setStaleReason("")
	backoff := clock.Backoff{Initial: minRetryDelay, Max: maxRetryDelay}
	for {
		received, err := k.copyConnectionsFrom(ctx, primary)
		if ctx.Err() != nil {
			return
		}
		if received {
			backoff.Reset()
			lastReceived = time.Now()
		}
		wait := backoff.NextDelay()
		k.Log.Debug("failed to update the copy of the primary's client connection list",
			"of", primary, "err", err, "again_in", wait)
		if age := time.Since(lastReceived); age >= streamIdleTimeout {
			k.setStaleReason(fmt.Sprintf("no update of the connections of %s for %s: %v", primary, age.Round(time.Second), err))
		}
		if !clock.Sleep(ctx, wait) {
			return
		}
	}
}

var (
	errNotPrimary = errors.New("the node does not serve clients yet")
	errStreamIdle = errors.New("the update stream of the client connections was idle for too long")
)

// copyConnectionsFrom copies the primary's list of client connections, and keeps the copy up to
// date until the stream ends. It reports whether a complete copy arrived.
func (k *ConnectionTracker) copyConnectionsFrom(ctx context.Context, primary cluster.NodeName) (hasCompleteCopy bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(streamIdleTimeout, func() { cancel(errStreamIdle) })
	defer idleTimer.Stop()
	withCause := func(err error) error {
		if errors.Is(context.Cause(ctx), errStreamIdle) {
			return errStreamIdle
		}
		return err
	}

	stream, err := k.Stream(ctx, primary)
	if err != nil {
		return false, withCause(err)
	}
	defer stream.Close()
	fresh := conntable.NewMirror(k.Limit)
	for in := bufio.NewReader(stream); ; {
		frame, err := conntable.ReadFrame(in)
		if errors.Is(err, io.EOF) {
			err = errNotPrimary
		}
		if err != nil {
			return hasCompleteCopy, withCause(err)
		}
		idleTimer.Reset(streamIdleTimeout)
		k.applyUpdateFromPrimary(fresh, primary, frame)
		if !frame.HasMoreFrames && !hasCompleteCopy {
			hasCompleteCopy = true
			k.setStaleReason("")
		}
	}
}

// applyUpdateFromPrimary applies one update from the primary to the new copy of its connection list. The copy
// is used only once it is complete.
func (k *ConnectionTracker) applyUpdateFromPrimary(fresh *conntable.TableMirror, primary cluster.NodeName, f conntable.Frame) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if fresh.Apply(f, clock.Now()); !f.HasMoreFrames {
		k.primaryCopy, k.copiedFrom = fresh, primary
	}
}

// setStaleReason shows a warning that explains why the copy of the primary's connection list is
// outdated. An empty reason clears the warning.
func (k *ConnectionTracker) setStaleReason(why string) {
	k.mu.Lock()
	previous := k.staleReason
	k.staleReason = why
	k.mu.Unlock()
	if why != previous {
		k.SetCondition(cluster.ConnectionLedgerStale, why)
	}
}

// copiedFromNode returns the node whose connection list is copied here, or "" if there is no copy.
func (k *ConnectionTracker) copiedFromNode() cluster.NodeName {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.copiedFrom
}

// takePreviousPrimaryConns returns the copy of the previous primary's connection list and removes
// that copy from the tracker.
func (k *ConnectionTracker) takePreviousPrimaryConns() Snapshot {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.primaryCopy == nil {
		return Snapshot{}
	}
	i := Snapshot{SourceNode: k.copiedFrom, TableSnapshot: k.primaryCopy.State()}
	k.primaryCopy, k.copiedFrom = nil, ""
	return i
}

// Snapshot lists the known client connections: those of this node while it is the primary, and
// otherwise those copied from the last primary.
type Snapshot struct {
	conntable.TableSnapshot
	SourceNode cluster.NodeName
	Why        string // why the snapshot is incomplete
}

// Snapshot returns the connections that are currently known.
func (k *ConnectionTracker) Snapshot() Snapshot {
	k.mu.Lock()
	primary, feed := k.primary, k.feed
	known := Snapshot{SourceNode: k.copiedFrom, Why: k.staleReason}
	if feed == nil && k.primaryCopy != nil {
		known.TableSnapshot = k.primaryCopy.State()
	}
	k.mu.Unlock()
	if feed != nil {
		known = Snapshot{SourceNode: k.Self, TableSnapshot: feed.State()}
	}

	switch {
	case known.Why != "":
	case primary == "":
		known.Why = k.Terms.Reword("no primary is serving clients")
	case !k.tracksConnections(primary):
		known.Why = "the site of " + string(primary) + " has no VIP, so its connections are not tracked"
	case primary != k.Self && k.Stream == nil:
		known.Why = "there is no direct link to the other agents (tls)"
	case known.At == 0:
		known.Why = "no connections have been listed yet"
	case primary != known.SourceNode:
		known.Why = "the ledger of " + string(primary) + " has not arrived yet"
	}
	slices.SortFunc(known.Entries, func(a, b conntable.Entry) int {
		return cmp.Or(a.Remote.Compare(b.Remote), a.Local.Compare(b.Local))
	})
	return known
}
