package execute

import (
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// TestAStepThatIsCalledOffTellsWhatItLeft: a replica that was cut off before is let in again
// by whoever knows that it is.
func TestAStepThatIsCalledOffTellsWhatItLeft(t *testing.T) {
	s := &stage{fails: map[string]bool{"observe": true}}
	cut := []cluster.NodeName{"db2"}
	got, err := s.host().Perform(t.Context(), reconcile.Step{Kind: reconcile.Cut, Nodes: cut})
	if err == nil || got.Gate == nil || !slices.Equal(got.Gate.Cut, cut) || got.CutAt != nil {
		t.Errorf("%+v, %v", got, err)
	}
}
