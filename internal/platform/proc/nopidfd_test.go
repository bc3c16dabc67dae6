package proc

import (
	"testing"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

func TestWatchAndSignal_WorkWithoutPidfd(t *testing.T) {
	t.Setenv(nlconn.MissingFeaturesEnv, string(nlconn.Pidfd))
	t.Run("stopped and running", TestWatch_ReportsStopAndContinue)
	t.Run("zombie", TestZombie_CountsAsGone)
	t.Run("reused pid", TestSignal_SkipsReusedPID)
	t.Run("killed", TestWatchAndSignal_WorkOnNonChildProcess)
}
