package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

const ms = cluster.Instant(time.Millisecond)

var voters = []cluster.NodeName{"db1", "db2", "db3"}

// holder is db1's keeper, which has taken the lease of epoch 7 at 1000 ms.
func holder(voters []cluster.NodeName) Keeper {
	k := Keeper{Self: "db1", Agent: "a", Open: true, Settings: cluster.Settings{Lease: time.Second,
		RenewInterval: 250 * time.Millisecond, StoreTimeout: 125 * time.Millisecond, Drift: 0.01, Margin: 10 * time.Millisecond}}
	k.Want(7, 70, voters)
	r := k.Next(1000 * ms)
	k.Renewed(r.Epoch, 1000*ms, 1005*ms, 71)
	return k
}

func (k *Keeper) hears(t *testing.T, from cluster.NodeName, sent, now cluster.Instant) Kept {
	t.Helper()
	q, whom := k.Asks(sent, 0)
	if len(whom) == 0 {
		t.Fatalf("nobody is asked at %d", sent)
	}
	return k.Answered(from, q, sent, now, lease.VoteResponse{Granted: true})
}

func TestTheLeaseIsWhatAMajorityHasGranted(t *testing.T) {
	k := holder(voters)
	if k.Held.IsValid(7, 1006*ms) {
		t.Fatal("it is held although no voter has been asked")
	}
	if r := k.Next(1010 * ms); r.Epoch != 0 {
		t.Error("it is written into the store once more")
	}
	k.hears(t, "db1", 1010*ms, 1010*ms)
	if k.Held.IsValid(7, 1011*ms) {
		t.Fatal("it is held by one vote of three")
	}
	if kept := k.hears(t, "db3", 1020*ms, 1030*ms); !kept.Extend || k.Held.Until != 2010*ms {
		t.Errorf("two have granted it, the first upon an ask of 1010, and it lasts until %d", k.Held.Until)
	}
	k.hears(t, "db3", 1500*ms, 1501*ms)
	if k.Held.Until != 2010*ms {
		t.Errorf("db1 was asked last at 1010, and it lasts until %d", k.Held.Until)
	}
	q, _ := k.Asks(1600*ms, 0)
	k.Answered("db2", q, 1600*ms, 1601*ms, lease.VoteResponse{Why: "no"})
	if k.Held.Until != 2010*ms {
		t.Errorf("a refusal prolongs it until %d", k.Held.Until)
	}
	late := k.Answered("db2", q, 1600*ms, 2010*ms, lease.VoteResponse{Granted: true})
	if late.Extend || k.Held.IsValid(7, 2010*ms) {
		t.Error("an answer that comes after its end opens the gate again")
	}
}

// TestOthersKeepTheLeaseOnlyOnceTheyKnowWhatTheKernelWasTold: the gate may be open for what the store has granted.
func TestOthersKeepTheLeaseOnlyOnceTheyKnowWhatTheKernelWasTold(t *testing.T) {
	k := holder(nil)
	if k.Held.Until != 2000*ms {
		t.Fatalf("the store has granted it until %d", k.Held.Until)
	}
	if _, ok := k.Change(voters, 70, 1100*ms); ok {
		t.Fatal("voters keep it who were never asked")
	}
	q, whom := k.Asks(1100*ms, 0)
	if len(whom) != 3 || 1100*ms+cluster.Instant(q.Length) < 2000*ms {
		t.Fatalf("%v are asked for %s", whom, q.Length)
	}
	k.Answered("db1", q, 1100*ms, 1100*ms, lease.VoteResponse{Granted: true})
	k.Answered("db2", q, 1100*ms, 1102*ms, lease.VoteResponse{Granted: true})
	value, ok := k.Change(voters, 70, 1103*ms)
	if !ok || value.Holder != "db1" || value.Epoch != 7 {
		t.Fatalf("a majority has granted it: %+v, %t", value, ok)
	}

	// While nobody knows what became of the swap, one word alone prolongs nothing.
	k.Renewed(7, 1200*ms, 1205*ms, 72)
	if k.Held.Until != 2100*ms {
		t.Errorf("the store's word alone prolongs it until %d", k.Held.Until)
	}
	k.Changed(80, 1103*ms, 1210*ms)
	if kept := k.hears(t, "db2", 1300*ms, 1301*ms); kept.Extend {
		t.Error("db2's alone prolongs it")
	}
	if k.hears(t, "db3", 1300*ms, 1301*ms); k.Held.Until != 2300*ms {
		t.Errorf("two voters have granted it, and it lasts until %d", k.Held.Until)
	}
	if r := k.Next(1400 * ms); r.Epoch != 0 {
		t.Error("it is renewed in the store")
	}
}

