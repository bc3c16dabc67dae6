package dbhost

import (
	"context"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

const restoreSettingsInterval = 2 * time.Second

// restoreSettings reverts the temporary server settings that a failed operation or an earlier agent has
// left. It runs until ctx is cancelled.
func (h *Host) restoreSettings(ctx context.Context) {
	for next := range clock.Wakeups(ctx, nil) {
		if err := h.Database.RestoreSettings(ctx); err != nil {
			h.opts.Log.Warn("failed to restore the temporary server settings", "err", err)
		}
		next.Reset(clock.TimeUntilNextTick(restoreSettingsInterval))
	}
}
