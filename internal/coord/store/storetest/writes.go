package storetest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

func testOneConcurrentCASWins(t *testing.T, r *Harness) {
	stores := r.newStorePerBackend(t)
	var rev cluster.Revision // the revision is 0 in the first round, which creates the cluster record
	for epoch := cluster.Epoch(1); epoch <= 5; epoch++ {
		var won, lost atomic.Int32
		var winner atomic.Int64
		var all sync.WaitGroup
		for i := range 12 {
			all.Go(func() {
				next := newClusterRecord(epoch)
				next.Detail = fmt.Sprint(i)
				got, err := stores[i%len(stores)].SwapRecord(timeoutContext(t), rev, nil, next)
				switch {
				case err == nil:
					won.Add(1)
					winner.Store(int64(got)<<8 | int64(i))
				case errors.Is(err, store.ErrConflict) && !errors.Is(err, store.ErrOutcomeUnknown):
					lost.Add(1)
				default:
					t.Error(err)
				}
			})
		}

		all.Wait()
		if won.Load() != 1 || lost.Load() != 11 {
			t.Fatalf("epoch %d: %d concurrent writes succeeded and %d conflicted, want 1 and 11", epoch, won.Load(), lost.Load())
		}
		rev = cluster.Revision(winner.Load() >> 8)
		got := mustSnapshot(t, stores[epoch%3])
		if got.Record.Rev != rev || got.Record.Value.Detail != fmt.Sprint(winner.Load()&0xff) {
			t.Fatalf("epoch %d: the record is %+v, the winner had revision %d", epoch, got.Record, rev)
		}
	}
}

func testLeaseRenewalFailsAfterRecordChange(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	if _, err := s[0].RenewLease(ctx, 7, newLease(1)); !errors.Is(err, store.ErrConflict) {
		t.Errorf("renewal without a record: got %v, want ErrConflict", err)
	}
	rev := mustWrite(t)(s[0].SwapRecord(ctx, 0, nil, newClusterRecord(1)))
	first := mustWrite(t)(s[1].RenewLease(ctx, rev, newLease(1)))
	second := mustWrite(t)(s[2].RenewLease(ctx, rev, newLease(2)))
	if first <= rev || second <= first {
		t.Errorf("revisions %d, %d, %d do not increase", rev, first, second)
	}
	mustWrite(t)(s[1].SwapRecord(ctx, rev, nil, newClusterRecord(2)))
	_, err := s[0].RenewLease(ctx, rev, newLease(3))
	if !errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrOutcomeUnknown) {
		t.Errorf("renewal after a record change: got %v, want ErrConflict", err)
	}
	got, err := s[0].ReadLease(ctx)
	if want := (store.Entry[cluster.Lease]{Value: newLease(2), Rev: second}); err != nil || !cmp.Equal(got, want) {
		t.Errorf("the lease is %+v (%v), want %+v", got, err, want)
	}
}

func testCASFailsAfterUnseenLeaseRenewal(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	none := cluster.Revision(0)
	rev := mustWrite(t)(s[0].SwapRecord(ctx, 0, &none, newClusterRecord(1))) // the lease key does not exist yet
	seen := mustWrite(t)(s[0].RenewLease(ctx, rev, newLease(1)))
	unseen := mustWrite(t)(s[0].RenewLease(ctx, rev, newLease(2)))
	for _, guard := range []cluster.Revision{none, seen} {
		if _, err := s[1].SwapRecord(ctx, rev, &guard, newClusterRecord(2)); !errors.Is(err, store.ErrConflict) {
			t.Errorf("swap guarded by lease revision %d, actual revision %d: got %v, want ErrConflict", guard, unseen, err)
		}
	}
	if got := mustSnapshot(t, s[2]); got.Record.Rev != rev {
		t.Fatalf("a failed swap changed the record: %+v", got.Record)
	}
	mustWrite(t)(s[1].SwapRecord(ctx, rev, &unseen, newClusterRecord(2)))
}

func testCASDeletesExecutedRequests(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	for _, id := range []string{"one", "two", "three"} {
		mustWrite(t)(s[0].PutRequest(ctx, newRequest(id)))
	}
	if _, err := s[0].SwapRecord(ctx, 99, nil, newClusterRecord(1), "one"); !errors.Is(err, store.ErrConflict) {
		t.Errorf("swap from a wrong revision: got %v, want ErrConflict", err)
	}
	mustWrite(t)(s[1].SwapRecord(ctx, 0, nil, newClusterRecord(1), "one", "three", "never-requested"))
	got := mustSnapshot(t, s[2])
	if _, two := got.Requests["two"]; len(got.Requests) != 1 || !two {
		t.Errorf("unexpected remaining requests: %+v", got.Requests)
	}
}

