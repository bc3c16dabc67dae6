package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

func TestARenewalWithoutAnAnswerIsNotTheLastForLong(t *testing.T) {
	k := Keeper{Settings: cluster.Settings{Lease: 800 * time.Millisecond, RenewInterval: 200 * time.Millisecond,
		StoreTimeout: 100 * time.Millisecond}, Self: "db1"}
	start := cluster.Instant(time.Hour)
	due := func(after time.Duration) time.Duration { return k.Due(start.Add(after)) }
	k.Want(1, 7, nil)
	r := k.Next(start)
	k.Renewed(r.Epoch, start, start.Add(time.Millisecond), 8)
	if got := due(10 * time.Millisecond); got != 90*time.Millisecond {
		t.Errorf("after one that was accepted the next can wait %s, want half of Renew in all", got)
	}
	k.Next(start.Add(100 * time.Millisecond))
	if got := due(150 * time.Millisecond); got > 0 {
		t.Errorf("after one without an answer the next can wait %s", got)
	}
	k.Next(start.Add(1700 * time.Millisecond))
	if got := due(1700 * time.Millisecond); got != 200*time.Millisecond {
		t.Errorf("once two leases are over the next can wait %s, want Renew", got)
	}
}

// TestAnEarlierAgentsLongerLeaseIsCovered: it left the gate open for 5 s, and this one's
// leases last 1 s. The others must not conclude from them that the gate is shut.
func TestAnEarlierAgentsLongerLeaseIsCovered(t *testing.T) {
	start := cluster.Instant(time.Hour)
	for name, tt := range map[string]struct {
		agent string
		after time.Duration
		want  time.Duration
	}{
		"while the old one lasts":   {"old", 2 * time.Second, 3 * time.Second},
		"when it is nearly over":    {"old", 4500 * time.Millisecond, time.Second},
		"an own one hides nothing":  {"new", 2 * time.Second, time.Second},
		"what is over for a minute": {"old", time.Minute, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			k := Keeper{Settings: cluster.Settings{Lease: time.Second}, Self: "db1", Agent: "new"}
			k.Saw(lease.Observation{Holder: "db1", Agent: tt.agent, Length: 5 * time.Second, SeenAt: start})
			k.Want(1, 7, nil)
			if got := k.Next(start.Add(tt.after)).Lease.Length; got != tt.want {
				t.Errorf("the renewal has others wait for %s, want %s", got, tt.want)
			}
		})
	}
}

func TestALeaseIsProlongedOnlyForWhatTheOthersWaitFor(t *testing.T) {
	k := Keeper{Settings: cluster.Settings{Lease: time.Second}, Self: "db1", Open: true}
	start := cluster.Instant(time.Hour)
	until := start.Add(5 * time.Second)
	k.Want(1, 7, nil)
	k.Renewed(1, start, start, 8)
	if k.Prolong(1, until, start) {
		t.Error("it was prolonged although the others count on one second")
	}
	k.Cover(until)
	if !k.Prolong(1, until, start) || k.Held.Until != until {
		t.Errorf("it lasts until %d, want %d", k.Held.Until, until)
	}
	k.Renewed(1, start.Add(time.Second), start.Add(time.Second), 9)
	if k.Held.Until != until {
		t.Error("the next renewal cut it short")
	}
	if k.Prolong(1, until.Add(time.Second), until) {
		t.Error("it was prolonged after its end")
	}
}

func TestTheLeastThatWasLeftOfTheLease(t *testing.T) {
	k := Keeper{Settings: cluster.Settings{Lease: time.Second}, Self: "db1"}
	start := cluster.Instant(time.Hour)
	k.Want(1, 7, nil)
	for i, at := range []time.Duration{0, 200 * time.Millisecond, 900 * time.Millisecond, 1100 * time.Millisecond} {
		k.Renewed(1, start.Add(at), start.Add(at), cluster.Revision(8+i))
	}
	for after, want := range map[time.Duration]time.Duration{
		time.Second: 300 * time.Millisecond, time.Minute: 300 * time.Millisecond, 3 * time.Minute: 0,
	} {
		if got := k.Lowest(start.Add(after)); got != want {
			t.Errorf("after %s: %s, want %s", after, got, want)
		}
	}
}

// The lease of the agent before runs out meanwhile, and with it the term of a healthy primary.
func TestARestartedAgentRepeatsItsFirstRenewalSoon(t *testing.T) {
	k := Keeper{Settings: cluster.Settings{Lease: 800 * time.Millisecond, RenewInterval: 200 * time.Millisecond,
		StoreTimeout: 100 * time.Millisecond}, Self: "db1"}
	start := cluster.Instant(time.Hour)
	k.Want(1, 7, nil)
	k.Next(start)
	if got := k.Due(start.Add(k.Retry())); got > 0 {
		t.Errorf("after a first one without an answer the next can wait %s", got)
	}
}
