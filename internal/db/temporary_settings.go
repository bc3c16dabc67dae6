package db

import (
	"context"
	"time"
)

// TemporarySettings covers the global variables that Baton changes only for one operation. The driver
// saves their original values in Config.StateDir. These methods continue for a few seconds after ctx has
// ended, because a cancelled change could take effect after the statement that reverts it.
type TemporarySettings interface {
	// SetCommitDelay delays every commit by d. 0 restores the operator's group commit settings.
	SetCommitDelay(ctx context.Context, d time.Duration) error
	// RestoreSettings reverts the changes that no running operation needs, including those of an earlier
	// agent. It sends no statement if there are none.
	RestoreSettings(ctx context.Context) error
}
