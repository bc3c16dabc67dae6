package lease

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

const ms = cluster.Instant(time.Millisecond)

var testSettings = cluster.Settings{Lease: time.Second, Drift: 0.01, Margin: 10 * time.Millisecond}

var threeVoters = []cluster.NodeName{"a", "b", "c"}

// newSteadyVoter returns the voter of a long-running agent in a steady epoch with primary a.
func newSteadyVoter() Voter {
	r := cluster.Record{Epoch: 7, Phase: cluster.PhaseSteady, Primary: "a", Voters: threeVoters}
	return NewVoter(0, r, Observation{Rev: 70, Holder: "a", Epoch: 7}, testSettings)
}

func newVoteRequest(holder cluster.NodeName, epoch cluster.Epoch, token cluster.Revision) VoteRequest {
	return VoteRequest{Epoch: epoch, Holder: holder, Token: token, Length: time.Second}
}

func TestVoter_GrantsLeaseToOneHostAtATime(t *testing.T) {
	v, a := newSteadyVoter().HandleRequest(newVoteRequest("a", 7, 70), 5000*ms, true, testSettings)
	if !a.Granted {
		t.Fatalf("the primary is refused: %s", a.Why)
	}
	// The holder counts from before its request, with a clock that may be slower than the voter's.
	if want := 6020 * ms; v.GrantedUntil != want {
		t.Errorf("others wait until %d, want %d", v.GrantedUntil, want)
	}
	for _, tt := range []struct {
		name string
		q    VoteRequest
		now  cluster.Instant
		yes  bool
	}{
		{"the next holder while the lease may be valid", newVoteRequest("b", 8, 80), 6019 * ms, false},
		{"the next holder after the lease has expired", newVoteRequest("b", 8, 80), 6020 * ms, true},
		{"the same host's next agent", newVoteRequest("a", 7, 75), 5500 * ms, true},
		{"the next holder after the lease was released",
			VoteRequest{Epoch: 8, Holder: "b", Token: 80, Length: time.Second, Released: &cluster.ReleasedLease{Node: "a", Token: 70}}, 5500 * ms, true},
		{"the next holder after an older lease was released",
			VoteRequest{Epoch: 8, Holder: "b", Token: 80, Length: time.Second, Released: &cluster.ReleasedLease{Node: "a", Token: 69}}, 5500 * ms, false},
		{"the next holder after another node's lease was released", VoteRequest{Epoch: 8, Holder: "b", Token: 80, Length: time.Second,
			Released: &cluster.ReleasedLease{Node: "c", Token: 90}}, 5500 * ms, false},
	} {
		if _, got := v.HandleRequest(tt.q, tt.now, true, testSettings); got.Granted != tt.yes || got.Granted == (got.Why != "") {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}

func TestVoter_RefusesRequestWithOlderLeaseRevisionOrEpoch(t *testing.T) {
	v, _ := newSteadyVoter().HandleRequest(newVoteRequest("a", 7, 70), 5000*ms, true, testSettings)
	v, refused := v.HandleRequest(newVoteRequest("b", 8, 80), 5500*ms, true, testSettings)
	if refused.Granted {
		t.Fatal("two nodes were granted the lease")
	}
	if _, again := v.HandleRequest(newVoteRequest("a", 7, 70), 5600*ms, true, testSettings); again.Granted {
		t.Error("the old primary got a grant although a newer lease was taken")
	}
	seen := newSteadyVoter().ObserveStore(cluster.Record{Epoch: 8, Phase: cluster.PhaseElecting, Voters: threeVoters}, Observation{Rev: 70})
	if _, old := seen.HandleRequest(newVoteRequest("a", 7, 70), 5600*ms, true, testSettings); old.Granted {
		t.Error("the old primary got a grant although its epoch has ended")
	}
}

// A new agent does not know the grants of the previous agent, so it must assume that they exist.
func TestNewVoter_HonorsLeaseGrantedBeforeAgentRestart(t *testing.T) {
	steady := cluster.Record{Epoch: 7, Phase: cluster.PhaseSteady, Primary: "a", Voters: threeVoters}
	promoting := cluster.Record{Epoch: 7, Phase: cluster.PhasePromoting, Primary: "a", Voters: threeVoters}
	key := Observation{Rev: 70, Holder: "a", Epoch: 7}
	long := key
	long.Length = 5 * time.Second
	for _, tt := range []struct {
		name string
		v    Voter
		q    VoteRequest
		now  cluster.Instant
		yes  bool
	}{
		{"before the store is read", Voter{}, newVoteRequest("a", 7, 70), 9000 * ms, false},
		{"the primary of a steady epoch", NewVoter(1000*ms, steady, key, testSettings), newVoteRequest("a", 7, 70), 1100 * ms, true},
		{"the next primary, too early", NewVoter(1000*ms, steady, key, testSettings), newVoteRequest("b", 8, 80), 2019 * ms, false},
		{"the next primary, one lease after the start", NewVoter(1000*ms, steady, key, testSettings), newVoteRequest("b", 8, 80), 2020 * ms, true},
		{"the next primary, if the lease was extended", NewVoter(1000*ms, steady, long, testSettings), newVoteRequest("b", 8, 80), 2020 * ms, false},
		{"a candidate while the previous primary may still serve", NewVoter(1000*ms, promoting, key, testSettings), newVoteRequest("a", 7, 70), 1100 * ms, false},
		{"the first holder of the cluster", NewVoter(1000*ms, cluster.Record{}, Observation{}, testSettings), newVoteRequest("a", 1, 5), 1100 * ms, true},
	} {
		if _, got := tt.v.HandleRequest(tt.q, tt.now, true, testSettings); got.Granted != tt.yes {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}

// A voter that restarts during a promotion refuses the candidate for one lease. That time must not
// count as the candidate's failure to renew.
func TestVoter_GivesLeaseHolderTimeToRetryAfterRefusal(t *testing.T) {
	s := testSettings
	s.RenewInterval = 250 * time.Millisecond
	key := Observation{Rev: 70, Holder: "a", Epoch: 7, SeenAt: 1000 * ms}
	promoting := cluster.Record{Epoch: 7, Phase: cluster.PhasePromoting, Primary: "a", Voters: threeVoters}

	if ends := NewVoter(1000*ms, promoting, key, s).LeaseExpiresAt(key, s); ends != 2270*ms {
		t.Errorf("the voter grants from 2020 ms on, but the lease expires for it at %d ms", ends/ms)
	}
	if ends := (Voter{GrantedTo: "b", GrantedUntil: 900 * ms}).LeaseExpiresAt(key, s); ends != 2020*ms {
		t.Errorf("the voter refuses no request, but the lease expires for it at %d ms", ends/ms)
	}
}

func TestVoter_RefusesPrimaryIsolatedFromStore(t *testing.T) {
	q := newVoteRequest("a", 7, 70)
	q.StoreOutage = time.Minute
	if _, a := newSteadyVoter().HandleRequest(q, 5000*ms, true, testSettings); a.Granted {
		t.Error("a primary without the store got a grant although the store responds to the voter")
	}
	if _, a := newSteadyVoter().HandleRequest(q, 5000*ms, false, testSettings); !a.Granted {
		t.Errorf("the primary was refused although the store is down for all nodes: %s", a.Why)
	}
}

func TestLeaseExpiry_IsLatestTimeGrantedByMajority(t *testing.T) {
	granted := map[cluster.NodeName]cluster.Instant{"a": 5000 * ms, "b": 4000 * ms}
	for _, tt := range []struct {
		voters []cluster.NodeName
		want   cluster.Instant
		lost   int
	}{
		{threeVoters, 4000 * ms, 2},
		{[]cluster.NodeName{"a", "b"}, 4000 * ms, 1},
		{[]cluster.NodeName{"a", "b", "c", "d"}, 0, 2},
		{[]cluster.NodeName{"a", "b", "c", "d", "e"}, 0, 3},
	} {
		if got := EndOfMajorityGrant(tt.voters, granted); got != tt.want {
			t.Errorf("%v: until %d, want %d", tt.voters, got, tt.want)
		}
		if got := VotersNeededForExpiry(tt.voters); got != tt.lost {
			t.Errorf("%v: got expiry quorum %d, want %d", tt.voters, got, tt.lost)
		}
	}
}
