package proc

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/kernel"
)

func TestWatchAndSignal_WorkWithoutPidfd(t *testing.T) {
	for _, missing := range []kernel.Feature{kernel.Pidfd, kernel.PidfdSendSignal} {
		t.Run(string(missing), func(t *testing.T) {
			t.Setenv(kernel.MissingFeaturesEnv, string(missing))
			if HasPidfd() {
				t.Fatal("the probe does not detect the missing system call")
			}
			t.Run("stopped and running", TestWatch_ReportsStopAndContinue)
			t.Run("zombie", TestZombie_CountsAsGone)
			t.Run("reused pid", TestSignal_SkipsReusedPID)
			t.Run("killed", TestWatchAndSignal_WorkOnNonChildProcess)
		})
	}
}

func TestIsProofOfExit_RejectsErrorsOfRunningProcess(t *testing.T) {
	for _, err := range []error{os.ErrNotExist, unix.EMFILE, unix.ENOSYS, unix.EACCES} {
		if isProofOfExit(err, os.Getpid()) {
			t.Errorf("%v counts as the exit of a running process", err)
		}
	}
}
