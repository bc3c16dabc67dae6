package mysql

import (
	"context"
	"sync/atomic"
)

// applierKill records that the driver has killed the applier's workers, until the applier starts again.
//
// The kill leaves an error, such as 1756 or 13121, which only a start clears. If the step ends before
// that start, the agent would take the applier for broken and leave it stopped. So the driver does not
// report that error. An error with another cause returns at the next start.
type applierKill struct{ state atomic.Int32 }

const (
	applierNotKilled int32 = iota
	applierKilled          // it can still run, to roll back
	applierStoppedAfterKill
)

// observe removes the error of the kill from the status.
func (k *applierKill) observe(r *replicaStatus) {
	if k.state.Load() != applierNotKilled {
		r.SQLErrno, r.SQLError = 0, ""
	}
	if r.IsApplierRunning() {
		k.state.CompareAndSwap(applierStoppedAfterKill, applierNotKilled) // an operator has started it
	} else {
		k.state.CompareAndSwap(applierKilled, applierStoppedAfterKill)
	}
}

// startApplierWith runs statements of which the last one starts the applier.
func (s *session) startApplierWith(ctx context.Context, statements ...string) error {
	err := s.allowWrites(ctx, statements...)
	if err == nil {
		s.server.applierKill.state.Store(applierNotKilled)
	}
	return err
}
