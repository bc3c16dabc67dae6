package storetest

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

// allowUnexported lets cmp compare the unexported fields of all types.
func allowUnexported(reflect.Type) bool { return true }

func testWatchOrder(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	rev := mustWrite(t)(s[0].SwapRecord(ctx, 0, nil, newClusterRecord(1)))
	w := startWatch(t, s[1], rev)
	const n = 150
	var want []cluster.Revision
	for i := range uint64(n) {
		switch i % 5 {
		case 0, 1, 2:
			want = append(want, mustWrite(t)(s[i%3].RenewLease(ctx, rev, newLease(i))))
		case 3:
			want = append(want, mustWrite(t)(s[i%3].PutNodeFact(ctx, newNodeFact("db1", i))))
		case 4:
			want = append(want, mustWrite(t)(s[i%3].PutRequest(ctx, newRequest("r"))))
			if err := s[0].PutHistory(ctx, 1, "db1", []byte("{}")); err != nil { // the watch does not report history
				t.Fatal(err)
			}
			if err := s[i%3].DeleteRequest(ctx, "r"); err != nil {
				t.Fatal(err)
			}
		}
	}

	w.readUntil("all changes", func() bool { return w.observedState.Lease.Value.Seq == n-3 && len(w.changes) >= n+n/5 })
	if len(w.snapshotReasons) != 0 {
		t.Fatalf("the watch sent an unexpected snapshot: %v", w.snapshotReasons)
	}
	i, deleted := 0, 0
	var before cluster.Revision
	for _, c := range w.changes {
		if c.Rev <= before {
			t.Fatalf("revision %d comes after %d", c.Rev, before)
		}
		before = c.Rev
		if c.Deleted {
			if c.Kind != store.KindRequest || c.Name != "r" || c.Request.ID != "" {
				t.Errorf("unexpected deletion: %+v", c)
			}
			deleted++
			continue
		}
		if i >= len(want) || c.Rev != want[i] {
			t.Fatalf("change %d is %+v, want revision %d", i, c, want[min(i, len(want)-1)])
		}
		i++
	}

	if i != len(want) || deleted != n/5 {
		t.Errorf("the watch reported %d of %d changes and %d of %d deletions", i, len(want), deleted, n/5)
	}
	step := mustWrite(t)(s[0].PutRequest(ctx, newRequest("x")))
	w.readUntil("the request", func() bool { return w.observedState.Requests["x"].Rev == step })
	checkTransactionInOneBatch(t, s[2], w, rev)
}

// checkTransactionInOneBatch checks that a watch delivers a cluster record update and the request
// deletion of the same transaction in one batch.
func checkTransactionInOneBatch(t *testing.T, s *store.Store, w *watchReader, rev cluster.Revision) {
	t.Helper()
	next := mustWrite(t)(s.SwapRecord(timeoutContext(t), rev, nil, newClusterRecord(2), "x"))
	for {
		b, ok := <-w.batches
		if !ok {
			t.Fatal("the watch ended")
		}
		w.applyBatch(b)
		if w.observedState.Record.Rev != next {
			continue
		}
		if _, left := w.observedState.Requests["x"]; left {
			t.Errorf("the batch with the record lacks the deletion of the request: %+v", b.Changes)
		}
		return
	}
}

func testWatchInitialSnapshot(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	rev := mustWrite(t)(s[0].SwapRecord(timeoutContext(t), 0, nil, newClusterRecord(1)))
	in := s[1].Watch(t.Context(), 0)
	select {
	case b := <-in:
		if b.Snapshot == nil || b.Reason != nil || b.Snapshot.Record.Rev != rev {
			t.Fatalf("the first batch is %+v, want a snapshot", b)
		}
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for the first batch")
	}
	next := mustWrite(t)(s[2].SwapRecord(timeoutContext(t), rev, nil, newClusterRecord(2)))
	w := &watchReader{t: t, batches: in}
	w.readUntil("the next record", func() bool { return w.observedState.Record.Rev == next })
}

func testWatchAfterCompaction(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	old := mustWrite(t)(s[0].PutRequest(ctx, newRequest("gone")))
	rev := mustWrite(t)(s[0].SwapRecord(ctx, 0, nil, newClusterRecord(1)))
	if err := s[0].DeleteRequest(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	var last cluster.Revision
	for i := range uint64(20) {
		last = mustWrite(t)(s[0].RenewLease(ctx, rev, newLease(i)))
	}
	if err := r.Compact(ctx, last); err != nil {
		t.Fatal(err)
	}
	in := s[1].Watch(t.Context(), old)
	w := &watchReader{t: t, batches: in}
	w.readUntil("the state", func() bool { return w.observedState.Lease.Rev == last })
	if len(w.snapshotReasons) != 1 || !errors.Is(w.snapshotReasons[0], store.ErrCompacted) {
		t.Errorf("got snapshot reasons %v, want ErrCompacted", w.snapshotReasons)
	}
	if len(w.observedState.Requests) != 0 || w.observedState.Record.Rev != rev {
		t.Errorf("unexpected snapshot: %s", summarizeSnapshot(w.observedState))
	}
	next := mustWrite(t)(s[2].RenewLease(ctx, rev, newLease(99)))
	w.readUntil("the change after the snapshot", func() bool { return w.observedState.Lease.Rev == next })
	if len(w.snapshotReasons) != 1 {
		t.Errorf("the watch sent a second snapshot: %v", w.snapshotReasons)
	}
}

func testWatchSlowReader(t *testing.T, r *Harness) {
	s := r.newStore(t, 0, store.Options{WatchBacklog: 10})
	ctx := timeoutContext(t)
	rev := mustWrite(t)(s.SwapRecord(ctx, 0, nil, newClusterRecord(1)))
	mustWrite(t)(s.PutRequest(ctx, newRequest("gone")))
	in := s.Watch(t.Context(), rev)
	var last cluster.Revision
	for i := range uint64(60) {
		last = mustWrite(t)(s.RenewLease(ctx, rev, newLease(i)))
	}
	if err := s.DeleteRequest(ctx, "gone"); err != nil {
		t.Fatal(err)
	}
	w := &watchReader{t: t, batches: in}
	w.readUntil("a snapshot", func() bool {
		return len(w.snapshotReasons) > 0 && w.observedState.Lease.Rev == last && len(w.observedState.Requests) == 0
	})
	if w.snapshotReasons[0] == nil || len(w.changes) > 20 {
		t.Errorf("snapshot reasons %v; %d changes were buffered", w.snapshotReasons, len(w.changes))
	}
}

func testWatchCancel(t *testing.T, r *Harness) {
	ctx, cancel := context.WithCancel(t.Context())
	in := r.newStore(t, 0, store.Options{}).Watch(ctx, 1)
	cancel()
	timer := time.NewTimer(testTimeout)
	defer timer.Stop()
	for {
		select {
		case _, ok := <-in:
			if !ok {
				return
			}
		case <-timer.C:
			t.Fatal("the watch channel is still open after cancellation")
		}
	}
}
