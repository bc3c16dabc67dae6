package leasekeeper

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestPrepareVoterChange_DoesNotRepeatVoteRequestAtOnce(t *testing.T) {
	k := &Renewer{holder: node.LeaseHolder{Settings: cluster.Settings{RenewInterval: time.Hour}, Self: "db1"},
		requestVotesNow: make(chan struct{}, 10)}
	for range cap(k.requestVotesNow) {
		if _, ok := k.PrepareVoterChange([]cluster.NodeName{"db1", "db2", "db3"}, 1); ok {
			t.Fatal("the change is allowed before any vote")
		}
	}
	if n := len(k.requestVotesNow); n != 1 {
		t.Errorf("%d vote requests were triggered, want 1", n)
	}
}

// Without a desired lease, Run waits for the agent's common tick. A promotion must not wait for that tick.
func TestRenewer_AcquiresLeaseWithoutWaitingForTick(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var writes atomic.Int64
		s := cluster.Settings{Lease: 4 * time.Hour, RenewInterval: time.Hour, StoreTimeout: time.Hour}
		k := NewRenewer(node.LeaseHolder{Settings: s, Self: "db1"}, RenewerOptions{OnRenewed: func(cluster.Instant) {},
			Renew: func(context.Context, node.LeaseRenewal) (cluster.Revision, error) {
				return cluster.Revision(writes.Add(1)), nil
			}})
		go k.Run(t.Context())
		synctest.Wait()
		if n := writes.Load(); n != 0 {
			t.Fatalf("%d lease writes without a desired lease", n)
		}
		k.SetDesiredEpoch(1, &node.ClusterCache{RecordRev: 1})
		synctest.Wait()
		if !k.HeldLease().IsValid(1, clock.Now()) {
			t.Errorf("the lease is not held after %d writes", writes.Load())
		}
	})
}

// The next agent may take longer to start than a short lease lasts.
func TestAgentRestart_ExtendsLeaseBeforehand(t *testing.T) {
	s := cluster.Settings{Lease: restartLeaseDuration * 3 / 4, RenewInterval: 100 * time.Millisecond, StoreTimeout: time.Second, HeartbeatInterval: time.Second}
	var rev atomic.Int64
	k := NewRenewer(node.LeaseHolder{Settings: s, Self: "db1"}, RenewerOptions{Log: slog.New(slog.DiscardHandler),
		Renew: func(context.Context, node.LeaseRenewal) (cluster.Revision, error) {
			return cluster.Revision(rev.Add(1)), nil
		},
		RequestVote: func(_ cluster.NodeName, _ lease.VoteRequest, onResponse func(lease.VoteResponse)) {
			onResponse(lease.VoteResponse{Granted: true})
		},
		StoreDowntime: func(cluster.Instant) time.Duration { return 0 }, OnRenewed: func(cluster.Instant) {}, OnLateRenewal: func(string) {}})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { k.Run(t.Context()) })
	running.Go(func() { k.RunRenewalsByVoters(t.Context()) })

	k.SetDesiredEpoch(1, &node.ClusterCache{Record: cluster.Record{Voters: []cluster.NodeName{"db1", "db2", "db3"}}, RecordRev: 1})
	for !k.HeldLease().IsValid(1, clock.Now()) {
		time.Sleep(time.Millisecond)
	}

	began := clock.Now()
	if err := k.ExtendForRestart(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if lasts := k.HeldLease().ExpiresAt.Sub(began); lasts < restartLeaseDuration {
		t.Errorf("the lease lasts %s, want %s", lasts, restartLeaseDuration)
	}
}

// Each renewal states the holder's lease length, and the other nodes wait at least that long.
func TestLeaseRenewal_IncludesLeaseDurationOfPrimary(t *testing.T) {
	s := cluster.Settings{Lease: time.Second, RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond}
	k, cache := NewRenewer(node.LeaseHolder{Settings: s, Self: "db1"}, RenewerOptions{}), node.NewClusterCache()
	k.SetDesiredEpoch(5, &node.ClusterCache{RecordRev: 51})
	if sent := k.nextRenewal().Lease; sent.Length != time.Second {
		t.Errorf("the renewal has length %s, want 1s", sent.Length)
	}
	cache.UpdateLease(cluster.Lease{Epoch: 5, Holder: "db2", Length: 10 * time.Second}, 90, clock.Now())
	if got := cache.Lease.Length; got != 10*time.Second {
		t.Errorf("after a renewal for 10 s, the node waits %s", got)
	}
}

func TestRenewer_PublishesLeaseWithoutLocking(t *testing.T) {
	settings := cluster.Settings{Lease: time.Second, RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond}
	k := NewRenewer(node.LeaseHolder{Settings: settings, Self: "db1"}, RenewerOptions{
		Renew:          func(context.Context, node.LeaseRenewal) (cluster.Revision, error) { return 60, nil },
		ExtendInKernel: func(context.Context, cluster.Instant) error { return nil },
		OnRenewed:      func(cluster.Instant) {}, Log: slog.New(slog.DiscardHandler)})
	k.SetDesiredEpoch(5, &node.ClusterCache{RecordRev: 51})
	before := clock.Now()
	k.renewOnce(t.Context(), k.nextRenewal())
	s := k.PublishedState()
	if s.Epoch != 5 || s.GateOpen || s.Until < before.Add(time.Second) {
		t.Errorf("after a renewal: %+v", s)
	}
	if err := k.OpenGate(t.Context(), 5); err != nil || !k.PublishedState().GateOpen {
		t.Errorf("after opening: %+v, %v", k.PublishedState(), err)
	}
	k.mu.Lock() // while the gate is being extended, for instance
	s = k.PublishedState()
	k.mu.Unlock()
	if !s.GateOpen {
		t.Errorf("while the lock is held: %+v", s)
	}
	k.OnGateClosed()
	if k.PublishedState().GateOpen {
		t.Error("the gate is shown as open after it was closed")
	}
	k.RevokeLease(5)
	if s := k.PublishedState(); s.Until != 0 || s.GateOpen {
		t.Errorf("after the fence: %+v", s)
	}
}
