package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestRecordSwap_KeepsConditionsOfDecision(t *testing.T) {
	steady, handoff, leaseRev := steadyRecord(6, "db2"), steadyRecord(6, "db2"), new(cluster.Revision(51))
	handoff.Phase, handoff.Request, handoff.Candidate = cluster.PhaseHandoff, "switch", "db3"
	world := decide.World{RecordRev: 50, Requests: []decide.ObservedValue[cluster.Request]{{Value: cluster.Request{ID: "switch"}, Rev: 52}}}
	for want, out := range map[string]decide.Outcome{
		"record=50 -> pause record":                     {Next: &steady, DoneRequests: []string{"pause"}},
		"lease=51 record=50 -> record":                  {Next: &steady, LeaseRev: leaseRev},
		"lease=51 record=50 switch=52 -> record switch": {Next: &handoff, LeaseRev: leaseRev},
		"lease=51 record=50 -> lease record":            {Next: &steady, LeaseRev: leaseRev, ChangesVoters: true},
	} {
		for _, result := range []error{nil, store.ErrConflict, store.ErrOutcomeUnknown} {
			w, isFinished := newWiredAgent(t).start(), false
			w.loop.drainEvents(w.events)
			p, began := w.loop.swapper, w.clock()
			swap := p.swap
			p.swap = func(ctx context.Context, s recordSwapRequest) (cluster.Revision, error) {
				w.advance(time.Second)
				return swap(ctx, s)
			}
			p.prepareVoterChange = func([]cluster.NodeName, cluster.Revision) (cluster.Lease, bool) {
				return cluster.Lease{SchemaVersion: cluster.SchemaVersion, Epoch: 6, Holder: "db1"}, true
			}
			p.finishVoterChange = func(_ context.Context, _ cluster.Epoch, _ cluster.Revision, sent cluster.Instant, err error) {
				isFinished = sent == began && errors.Is(err, result)
			}
			w.backend.err = result
			p.startCompareAndSwap(t.Context(), out, world)
			(<-w.events)(w.loop)
			if got := w.backend.last.Load(); got != want {
				t.Errorf("got the transaction %q, want %q", got, want)
			}
			if epoch := w.loop.node.Cache.Record.Epoch; (epoch == 6) != (result == nil) || isFinished != out.ChangesVoters {
				t.Errorf("%s with result %v: epoch %d; the renewer has the result and the send time: %t", want, result, epoch, isFinished)
			}
		}
	}
}

func TestRecordSwap_ChangesNoVotersWithoutTheirGrants(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		p := newWiredAgent(t).start().loop.swapper
		p.swap = func(context.Context, recordSwapRequest) (cluster.Revision, error) {
			t.Error("the record is written")
			return 0, store.ErrConflict
		}
		p.startCompareAndSwap(t.Context(), decide.Outcome{Next: new(steadyRecord(5, "db1")), ChangesVoters: true}, decide.World{})
		synctest.Wait()
	})
}

func TestLeaseWrite_KeepsConditionsOfRenewal(t *testing.T) {
	w, key := newWiredAgent(t).start(), new(cluster.Revision(51))
	for want, r := range map[string]node.LeaseRenewal{
		"record=50 -> lease":                 {},
		"lease=51 record=50 -> lease":        {Key: key},
		"lease=51 record=50 -> lease record": {Key: key, RewriteRecord: new(steadyRecord(5, "db1"))},
	} {
		r.Record, r.Lease, w.backend.err = 50, cluster.Lease{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Holder: "db1"}, store.ErrConflict
		if _, err := renewLease(t.Context(), w.environment, w.store, r); !errors.Is(err, store.ErrConflict) || w.backend.last.Load() != want {
			t.Errorf("got the transaction %q and %v, want %q and a conflict", w.backend.last.Load(), err, want)
		}
	}
}

func TestLeaseInExternalStore_NamesAgentAndIsolationLimit(t *testing.T) {
	w := newWiredAgent(t).start().load(snapshotOf(steadyRecord(5, "db1")))
	w.loop.renewer.SetDesiredEpoch(5, &w.loop.node.Cache)
	w.startGoroutine(func() { w.loop.renewer.Run(t.Context()) })
	<-w.loop.renewer.LeaseChanged()
	if got, err := cluster.DecodeLease(w.backend.leaseValue.Load().([]byte)); err != nil || got.IsolationLimit == 0 || got.Agent != w.loop.node.Agent {
		t.Errorf("got the lease %+v, %v", got, err)
	}
}

func TestPublisher_ConfirmsOnlyStoredValuesAndRetriesNewest(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		results, confirmed := make(chan error), make(chan int, 3)
		p := newStoreValuePublisher(time.Second, func(context.Context, int) (cluster.Revision, error) { return 1, <-results },
			func(v int, _ cluster.Revision) { confirmed <- v })
		go p.run(t.Context())
		p.put(1)
		synctest.Wait()
		p.put(2)
		for _, err := range []error{errFakeHost, errFakeHost, nil} {
			results <- err
		}
		if got := <-confirmed; got != 2 {
			t.Errorf("value %d counts as stored", got)
		}
	})
}
