package mariadb

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/db"
)

// DisableCopiedEvents implements db.PrimaryOps. A copy starts with an empty binary log, so the log
// shows whether an event was faster.
func (s *session) DisableCopiedEvents(ctx context.Context) error {
	disabled, err := s.DisableScheduledEvents(ctx)
	if err != nil || len(disabled) == 0 {
		return err
	}
	logged, err := s.BinlogState(ctx)
	if err == nil && logged != "" {
		return fmt.Errorf("%w (%s): copy from a replica, or install mariadbd next to mariadb-backup", db.ErrCopyChanged, logged)
	}
	return err
}