func testCASFailsForWithdrawnRequest(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	revs := map[string]cluster.Revision{}
	for _, id := range []string{"refused", "deleted", "pending"} {
		revs[id] = mustWrite(t)(s[0].PutRequest(ctx, newRequest(id)))
	}
	refused := newRequest("refused")
	refused.Refused = "withdrawn by ops"
	mustWrite(t)(s[1].UpdateRequest(ctx, refused))
	if err := s[1].DeleteRequest(ctx, "deleted"); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"refused", "deleted"} {
		if _, err := s[0].SwapRecordForRequest(ctx, 0, nil, newClusterRecord(1), id, revs[id]); !errors.Is(err, store.ErrConflict) {
			t.Errorf("swap for the %s request: got %v, want ErrConflict", id, err)
		}
	}
	mustWrite(t)(s[0].SwapRecordForRequest(ctx, 0, nil, newClusterRecord(1), "pending", revs["pending"]))
	if got := mustSnapshot(t, s[2]).Requests; len(got) != 1 || got["refused"].Value.Refused == "" {
		t.Errorf("requests left: %+v, want only the refused one", got)
	}
}

func testRequests(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	mustWrite(t)(s[0].PutRequest(ctx, newRequest("one")))
	if _, err := s[1].PutRequest(ctx, newRequest("one")); !errors.Is(err, store.ErrConflict) {
		t.Errorf("duplicate request ID: got %v, want ErrConflict", err)
	}
	refused := newRequest("one")
	refused.Refused = "not now"
	mustWrite(t)(s[1].UpdateRequest(ctx, refused))
	if got := mustSnapshot(t, s[2]).Requests["one"]; got.Value.Refused != "not now" {
		t.Errorf("the request was not updated: %+v", got)
	}
	for range 2 {
		if err := s[0].DeleteRequest(ctx, "one"); err != nil {
			t.Error(err)
		}
	}

	if _, err := s[1].UpdateRequest(ctx, refused); !errors.Is(err, store.ErrConflict) {
		t.Errorf("update of a withdrawn request: got %v, want ErrConflict", err)
	}
	if got := mustSnapshot(t, s[2]).Requests; len(got) != 0 {
		t.Errorf("the deleted request exists again: %+v", got)
	}
}

func testSnapshot(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	want := store.Snapshot{
		Facts:    map[cluster.NodeName]store.Entry[cluster.Fact]{},
		Views:    map[cluster.NodeName]store.Entry[cluster.View]{},
		Requests: map[string]store.Entry[cluster.Request]{},
	}

	ignore := cmp.FilterPath(func(p cmp.Path) bool { return p.String() == "At" }, cmp.Ignore())
	plain := cmp.Exporter(allowUnexported)
	if diff := cmp.Diff(want, mustSnapshot(t, s[1]), ignore, plain); diff != "" {
		t.Errorf("snapshot of an empty store (-want +got):\n%s", diff)
	}
	want.Record = store.Entry[cluster.Record]{Value: newClusterRecord(1), Rev: mustWrite(t)(s[0].SwapRecord(ctx, 0, nil, newClusterRecord(1)))}
	want.Lease = store.Entry[cluster.Lease]{Value: newLease(1), Rev: mustWrite(t)(s[0].RenewLease(ctx, want.Record.Rev, newLease(1)))}
	for i, n := range []cluster.NodeName{"db1", "db2", "w1"} {
		f, v := newNodeFact(n, uint64(i)), newProbeView(n, uint64(i))
		want.Facts[n] = store.Entry[cluster.Fact]{Value: f, Rev: mustWrite(t)(s[i].PutNodeFact(ctx, f))}
		want.Views[n] = store.Entry[cluster.View]{Value: v, Rev: mustWrite(t)(s[i].PutProbeResults(ctx, v))}
	}

	want.Requests["one"] = store.Entry[cluster.Request]{Value: newRequest("one"),
		Rev: mustWrite(t)(s[0].PutRequest(ctx, newRequest("one")))}
	if err := s[0].PutHistory(ctx, 1, "db1", []byte("{}")); err != nil {
		t.Error(err)
	}
	got := mustSnapshot(t, s[2])
	if diff := cmp.Diff(want, got, ignore, plain); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if last := want.Requests["one"].Rev; got.At <= last {
		t.Errorf("the snapshot is at revision %d, but history was written after revision %d", got.At, last)
	}
}

