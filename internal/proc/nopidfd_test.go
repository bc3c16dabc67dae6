package proc

import (
	"testing"

	"github.com/baton-db/baton/internal/kernel"
)

func TestWithoutPidfd(t *testing.T) {
	t.Setenv(kernel.LacksVariable, string(kernel.Pidfd))
	t.Run("stopped and running", TestAStoppedProcessIsSeenStoppedAndRunningAgain)
	t.Run("zombie", TestAZombieIsGone)
	t.Run("reused pid", TestAProcessThatOnlyHasThePIDIsLeftAlone)
	t.Run("killed", TestAProcessThatIsNoChildIsWatchedAndKilled)
}
