package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

const ms = cluster.Instant(time.Millisecond)

var testVoters = []cluster.NodeName{"db1", "db2", "db3"}

// newTestHolder returns the LeaseHolder of db1, which took the lease of epoch 7 at 1000 ms.
func newTestHolder(voters []cluster.NodeName) LeaseHolder {
	k := LeaseHolder{Self: "db1", Agent: "a", GateOpen: true, Settings: cluster.Settings{Lease: time.Second,
		RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond, Drift: 0.01, Margin: 10 * time.Millisecond}}
	k.SetDesiredLease(7, 70, voters)
	r := k.NextRenewal(1000 * ms)
	k.RecordRenewal(r.Epoch, 1000*ms, 1005*ms, 71)
	return k
}

func (k *LeaseHolder) grantFrom(t *testing.T, from cluster.NodeName, sent, now cluster.Instant) LeaseRenewalResult {
	t.Helper()
	q, whom := k.NextVoteRequest(sent, 0)
	if len(whom) == 0 {
		t.Fatalf("no vote request at %d", sent)
	}
	return k.RecordVote(from, q, sent, now, lease.VoteResponse{Granted: true})
}

func TestLeaseHolder_HoldsLeaseOnlyIfMajorityOfVotersGrantsIt(t *testing.T) {
	k := newTestHolder(testVoters)
	if k.Current.IsValid(7, 1006*ms) {
		t.Fatal("the lease is valid without any vote")
	}
	if r := k.NextRenewal(1010 * ms); r.Epoch != 0 {
		t.Error("the lease is written to the store again")
	}
	k.grantFrom(t, "db1", 1010*ms, 1010*ms)
	if k.Current.IsValid(7, 1011*ms) {
		t.Fatal("the lease is valid with one of three votes")
	}
	if kept := k.grantFrom(t, "db3", 1020*ms, 1030*ms); !kept.ExtendGate || k.Current.ExpiresAt != 2010*ms {
		t.Errorf("two votes, the first requested at 1010 ms: the lease lasts until %d", k.Current.ExpiresAt)
	}
	k.grantFrom(t, "db3", 1500*ms, 1501*ms)
	if k.Current.ExpiresAt != 2010*ms {
		t.Errorf("db1's last vote was requested at 1010 ms, but the lease lasts until %d", k.Current.ExpiresAt)
	}
	q, _ := k.NextVoteRequest(1600*ms, 0)
	k.RecordVote("db2", q, 1600*ms, 1601*ms, lease.VoteResponse{Why: "no"})
	if k.Current.ExpiresAt != 2010*ms {
		t.Errorf("a refusal extended the lease to %d", k.Current.ExpiresAt)
	}
	late := k.RecordVote("db2", q, 1600*ms, 2010*ms, lease.VoteResponse{Granted: true})
	if late.ExtendGate || k.Current.IsValid(7, 2010*ms) {
		t.Error("a grant after the expiry reopened the gate")
	}
}

// The gate may be open for as long as the store has granted the lease, so new voters must first
// grant at least that time.
func TestLeaseVoterChange_WaitsUntilNewVotersGrantRestOfCurrentLease(t *testing.T) {
	k := newTestHolder(nil)
	if k.Current.ExpiresAt != 2000*ms {
		t.Fatalf("the store has granted it until %d", k.Current.ExpiresAt)
	}
	if _, ok := k.PrepareLeaseVoterChange(testVoters, 70, 1100*ms); ok {
		t.Fatal("the change is allowed before any vote")
	}
	q, whom := k.NextVoteRequest(1100*ms, 0)
	if len(whom) != 3 || 1100*ms+cluster.Instant(q.Length) < 2000*ms {
		t.Fatalf("%v are asked for %s", whom, q.Length)
	}
	k.RecordVote("db1", q, 1100*ms, 1100*ms, lease.VoteResponse{Granted: true})
	k.RecordVote("db2", q, 1100*ms, 1102*ms, lease.VoteResponse{Granted: true})
	value, ok := k.PrepareLeaseVoterChange(testVoters, 70, 1103*ms)
	if !ok || value.Holder != "db1" || value.Epoch != 7 {
		t.Fatalf("the change is not allowed after a majority has voted: %+v, %t", value, ok)
	}

	// While the outcome of the swap is unknown, neither the store nor the voters alone can extend
	// the lease.
	k.RecordRenewal(7, 1200*ms, 1205*ms, 72)
	if k.Current.ExpiresAt != 2100*ms {
		t.Errorf("the store alone extended the lease to %d", k.Current.ExpiresAt)
	}
	k.RecordLeaseVoterChangeApplied(80, 1103*ms, 1210*ms)
	if kept := k.grantFrom(t, "db2", 1300*ms, 1301*ms); kept.ExtendGate {
		t.Error("db2's vote alone extended the lease")
	}
	if k.grantFrom(t, "db3", 1300*ms, 1301*ms); k.Current.ExpiresAt != 2300*ms {
		t.Errorf("two voters granted the lease, but it lasts until %d", k.Current.ExpiresAt)
	}
	if r := k.NextRenewal(1400 * ms); r.Epoch != 0 {
		t.Error("the lease is still renewed in the store")
	}
}

