package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/cluster/clustertest"
	"github.com/baton-db/baton/internal/core/lease"
)

// The kinds of stored value that the fuzzer can corrupt.
const (
	corruptRecord = iota
	corruptLease
	corruptPrimaryFact
	corruptReplicaFact
	corruptView
	corruptRequest
	corruptKindCount
)

func mustEncode[T cluster.Record | cluster.Lease | cluster.Fact | cluster.View | cluster.Request](t testing.TB,
	v T) []byte {
	t.Helper()
	b, err := cluster.Encode(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FuzzNext_OneCorruptValue checks that, for any single stored value, the decision does not panic
// and produces a record that others can decode. It also checks that the report of a single node
// other than the primary never ends an epoch.
func FuzzNext_OneCorruptValue(f *testing.F) {
	healthy := newWorld()
	promoted := newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-120"))
	handoff := newWorld(inPhase(cluster.PhaseHandoff, time.Second), editRecord(func(r *cluster.Record) { r.Candidate = "db2" }))
	view := cluster.View{Schema: 1, Observer: "db3",
		Nodes: map[cluster.NodeName]cluster.NodeView{"db1": {Server: cluster.HealthResult{State: cluster.HealthDown},
			Port: cluster.HealthResult{State: cluster.HealthDown}}}}
	for kind, seeds := range map[int][][]byte{
		corruptRecord:      {mustEncode(f, healthy.Record), mustEncode(f, promoted.Record), mustEncode(f, handoff.Record)},
		corruptLease:       {mustEncode(f, cluster.Lease{SchemaVersion: 1, Epoch: 5, Holder: "db1", Agent: "a-db1", Length: time.Second})},
		corruptPrimaryFact: {mustEncode(f, healthy.Facts["db1"].Value)},
		corruptReplicaFact: {mustEncode(f, healthy.Facts["db2"].Value), mustEncode(f, promoted.Facts["db2"].Value)},
		corruptView:        {mustEncode(f, view)},
		corruptRequest: {mustEncode(f, cluster.Request{SchemaVersion: 1, ID: "r1", Kind: cluster.RequestSwitchover,
			To: "db2", By: "ann", Epoch: 5}),
			mustEncode(f, cluster.Request{SchemaVersion: 1, ID: "r1", Kind: cluster.RequestFailover, Force: true, By: "ann"})},
	} {
		for _, seed := range seeds {
			for _, odd := range clustertest.Corruptions(seed) {
				f.Add(kind, odd)
			}
		}
	}

	f.Fuzz(func(t *testing.T, kind int, b []byte) {
		for _, w := range []World{newWorld(), newWorld(seenFrom("db1")),
			newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-120")),
			newWorld(inPhase(cluster.PhaseHandoff, time.Second), editRecord(func(r *cluster.Record) { r.Candidate = "db2" })),
			newWorld(inPhase(cluster.PhasePromoting, time.Second)), newWorld(func(w *World) { w.RecordRev = 0 })} {
			if !injectValue(&w, ((kind%corruptKindCount)+corruptKindCount)%corruptKindCount, b) {
				return // the value cannot be decoded, so package node would keep the old one
			}
			checkDecision(t, w, kind, b)
		}
	})
}

// injectValue decodes b and puts it into the world, as if it came from the store. It reports
// whether b could be decoded.
func injectValue(w *World, kind int, b []byte) bool {
	at := testNow.Add(-50 * time.Millisecond)
	var err error
	switch kind {
	case corruptRecord:
		w.Record, err = cluster.DecodeRecord(b)
		w.RecordRev = 51
	case corruptLease:
		var l cluster.Lease
		l, err = cluster.DecodeLease(b)
		w.Lease = lease.Observation{Rev: 91, Holder: l.Holder, Epoch: l.Epoch, Agent: l.Agent, Length: l.Length, SeenAt: at}
	case corruptPrimaryFact, corruptReplicaFact:
		var f cluster.Fact
		f, err = cluster.DecodeFact(b)
		w.Facts[map[int]cluster.NodeName{corruptPrimaryFact: "db1", corruptReplicaFact: "db2"}[kind]] = ObservedValue[cluster.Fact]{
			Value: f, Rev: 92, At: at, ProgressAt: at}

	case corruptView:
		var v cluster.View
		v, err = cluster.DecodeView(b)
		w.Views["db3"] = ObservedValue[cluster.View]{Value: v, Rev: 92, At: at}
	case corruptRequest:
		var q cluster.Request
		q, err = cluster.DecodeRequest(b)
		w.Requests = []ObservedValue[cluster.Request]{{Value: q, Rev: 92, At: at}}
	}
	return err == nil
}

func checkDecision(t *testing.T, w World, kind int, b []byte) {
	t.Helper()
	out := Next(w, testNow)
	ForecastFailover(w, testNow)
	Explain(w, testNow)
	next := out.Next
	if next == nil {
		return
	}
	if _, err := cluster.DecodeRecord(mustEncode(t, *next)); err != nil {
		t.Fatalf("%s\nled to a record that cannot be read: %v\n%+v", b, err, *next)
	}
	ended := next.Epoch != w.Record.Epoch
	if w.RecordRev != 0 && ended && (next.Epoch != w.Record.Epoch+1 || out.LeaseRev == nil ||
		*out.LeaseRev != w.Lease.Rev) {
		t.Fatalf("%s\nled from epoch %d to %d with the guard %v", b, w.Record.Epoch, next.Epoch, out.LeaseRev)
	}
	byOne := kind == corruptLease || kind == corruptReplicaFact || kind == corruptView
	if byOne && ended && w.Record.Phase == cluster.PhaseSteady && w.RecordRev != 0 {
		t.Fatalf("%s\nended an epoch by itself: %s, %s", b, out.Why, out.Detail)
	}
}
