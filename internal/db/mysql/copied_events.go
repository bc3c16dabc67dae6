package mysql

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/db/sqlbase"
)

// DisableCopiedEvents implements db.PrimaryOps. It stops the scheduler meanwhile, which would run
// the due events as soon as super_read_only is off. An interrupted reclone restarts the server, and
// so the scheduler. Earlier writes are found by CheckClonedGTIDs.
func (s *session) DisableCopiedEvents(ctx context.Context) error {
	if n, err := s.countEnabledEvents(ctx); err != nil || n == 0 {
		return err
	}
	return s.RunStep(ctx, "disable the events of the copy", func() (err error) {
		scheduler, err := s.readVariable(ctx, "event_scheduler")
		if err != nil {
			return err
		}
		if sqlbase.IsOn(scheduler) {
			if err := s.Exec(ctx, "SET GLOBAL event_scheduler = OFF"); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, s.Exec(ctx, "SET GLOBAL event_scheduler = ON")) }()
		}
		_, err = s.DisableScheduledEvents(ctx)
		return err
	})
}