func TestLeaseVoterChange_IsAbandonedIfNewVotersDoNotRespond(t *testing.T) {
	k := newTestHolder(nil)
	k.PrepareLeaseVoterChange(testVoters, 70, 1100*ms)
	k.RecordRenewal(7, 1200*ms, 1205*ms, 72)
	if k.Current.ExpiresAt != 2000*ms {
		t.Fatalf("it lasts until %d", k.Current.ExpiresAt)
	}
	k.RecordRenewal(7, 1400*ms, 1405*ms, 73)
	if k.Current.ExpiresAt != 2400*ms {
		t.Errorf("a stalled change still limits the lease, which lasts until %d", k.Current.ExpiresAt)
	}
	if _, ok := k.PrepareLeaseVoterChange(testVoters, 70, 1500*ms); ok || k.pendingVoterChange != nil {
		t.Error("the change was retried immediately")
	}
}

// The swap to the store is itself a renewal. Until its outcome is known, votes do not extend the
// lease.
func TestLeaseVoterChange_FallsBackToLeaseInStore(t *testing.T) {
	k := newTestHolder(testVoters)
	k.grantFrom(t, "db1", 1010*ms, 1010*ms)
	k.grantFrom(t, "db2", 1010*ms, 1012*ms)
	if _, ok := k.PrepareLeaseVoterChange(nil, 70, 1600*ms); !ok {
		t.Fatal("the change to the store was not allowed")
	}
	k.grantFrom(t, "db1", 1650*ms, 1650*ms)
	k.grantFrom(t, "db2", 1650*ms, 1652*ms)
	if k.Current.ExpiresAt != 2010*ms {
		t.Errorf("votes extended the lease to %d although other nodes may already rely on the store", k.Current.ExpiresAt)
	}
	if kept := k.RecordLeaseVoterChangeApplied(80, 1600*ms, 1700*ms); !kept.ExtendGate || !kept.RenewNow || k.Current.ExpiresAt != 2600*ms {
		t.Errorf("it lasts until %d, and is renewed at once: %t", k.Current.ExpiresAt, kept.RenewNow)
	}
	k.SetDesiredLease(7, 70, testVoters) // the main loop has not seen the swap yet
	if r := k.NextRenewal(1750 * ms); r.Epoch != 7 || r.Record != 80 || r.Key != nil {
		t.Errorf("the next renewal is %+v", r)
	}
}

// The new agent requests votes for as long as the previous agent left the gate open.
func TestVoteRequest_AsksForLeaseAsLongAsThatOfPreviousAgent(t *testing.T) {
	k := LeaseHolder{Settings: cluster.Settings{Lease: time.Second}, Self: "db1", Agent: "new"}
	k.ObserveLeaseKey(lease.Observation{Rev: 60, Holder: "db1", Agent: "old", Length: 5 * time.Second, SeenAt: 1000 * ms})
	k.SetDesiredLease(7, 70, testVoters)
	r := k.NextRenewal(2000 * ms)
	if r.Key == nil || *r.Key != 60 || r.Lease.Length != 4*time.Second {
		t.Fatalf("unexpected renewal: %+v", r)
	}
	k.RecordRenewal(7, 2000*ms, 2001*ms, 71)
	if q, _ := k.NextVoteRequest(3000*ms, 0); q.Token != 71 || q.Length != 3*time.Second {
		t.Errorf("unexpected vote request: %+v", q)
	}
}

// A restarted voter has only the lease key to learn how long its earlier grant may last.
func TestLeaseVoterChange_WritesRequestedLeaseDurationToLeaseKey(t *testing.T) {
	const now = cluster.Instant(time.Hour)
	k := LeaseHolder{Self: "db1", Settings: cluster.Settings{Lease: 350 * time.Millisecond, Grace: 750 * time.Millisecond}}
	k.SetDesiredLease(1, 1, nil)
	k.RecordRenewal(1, now, now, 2)

	to := []cluster.NodeName{"db1", "db2", "db3"}
	k.PrepareLeaseVoterChange(to, 1, now)
	q, whom := k.NextVoteRequest(now, 0)
	for _, n := range whom {
		k.RecordVote(n, q, now, now, lease.VoteResponse{Granted: true})
	}
	if key, ok := k.PrepareLeaseVoterChange(to, 1, now); !ok || key.Length != k.Settings.Grace {
		t.Errorf("the key has length %s (%t), but the voters granted %s", key.Length, ok, q.Length)
	}
}

func TestLeaseRenewal_KeepsPreviousLeaseLengthUntilSteadyPhase(t *testing.T) {
	b := NewClusterCache()
	b.UpdateLease(cluster.Lease{Epoch: 2, Holder: "db2", Length: time.Second, PreviousLength: time.Minute}, 1, 1)
	handedOn := func(phase cluster.Phase) time.Duration {
		b.UpdateRecord(cluster.Record{Epoch: 2, Phase: phase}, b.RecordRev+1, 1)
		k := LeaseHolder{Self: "db1"}
		k.ObserveLeaseKey(b.Lease)
		k.SetDesiredLease(3, 9, []cluster.NodeName{"db1", "db2", "db3"})
		return k.NextRenewal(1).Lease.PreviousLength
	}
	if first, then := handedOn(cluster.PhasePromoting), handedOn(cluster.PhaseSteady); first != time.Minute || then != time.Second {
		t.Errorf("%s, then %s; want a minute, then a second", first, then)
	}
}
