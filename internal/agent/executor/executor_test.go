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

// The node can undo the cut of a replica only if it knows about the cut, so a failed step must
// still report it.
func TestExecuteStep_FailedStepReportsFirewallState(t *testing.T) {
	s := &fakeHost{fails: map[string]bool{"observe": true}}
	cut := []cluster.NodeName{"db2"}
	got, err := s.host().ExecuteStep(t.Context(), reconcile.Step{StepKind: reconcile.StepBlockReplication, Nodes: cut})
	if err == nil || got.Gate == nil || !slices.Equal(got.Gate.BlockedReplicas, cut) || got.PositionAfterBlock != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

// expiringLeaseSession is a fake session and lease. The lease expires while the session skips GTID
// sequence numbers.
type expiringLeaseSession struct {
	db.Session
	fakeLease
	expired, madeWritable bool
}

func (s *expiringLeaseSession) LeaseExpiry(cluster.Epoch) (cluster.Instant, bool) {
	return 0, !s.expired
}

func (s *expiringLeaseSession) SkipSequenceNumbers(context.Context, cluster.Epoch, cluster.NodeName) (string, error) {
	s.expired = true
	return "", nil
}

func (s *expiringLeaseSession) SetReadOnly(_ context.Context, on bool, _ time.Duration) error {
	s.madeWritable = s.madeWritable || !on
	return nil
}

func TestSetWritable_StaysReadOnlyIfLeaseExpires(t *testing.T) {
	s, h := &expiringLeaseSession{}, new(fakeHost).host()
	h.Lease = s
	err := h.setWritable(t.Context(), s, reconcile.Step{StepKind: reconcile.StepSetWritable, Epoch: 7, On: true})
	if !errors.Is(err, ErrLeaseExpired) || s.madeWritable {
		t.Errorf("made writable: %t; %v", s.madeWritable, err)
	}
}