func TestAChangeWhoseVotersDoNotAnswerIsGivenUp(t *testing.T) {
	k := holder(nil)
	k.Change(voters, 70, 1100*ms)
	k.Renewed(7, 1200*ms, 1205*ms, 72)
	if k.Held.Until != 2000*ms {
		t.Fatalf("it lasts until %d", k.Held.Until)
	}
	k.Renewed(7, 1400*ms, 1405*ms, 73)
	if k.Held.Until != 2400*ms {
		t.Errorf("the lease suffers from a change that comes to nothing: it lasts until %d", k.Held.Until)
	}
	if _, ok := k.Change(voters, 70, 1500*ms); ok || k.change != nil {
		t.Error("it is tried again at once")
	}
}

// TestBackToTheStore: the swap is a renewal, and until it is known nothing is prolonged.
func TestBackToTheStore(t *testing.T) {
	k := holder(voters)
	k.hears(t, "db1", 1010*ms, 1010*ms)
	k.hears(t, "db2", 1010*ms, 1012*ms)
	if _, ok := k.Change(nil, 70, 1600*ms); !ok {
		t.Fatal("the store may not keep it")
	}
	k.hears(t, "db1", 1650*ms, 1650*ms)
	k.hears(t, "db2", 1650*ms, 1652*ms)
	if k.Held.Until != 2010*ms {
		t.Errorf("others may go by the store's word already, and it lasts until %d", k.Held.Until)
	}
	if kept := k.Changed(80, 1600*ms, 1700*ms); !kept.Extend || !kept.Renew || k.Held.Until != 2600*ms {
		t.Errorf("it lasts until %d, and is renewed at once: %t", k.Held.Until, kept.Renew)
	}
	k.Want(7, 70, voters) // the loop has not heard of it yet
	if r := k.Next(1750 * ms); r.Epoch != 7 || r.Record != 80 || r.Key != nil {
		t.Errorf("the next renewal is %+v", r)
	}
}

// TestAReplacedAgentsSuccessorHasTheVotersWait: they are asked for as long as the gate was left open.
func TestAReplacedAgentsSuccessorHasTheVotersWait(t *testing.T) {
	k := Keeper{Settings: cluster.Settings{Lease: time.Second}, Self: "db1", Agent: "new"}
	k.Saw(lease.Observation{Rev: 60, Holder: "db1", Agent: "old", Length: 5 * time.Second, SeenAt: 1000 * ms})
	k.Want(7, 70, voters)
	r := k.Next(2000 * ms)
	if r.Key == nil || *r.Key != 60 || r.Lease.Length != 4*time.Second {
		t.Fatalf("it takes the lease by %+v", r)
	}
	k.Renewed(7, 2000*ms, 2001*ms, 71)
	if q, _ := k.Asks(3000*ms, 0); q.Token != 71 || q.Length != 3*time.Second {
		t.Errorf("it asks for %+v", q)
	}
}

// A voter that restarts has only the key to tell for how long it may have granted the lease.
func TestTheKeySaysAllThatNewVotersWereAskedFor(t *testing.T) {
	const now = cluster.Instant(time.Hour)
	k := Keeper{Self: "db1", Settings: cluster.Settings{Lease: 350 * time.Millisecond, Grace: 750 * time.Millisecond}}
	k.Want(1, 1, nil)
	k.Renewed(1, now, now, 2)

	to := []cluster.NodeName{"db1", "db2", "db3"}
	k.Change(to, 1, now)
	q, whom := k.Asks(now, 0)
	for _, n := range whom {
		k.Answered(n, q, now, now, lease.VoteResponse{Granted: true})
	}
	if key, ok := k.Change(to, 1, now); !ok || key.Length != k.Settings.Grace {
		t.Errorf("the key says %s (%t), and they have granted %s", key.Length, ok, q.Length)
	}
}

func TestAnEarlierLeaseIsHandedOnUntilAnEpochIsSteady(t *testing.T) {
	b := NewBoard()
	b.SawLease(cluster.Lease{Epoch: 2, Holder: "db2", Length: time.Second, PreviousLength: time.Minute}, 1, 1)
	handedOn := func(phase cluster.Phase) time.Duration {
		b.SawRecord(cluster.Record{Epoch: 2, Phase: phase}, b.RecordRev+1, 1)
		k := Keeper{Self: "db1"}
		k.Saw(b.Lease)
		k.Want(3, 9, []cluster.NodeName{"db1", "db2", "db3"})
		return k.Next(1).Lease.PreviousLength
	}
	if first, then := handedOn(cluster.PhasePromoting), handedOn(cluster.PhaseSteady); first != time.Minute || then != time.Second {
		t.Errorf("%s, then %s; want a minute, then a second", first, then)
	}
}
