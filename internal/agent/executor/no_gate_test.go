package executor

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

type missingGate struct{ strictGate }

func (missingGate) Close(context.Context) error                    { return ErrNoGate }
func (missingGate) PauseClientTraffic(context.Context, bool) error { return ErrNoGate }

func (missingGate) BlockReplicationSources(context.Context, ...cluster.NodeName) error {
	return ErrNoGate
}

func TestHostWithoutGate_ReliesOnServerAlone(t *testing.T) {
	for kind, operation := range map[reconcile.StepKind]string{reconcile.StepFence: "read-only", reconcile.StepDrain: "read-only",
		reconcile.StepElectionPromise: "stop receiver"} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			s := newStrictHost(t)
			s.Gate, s.server.ReadOnly = missingGate{strictGate{s: s}}, false
			if _, err := s.execute(reconcile.Step{StepKind: kind}); err != nil || !s.did(operation) {
				t.Errorf("%s: got %v after %q", kind, err, s.calls)
			}
		})
	}
}
