package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// holdLease runs a LeaseHolder for a minute. It returns how long the lease was held and the number
// of late renewals.
func holdLease(k *LeaseHolder, granting []cluster.NodeName, storeAnswers bool) (held time.Duration, late int) {
	const start, step = cluster.Instant(time.Hour), 100 * time.Millisecond
	k.Settings, k.Self = cluster.Settings{Lease: 2 * time.Second, RenewInterval: 500 * time.Millisecond, HeartbeatInterval: time.Second}, "db1"
	k.SetDesiredLease(1, 7, []cluster.NodeName{"db1", "db2", "db3"})
	rev := cluster.Revision(8)
	for ; held < time.Minute; held += step {
		now := start.Add(held)
		if (held == 0 || k.TimeToNextLeaseWrite(now) <= 0 && storeAnswers) && k.NextRenewal(now).Epoch != 0 {
			rev++
			k.RecordRenewal(1, now, now, rev)
		}
		q, _ := k.NextVoteRequest(now, 0)
		for _, v := range granting {
			k.RecordVote(v, q, now, now, lease.VoteResponse{Granted: true})
		}
		if !k.Current.IsValid(1, now) {
			break
		}
	}
	return held, k.LateRenewals
}

func TestLeaseHolder_LimitsServingTimeWithoutStore(t *testing.T) {
	all := []cluster.NodeName{"db1", "db2", "db3"}
	for name, tt := range map[string]struct {
		external, storeAnswers bool
		granting               []cluster.NodeName
		want                   time.Duration
	}{
		"the external store and one voter are down": {true, false, all[:2], 10 * time.Second},
		"the external store responds":               {true, true, all[:2], time.Minute},
		"all voters respond":                        {true, false, all, time.Minute},
		"the store is embedded":                     {false, false, all[:2], time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			k := LeaseHolder{ExternalStore: tt.external}
			if got, _ := holdLease(&k, tt.granting, tt.storeAnswers); got != tt.want {
				t.Errorf("the lease lasted %s, want %s", got, tt.want)
			}
			if got := k.nextLeaseKeyValue(all, 0).IsolationLimit; (got == 10*time.Second) != tt.external {
				t.Errorf("the lease key announces a limit of %s", got)
			}
		})
	}
}

func TestLeaseHolder_CountsNoRenewalAsLateAfterAgentRestart(t *testing.T) {
	var k LeaseHolder
	k.RequireLeaseToLastUntil(cluster.Instant(time.Hour + 5*time.Second)) // as the previous agent left the lease
	if held, late := holdLease(&k, []cluster.NodeName{"db1", "db2", "db3"}, true); held != time.Minute || late != 0 {
		t.Errorf("the lease lasted %s with %d late renewals", held, late)
	}
}

func TestClusterCache_FirstStateReadForNodeHasUnknownAge(t *testing.T) {
	b := NewClusterCache()
	b.UpdateNodeFact("db3", cluster.Fact{Seq: 1}, 10, 1)
	b.UpdateNodeFact("db3", cluster.Fact{Seq: 1}, 10, 2) // read again after a broken watch
	if !b.Facts["db3"].AgeUnknown {
		t.Error("a fact read at startup counts as evidence of a live agent")
	}
	b.UpdateNodeFact("db3", cluster.Fact{Seq: 2}, 11, 3)
	if b.Facts["db3"].AgeUnknown {
		t.Error("a new fact does not count as evidence of a live agent")
	}
}
