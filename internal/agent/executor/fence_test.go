package executor

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// TestAFenceWaitsForNoStatementBehindAWriteThatHangs: turning read-only would wait
// for the commits that hang on a dead disk. (There is no server to talk to here:
// whoever tried would panic.)
func TestAFenceWaitsForNoStatementBehindAWriteThatHangs(t *testing.T) {
	s := &stage{fails: map[string]bool{}, alive: true, runs: true}
	h := s.host()
	h.Silent = func() bool { return true }
	done, err := h.Perform(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
	if err != nil {
		t.Fatal(err)
	}
	if done.FencedEpoch != 5 || !slices.Contains(s.asked, "kill the server") {
		t.Errorf("fenced %d after %v", done.FencedEpoch, s.asked)
	}
}

// givesUp is a server to which a session is only ever about to be opened when the loop
// gives the step up, or when the agent ends.
type givesUp struct {
	db.Server
	end func()
}

func (g givesUp) Session(ctx context.Context) (db.Session, error) {
	g.end()
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestAFenceThatIsGivenUpKillsNobody: the loop has seen that nobody can write here, while
// the fence was still about to see to it. When the agent ends nobody has seen that.
func TestAFenceThatIsGivenUpKillsNobody(t *testing.T) {
	for name, tt := range map[string]struct {
		why    error
		killed bool
	}{
		"given up":          {ErrNotWanted, false},
		"the agent is over": {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &stage{fails: map[string]bool{}, alive: true, runs: true}
			h := s.host()
			ctx, cancel := context.WithCancelCause(t.Context())
			h.Database = givesUp{end: func() { cancel(tt.why) }}
			_, err := h.Perform(ctx, reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})
			if killed := slices.Contains(s.asked, "kill the server"); killed != tt.killed || !killed && err == nil {
				t.Errorf("killed: %t after %v, and it says %v", killed, s.asked, err)
			}
		})
	}
}

// TestFence holds what a fence does, and what comes of it, against what is refused.
func TestFence(t *testing.T) {
	for name, tt := range map[string]struct {
		refused []string
		asked   string
		fenced  cluster.Epoch
		again   bool // it counts as failed, so that it is tried again, less and less often
	}{
		"all goes well": {nil, "close the gate, reset the clients, mute, kill the server", 5, false},
		"an address that cannot be muted is dropped": {[]string{"mute"},
			"close the gate, reset the clients, mute, drop, kill the server", 5, false},
		"one that cannot be dropped either holds up nothing else": {[]string{"mute", "drop"},
			"close the gate, reset the clients, mute, drop, kill the server", 5, true},
		"a gate that does not close: nothing can be said": {[]string{"close the gate"}, "close the gate", 0, true},
		"clients that cannot be reset are no reason to stop": {[]string{"reset the clients"},
			"close the gate, reset the clients, mute, kill the server", 5, false},
		"a server that cannot be silenced is not fenced": {[]string{"kill the server"},
			"close the gate, reset the clients, mute, kill the server", 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &stage{fails: map[string]bool{}, bound: []string{"10.0.0.9"}, alive: true}
			for _, r := range tt.refused {
				s.fails[r] = true
			}
			done, err := s.host().Perform(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5})

			// The addresses and the server are seen to beside each other.
			i := slices.Index(s.asked, "kill the server")
			if i >= 0 {
				s.asked = append(slices.Delete(s.asked, i, i+1), "kill the server")
			}
			if got := strings.Join(s.asked, ", "); got != tt.asked {
				t.Errorf("asked %q, want %q", got, tt.asked)
			}
			if done.FencedEpoch != tt.fenced || (err != nil) != tt.again {
				t.Errorf("fenced %d, error %v; want %d and an error: %t", done.FencedEpoch, err, tt.fenced, tt.again)
			}
		})
	}
}

// TestADeadServersFenceKeepsNobodyWaiting: behind the closed gate nobody can write.
func TestADeadServersFenceKeepsNobodyWaiting(t *testing.T) {
	s := &stage{fails: map[string]bool{}}
	if _, err := s.host().Perform(t.Context(), reconcile.Step{StepKind: reconcile.StepFence, Epoch: 5}); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(s.asked, ", "); got != "close the gate, tell the others, reset the clients, mute" {
		t.Errorf("it did: %s", got)
	}
}

