package testsuite

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// RunInVirtualTime calls synctest.Test with one thread, so the test must not be parallel. In Go 1.26, all
// timers of a bubble share one context of the race detector, which crashes if two threads use it at once.
// The detector still finds races, because it checks the synchronization and not the timing.
func RunInVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, test)
}
