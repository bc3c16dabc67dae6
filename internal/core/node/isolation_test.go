package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// holdLease runs a keeper for a minute. It returns how long it held the lease and how often a renewal was late.
func holdLease(k *Keeper, granting []cluster.NodeName, storeAnswers bool) (held time.Duration, late int) {
	const start, step = cluster.Instant(time.Hour), 100 * time.Millisecond
	k.Settings, k.Self = cluster.Settings{Lease: 2 * time.Second, RenewInterval: 500 * time.Millisecond, HeartbeatInterval: time.Second}, "db1"
	k.Want(1, 7, []cluster.NodeName{"db1", "db2", "db3"})
	rev := cluster.Revision(8)
	for ; held < time.Minute; held += step {
		now := start.Add(held)
		if (held == 0 || k.Due(now) <= 0 && storeAnswers) && k.Next(now).Epoch != 0 {
			rev++
			k.Renewed(1, now, now, rev)
		}
		q, _ := k.Asks(now, 0)
		for _, v := range granting {
			k.Answered(v, q, now, now, lease.VoteResponse{Granted: true})
		}
		if !k.Held.IsValid(1, now) {
			break
		}
	}
	return held, k.Late
}

func TestKeeper_IsolationLimit(t *testing.T) {
	all := []cluster.NodeName{"db1", "db2", "db3"}
	for name, tt := range map[string]struct {
		external, storeAnswers bool
		granting               []cluster.NodeName
		want                   time.Duration
	}{
		"neither the external store nor one voter answers": {true, false, all[:2], 10 * time.Second},
		"the external store answers":                       {true, true, all[:2], time.Minute},
		"all voters answer":                                {true, false, all, time.Minute},
		"the store is embedded":                            {false, false, all[:2], time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			k := Keeper{External: tt.external}
			if got, _ := holdLease(&k, tt.granting, tt.storeAnswers); got != tt.want {
				t.Errorf("the lease lasted %s, want %s", got, tt.want)
			}
			if got := k.value(all, 0).IsolationLimit; (got == 10*time.Second) != tt.external {
				t.Errorf("the lease key announces a limit of %s", got)
			}
		})
	}
}

func TestKeeper_NoLateRenewalAfterRestart(t *testing.T) {
	var k Keeper
	k.Cover(cluster.Instant(time.Hour + 5*time.Second)) // as the previous agent left the lease
	if held, late := holdLease(&k, []cluster.NodeName{"db1", "db2", "db3"}, true); held != time.Minute || late != 0 {
		t.Errorf("the lease lasted %s with %d late renewals", held, late)
	}
}

func TestBoard_FirstFactIsOfUnknownAge(t *testing.T) {
	b := NewBoard()
	b.SawFact("db3", cluster.Fact{Seq: 1}, 10, 1)
	b.SawFact("db3", cluster.Fact{Seq: 1}, 10, 2) // read again after a broken watch
	if !b.Facts["db3"].AgeUnknown {
		t.Error("a stored fact counts as a sign of life")
	}
	b.SawFact("db3", cluster.Fact{Seq: 2}, 11, 3)
	if b.Facts["db3"].AgeUnknown {
		t.Error("a new fact does not count as a sign of life")
	}
}