// TestAFencesMuteThatDoesNothingIsAnError: it would be repeated without a pause.
func TestAFencesMuteThatDoesNothingIsAnError(t *testing.T) {
	s := &stage{bound: []string{"10.0.0.9"}}
	h := s.host()
	h.Addresses = deafAddresses{stageAddresses{s}}
	if done, err := h.fence(t.Context(), 5); err == nil || done.FencedEpoch != 5 {
		t.Errorf("got %v; the address is still announced", err)
	}
}

type deafAddresses struct{ stageAddresses }

func (deafAddresses) Mute(context.Context) error { return nil }

// firstTerm is a server on which Baton's schema is missing, and whose first
// commit nobody acknowledges.
type firstTerm struct {
	db.Server
	waits chan struct{} // closed once the schema's creation waits
	acked chan struct{}
}

func (f *firstTerm) WriteMarker(context.Context, cluster.Epoch, cluster.NodeName) error {
	select {
	case <-f.acked:
		return nil
	default:
		return errors.New("no such table")
	}
}

func (f *firstTerm) EnsureSchema(context.Context) error {
	close(f.waits)
	<-f.acked
	return nil
}

func (f *firstTerm) Session(context.Context) (db.Session, error) { return obedient{}, nil }

type obedient struct{ db.Session }

func (obedient) SetReadOnly(context.Context, bool, time.Duration) error { return nil }

// TestTheServerCanBeToldThingsWhileTheSchemaWaits: it waits for an acknowledgement,
// which may never come.
func TestTheServerCanBeToldThingsWhileTheSchemaWaits(t *testing.T) {
	f := &firstTerm{waits: make(chan struct{}), acked: make(chan struct{})}
	h := (&stage{}).host()
	h.Database = f
	marked := make(chan error, 1)
	go func() {
		_, err := h.Perform(t.Context(), reconcile.Step{StepKind: reconcile.StepWriteMarker, Epoch: 5})
		marked <- err
	}()
	<-f.waits
	told := make(chan error, 1)
	go func() {
		_, err := h.Perform(t.Context(), reconcile.Step{StepKind: reconcile.StepSetReadOnly})
		told <- err
	}()
	select {
	case err := <-told:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("nothing can be said to the server while its schema waits")
	}

	close(f.acked)
	if err := <-marked; err != nil {
		t.Error(err)
	}
}

// TestWhoLetsTheAddressesGoResetsItsClientsFirst: afterwards no reset would leave. That
// they have theirs is said only if it is so, for the next primary relies on it.
func TestWhoLetsTheAddressesGoResetsItsClientsFirst(t *testing.T) {
	for name, tt := range map[string]struct {
		step    reconcile.StepKind
		refused string
		asked   string
		reset   cluster.Epoch
	}{
		"a release": {reconcile.StepReleaseAddresses, "", "reset the clients, drop, newcomers go on", 7},
		"a release without the kernel's help": {reconcile.StepReleaseAddresses, "reset the clients",
			"reset the clients, drop, newcomers go on", 0},
		"a release that fails": {reconcile.StepReleaseAddresses, "drop", "reset the clients, drop", 0},
		"a fence": {reconcile.StepFence, "",
			"close the gate, tell the others, reset the clients, mute", 5},
		"a fence without the kernel's help": {reconcile.StepFence, "reset the clients",
			"close the gate, tell the others, reset the clients, mute", 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := &stage{fails: map[string]bool{tt.refused: true}, bound: []string{"10.0.0.9"}}
			h := s.host()
			done, err := h.Perform(t.Context(), reconcile.Step{StepKind: tt.step, Epoch: 5})
			if (err != nil) != (tt.refused == "drop") {
				t.Errorf("it ended with %v", err)
			}
			if asked := strings.Join(s.asked, ", "); asked != tt.asked || done.ClientsReset != tt.reset {
				t.Errorf("asked for %s, and the clients of epoch %d are reset; want %s, and %d", asked,
					done.ClientsReset, tt.asked, tt.reset)
			}
		})
	}
}
