package proc

import (
	"testing"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

func TestWithoutPidfd(t *testing.T) {
	t.Setenv(nlconn.MissingFeaturesEnv, string(nlconn.Pidfd))
	t.Run("stopped and running", TestAStoppedProcessIsSeenStoppedAndRunningAgain)
	t.Run("zombie", TestAZombieIsGone)
	t.Run("reused pid", TestAProcessThatOnlyHasThePIDIsLeftAlone)
	t.Run("killed", TestAProcessThatIsNoChildIsWatchedAndKilled)
}