func testUnreadableValues(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	ctx := timeoutContext(t)
	rev := mustWrite(t)(s[0].SwapRecord(ctx, 0, nil, newClusterRecord(1)))
	after := mustWrite(t)(s[0].PutNodeFact(ctx, newNodeFact("db2", 1)))
	w := startWatch(t, s[1], after)
	putRaw(t, r.Backends[0], "facts/db1", `{"schema":1,"node":`)
	putRaw(t, r.Backends[0], "views/db1", "\x00\xff")
	putRaw(t, r.Backends[0], "requests/odd", `[]`)
	putRaw(t, r.Backends[0], "lease", ``)
	newer := putRaw(t, r.Backends[0], "record", `{"schema":99,"epoch":2,"phase":"dancing"}`)
	putRaw(t, r.Backends[0], "surprise", `?`)
	putRaw(t, r.Backends[0], "facts/db9/deeper", `?`)
	last := mustWrite(t)(s[0].PutNodeFact(ctx, newNodeFact("db3", 1)))

	w.readUntil("the last fact", func() bool { return w.observedState.Facts["db3"].Rev == last })
	for name, got := range map[string]store.Snapshot{"listed": mustSnapshot(t, s[2]), "watched": w.observedState} {
		var keys []string
		for key := range got.UnreadableKeys() {
			keys = append(keys, key)
		}
		slices.Sort(keys)
		if want := []string{"facts/db1", "lease", "record", "requests/odd", "views/db1"}; !slices.Equal(keys, want) {
			t.Errorf("%s: got unreadable keys %q, want %q", name, keys, want)
		}
		if got.Record.Rev != newer || !errors.Is(got.Record.Err, cluster.ErrNewerSchema) || got.Record.Value.Epoch != 0 {
			t.Errorf("%s: want ErrNewerSchema for the newer cluster record, got %+v", name, got.Record)
		}
		if errors.Is(got.Facts["db1"].Err, cluster.ErrNewerSchema) || got.Facts["db2"].Err != nil ||
			got.Facts["db3"].Value.Seq != 1 || len(got.Facts) != 3 {
			t.Errorf("%s: unexpected node facts: %+v", name, got.Facts)
		}
	}
	if _, err := s[0].SwapRecord(ctx, rev, nil, newClusterRecord(2)); !errors.Is(err, store.ErrConflict) {
		t.Errorf("the newer record was overwritten: %v", err)
	}
	if got, err := s[0].ReadLease(ctx); err != nil || got.Err == nil || got.Rev == 0 {
		t.Errorf("the corrupt lease was read as %+v, %v", got, err)
	}
}

func testUnknownFields(t *testing.T, r *Harness) {
	s := r.newStorePerBackend(t)
	rev := putRaw(t, r.Backends[0], "record", `{"schema":1,"epoch":1,"phase":"steady","primary":"db1","reason":"","colour":"green"}`)
	next := mustSnapshot(t, s[1]).Record.Value
	next.Epoch = 2
	mustWrite(t)(s[2].SwapRecord(timeoutContext(t), rev, nil, next))
	kv, err := r.Backends[0].Get(timeoutContext(t), "/baton/"+t.Name()+"/record")
	if want := `{"schema":1,"epoch":2,"phase":"steady","primary":"db1","reason":"","colour":"green"}`; err != nil ||
		string(kv.Value) != want {
		t.Errorf("got cluster record %s (error: %v), want %s", kv.Value, err, want)
	}
}

func testHistory(t *testing.T, r *Harness) {
	s := r.newStore(t, 0, store.Options{HistoryEpochs: 3})
	ctx := timeoutContext(t)
	put := func(e cluster.Epoch, n cluster.NodeName) {
		t.Helper()
		if err := s.PutHistory(ctx, e, n, fmt.Appendf(nil, "%d %s", e, n)); err != nil {
			t.Fatal(err)
		}
	}

	for _, e := range []cluster.Epoch{8, 9, 10, 11, 100} { // epochs sort numerically: 100 comes after 11
		put(e, "db2")
		put(e, "db1")
	}
	put(5, "db1") // a late write for an old epoch; the next write prunes it
	put(100, "db2")
	other := r.newStore(t, 1, store.Options{})
	if got, err := other.HistoryEpochs(ctx); err != nil || !slices.Equal(got, []cluster.Epoch{10, 11, 100}) {
		t.Errorf("unexpected history epochs: %v (error: %v)", got, err)
	}
	var got []string
	all, err := other.History(ctx)
	for _, p := range all {
		got = append(got, fmt.Sprintf("%d/%s=%s", p.Epoch, p.Node, p.Value))
	}
	if want := []string{"10/db1=10 db1", "10/db2=10 db2", "11/db1=11 db1", "11/db2=11 db2", "100/db1=100 db1",
		"100/db2=100 db2"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got history %q (error: %v), want %q", got, err, want)
	}
}

func testClusterIsolation(t *testing.T, r *Harness) {
	ctx := timeoutContext(t)
	mine := store.New(r.Backends[0], t.Name(), store.Options{})
	longer := store.New(r.Backends[0], t.Name()+"2", store.Options{})
	mustWrite(t)(longer.SwapRecord(ctx, 0, nil, newClusterRecord(9)))
	mustWrite(t)(longer.PutNodeFact(ctx, newNodeFact("db1", 9)))
	if got := mustSnapshot(t, mine); got.Record.Rev != 0 || len(got.Facts) != 0 {
		t.Errorf("the snapshot contains another cluster's values: %+v", got)
	}
	mustWrite(t)(mine.SwapRecord(ctx, 0, nil, newClusterRecord(1)))
}
