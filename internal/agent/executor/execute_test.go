package executor

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
)

// TestAStepThatIsCalledOffTellsWhatItLeft: a replica that was cut off before is let in again
// by whoever knows that it is.
func TestAStepThatIsCalledOffTellsWhatItLeft(t *testing.T) {
	s := &stage{fails: map[string]bool{"observe": true}}
	cut := []cluster.NodeName{"db2"}
	got, err := s.host().Perform(t.Context(), reconcile.Step{StepKind: reconcile.StepCutReplica, Nodes: cut})
	if err == nil || got.Gate == nil || !slices.Equal(got.Gate.Cut, cut) || got.CutPosition != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

// slowSkip is a server and a lease that ends while the server leaves numbers out.
type slowSkip struct {
	db.Session
	stageLease
	over, opened bool
}

func (s *slowSkip) Until(cluster.Epoch) (cluster.Instant, bool) { return 0, !s.over }

func (s *slowSkip) SkipNumbers(context.Context, cluster.Epoch, cluster.NodeName) (string, error) {
	s.over = true
	return "", nil
}

func (s *slowSkip) SetReadOnly(_ context.Context, on bool, _ time.Duration) error {
	s.opened = s.opened || !on
	return nil
}

func TestAServerStaysReadOnlyIfTheLeaseEndsWhileNumbersAreLeftOut(t *testing.T) {
	s, h := &slowSkip{}, new(stage).host()
	h.Lease = s
	err := h.setWritable(t.Context(), s, reconcile.Step{StepKind: reconcile.StepSetWritable, Epoch: 7, On: true})
	if !errors.Is(err, ErrLeaseOver) || s.opened {
		t.Errorf("made writable: %t; %v", s.opened, err)
	}
}
