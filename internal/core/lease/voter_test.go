package lease

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

const ms = cluster.Instant(time.Millisecond)

var settings = cluster.Settings{Lease: time.Second, Drift: 0.01, Margin: 10 * time.Millisecond}

var abc = []cluster.NodeName{"a", "b", "c"}

// begun is a voter whose agent has run for long, in the midst of a's term.
func begun() Voter {
	r := cluster.Record{Epoch: 7, Phase: cluster.PhaseSteady, Primary: "a", Voters: abc}
	return Begin(0, r, Watch{Rev: 70, Holder: "a", Epoch: 7}, settings)
}

func ask(holder cluster.NodeName, epoch cluster.Epoch, token cluster.Revision) Ask {
	return Ask{Epoch: epoch, Holder: holder, Token: token, Length: time.Second}
}

func TestAVoterGrantsOneHostAtATime(t *testing.T) {
	v, a := begun().Asked(ask("a", 7, 70), 5000*ms, true, settings)
	if !a.Granted {
		t.Fatalf("the primary is refused: %s", a.Why)
	}
	// It counts from before it asked, by a clock that may be slower than this one's.
	if want := 6020 * ms; v.Until != want {
		t.Errorf("others wait until %d, want %d", v.Until, want)
	}
	for _, tt := range []struct {
		name string
		q    Ask
		now  cluster.Instant
		yes  bool
	}{
		{"the next one, while the lease may last", ask("b", 8, 80), 6019 * ms, false},
		{"the next one after it", ask("b", 8, 80), 6020 * ms, true},
		{"the same host's next agent", ask("a", 7, 75), 5500 * ms, true},
		{"the next one, once the lease is seen to be over",
			Ask{Epoch: 8, Holder: "b", Token: 80, Length: time.Second, Over: &cluster.ReleasedLease{Node: "a", Token: 70}}, 5500 * ms, true},
		{"the same, if an older lease is what is over",
			Ask{Epoch: 8, Holder: "b", Token: 80, Length: time.Second, Over: &cluster.ReleasedLease{Node: "a", Token: 69}}, 5500 * ms, false},
		{"the same, if somebody else's is", Ask{Epoch: 8, Holder: "b", Token: 80, Length: time.Second,
			Over: &cluster.ReleasedLease{Node: "c", Token: 90}}, 5500 * ms, false},
	} {
		if _, got := v.Asked(tt.q, tt.now, true, settings); got.Granted != tt.yes || got.Granted == (got.Why != "") {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}

func TestWhoWasOnceHeardOfIsNotForgotten(t *testing.T) {
	v, _ := begun().Asked(ask("a", 7, 70), 5000*ms, true, settings)
	v, refused := v.Asked(ask("b", 8, 80), 5500*ms, true, settings)
	if refused.Granted {
		t.Fatal("two have the lease")
	}
	if _, again := v.Asked(ask("a", 7, 70), 5600*ms, true, settings); again.Granted {
		t.Error("the old primary goes on although a newer lease was taken")
	}
	seen := begun().Saw(cluster.Record{Epoch: 8, Phase: cluster.PhaseElecting, Voters: abc}, Watch{Rev: 70})
	if _, old := seen.Asked(ask("a", 7, 70), 5600*ms, true, settings); old.Granted {
		t.Error("the old primary goes on although its epoch has ended")
	}
}

// TestANewAgentStandsByWhatTheOneBeforeGranted, which it does not know.
func TestANewAgentStandsByWhatTheOneBeforeGranted(t *testing.T) {
	steady := cluster.Record{Epoch: 7, Phase: cluster.PhaseSteady, Primary: "a", Voters: abc}
	promoting := cluster.Record{Epoch: 7, Phase: cluster.PhasePromoting, Primary: "a", Voters: abc}
	key := Watch{Rev: 70, Holder: "a", Epoch: 7}
	long := key
	long.Length = 5 * time.Second
	for _, tt := range []struct {
		name string
		v    Voter
		q    Ask
		now  cluster.Instant
		yes  bool
	}{
		{"it has not read the store", Voter{}, ask("a", 7, 70), 9000 * ms, false},
		{"the primary of a steady term", Begin(1000*ms, steady, key, settings), ask("a", 7, 70), 1100 * ms, true},
		{"its successor", Begin(1000*ms, steady, key, settings), ask("b", 8, 80), 2019 * ms, false},
		{"its successor, a lease after the start", Begin(1000*ms, steady, key, settings), ask("b", 8, 80), 2020 * ms, true},
		{"its successor, if the lease was prolonged", Begin(1000*ms, steady, long, settings), ask("b", 8, 80), 2020 * ms, false},
		{"who is about to serve: the one before may still do", Begin(1000*ms, promoting, key, settings), ask("a", 7, 70), 1100 * ms, false},
		{"the first of all", Begin(1000*ms, cluster.Record{}, Watch{}, settings), ask("a", 1, 5), 1100 * ms, true},
	} {
		if _, got := tt.v.Asked(tt.q, tt.now, true, settings); got.Granted != tt.yes {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}

// A voter that restarts in a promotion refuses the candidate for a lease. That is no silence of the candidate's.
func TestWhoHadToBeRefusedHasTimeToAskAgain(t *testing.T) {
	s := settings
	s.RenewInterval = 250 * time.Millisecond
	key := Watch{Rev: 70, Holder: "a", Epoch: 7, SeenAt: 1000 * ms}
	promoting := cluster.Record{Epoch: 7, Phase: cluster.PhasePromoting, Primary: "a", Voters: abc}

	if ends := Begin(1000*ms, promoting, key, s).Ends(key, s); ends != 2270*ms {
		t.Errorf("it grants from 2020 ms on, and takes the lease for over at %d ms", ends/ms)
	}
	if ends := (Voter{To: "b", Until: 900 * ms}).Ends(key, s); ends != 2020*ms {
		t.Errorf("it refuses nobody, and takes the lease for over at %d ms", ends/ms)
	}
}

func TestAPrimaryThatTheStoreDoesNotAnswerIsGivenUp(t *testing.T) {
	q := ask("a", 7, 70)
	q.Blind = time.Minute
	if _, a := begun().Asked(q, 5000*ms, true, settings); a.Granted {
		t.Error("the store answers here, and nobody could take over from a primary that has none")
	}
	if _, a := begun().Asked(q, 5000*ms, false, settings); !a.Granted {
		t.Errorf("the store answers nobody, and the primary is refused: %s", a.Why)
	}
}

func TestWhatAMajorityHasGranted(t *testing.T) {
	granted := map[cluster.NodeName]cluster.Instant{"a": 5000 * ms, "b": 4000 * ms}
	for _, tt := range []struct {
		voters []cluster.NodeName
		want   cluster.Instant
		lost   int
	}{
		{abc, 4000 * ms, 2},
		{[]cluster.NodeName{"a", "b"}, 4000 * ms, 1},
		{[]cluster.NodeName{"a", "b", "c", "d"}, 0, 2},
		{[]cluster.NodeName{"a", "b", "c", "d", "e"}, 0, 3},
	} {
		if got := Counted(tt.voters, granted); got != tt.want {
			t.Errorf("%v: until %d, want %d", tt.voters, got, tt.want)
		}
		if got := Lost(tt.voters); got != tt.lost {
			t.Errorf("%v: it is over once it is for %d, want %d", tt.voters, got, tt.lost)
		}
	}
}
