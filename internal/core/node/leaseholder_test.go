package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

func TestLeaseHolder_RetriesUnansweredRenewal(t *testing.T) {
	k := LeaseHolder{Settings: cluster.Settings{Lease: 800 * time.Millisecond, RenewInterval: 200 * time.Millisecond,
		StoreTimeout: 100 * time.Millisecond}, Self: "db1"}
	start := cluster.Instant(time.Hour)
	due := func(after time.Duration) time.Duration { return k.TimeToNextLeaseWrite(start.Add(after)) }
	k.SetDesiredLease(1, 7, nil)
	r := k.NextRenewal(start)
	k.RecordRenewal(r.Epoch, start, start.Add(time.Millisecond), 8)
	if got := due(10 * time.Millisecond); got != 90*time.Millisecond {
		t.Errorf("after an accepted write the next is due in %s, want 90ms", got)
	}
	k.NextRenewal(start.Add(100 * time.Millisecond))
	if got := due(150 * time.Millisecond); got > 0 {
		t.Errorf("after a write without a response the next is due in %s, want immediately", got)
	}
	k.NextRenewal(start.Add(1700 * time.Millisecond))
	if got := due(1700 * time.Millisecond); got != 200*time.Millisecond {
		t.Errorf("after two leases the next write is due in %s, want RenewInterval", got)
	}
}

// The previous agent left the gate open for 5 s, and this agent's leases last 1 s. The other nodes
// must not conclude from them that the gate is closed.
func TestLeaseHolder_FirstLeaseOutlastsLeaseOfPreviousAgent(t *testing.T) {
	start := cluster.Instant(time.Hour)
	for name, tt := range map[string]struct {
		agent string
		after time.Duration
		want  time.Duration
	}{
		"the old lease is still valid":         {"old", 2 * time.Second, 3 * time.Second},
		"the old lease has nearly expired":     {"old", 4500 * time.Millisecond, time.Second},
		"the agent's own lease needs no cover": {"new", 2 * time.Second, time.Second},
		"the old lease expired long ago":       {"old", time.Minute, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			k := LeaseHolder{Settings: cluster.Settings{Lease: time.Second}, Self: "db1", Agent: "new"}
			k.ObserveLeaseKey(lease.Observation{Holder: "db1", Agent: tt.agent, Length: 5 * time.Second, SeenAt: start})
			k.SetDesiredLease(1, 7, nil)
			if got := k.NextRenewal(start.Add(tt.after)).Lease.Length; got != tt.want {
				t.Errorf("got lease length %s, want %s", got, tt.want)
			}
		})
	}
}

func TestLeaseHolder_ExtendsLeaseOnlyAsFarAsRequested(t *testing.T) {
	k := LeaseHolder{Settings: cluster.Settings{Lease: time.Second}, Self: "db1", GateOpen: true}
	start := cluster.Instant(time.Hour)
	until := start.Add(5 * time.Second)
	k.SetDesiredLease(1, 7, nil)
	k.RecordRenewal(1, start, start, 8)
	if k.ExtendLeaseTo(1, until, start) {
		t.Error("the lease was extended although the other nodes wait only one second")
	}
	k.RequireLeaseToLastUntil(until)
	if !k.ExtendLeaseTo(1, until, start) || k.Current.ExpiresAt != until {
		t.Errorf("it lasts until %d, want %d", k.Current.ExpiresAt, until)
	}
	k.RecordRenewal(1, start.Add(time.Second), start.Add(time.Second), 9)
	if k.Current.ExpiresAt != until {
		t.Error("the next renewal shortened the lease")
	}
	if k.ExtendLeaseTo(1, until.Add(time.Second), until) {
		t.Error("the lease was extended after it had expired")
	}
}

func TestLeaseHolder_TracksMinimumTimeLeftAtRenewal(t *testing.T) {
	k := LeaseHolder{Settings: cluster.Settings{Lease: time.Second}, Self: "db1"}
	start := cluster.Instant(time.Hour)
	k.SetDesiredLease(1, 7, nil)
	for i, at := range []time.Duration{0, 200 * time.Millisecond, 900 * time.Millisecond, 1100 * time.Millisecond} {
		k.RecordRenewal(1, start.Add(at), start.Add(at), cluster.Revision(8+i))
	}
	for after, want := range map[time.Duration]time.Duration{
		time.Second: 300 * time.Millisecond, time.Minute: 300 * time.Millisecond, 3 * time.Minute: 0,
	} {
		if got := k.MinTimeLeftAtRenewal(start.Add(after)); got != want {
			t.Errorf("after %s: %s, want %s", after, got, want)
		}
	}
}

// Without a quick retry, the previous agent's lease would expire and end the epoch of a healthy
// primary.
func TestLeaseHolder_RetriesFirstRenewalQuickly(t *testing.T) {
	k := LeaseHolder{Settings: cluster.Settings{Lease: 800 * time.Millisecond, RenewInterval: 200 * time.Millisecond,
		StoreTimeout: 100 * time.Millisecond}, Self: "db1"}
	start := cluster.Instant(time.Hour)
	k.SetDesiredLease(1, 7, nil)
	k.NextRenewal(start)
	if got := k.TimeToNextLeaseWrite(start.Add(k.RetryInterval())); got > 0 {
		t.Errorf("after a first write without a response the next is due in %s, want immediately", got)
	}
}
