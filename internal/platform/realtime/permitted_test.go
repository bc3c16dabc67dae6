package realtime

import (
	"errors"
	"fmt"
	"testing"
)

// This test runs in the test process itself, because the check must not change it.
func TestCheckPermissions_HasNoSideEffects(t *testing.T) {
	g := CheckPermissions()
	if err := errors.Join(g.Scheduling, g.Memory); err != nil {
		t.Logf("this host denies some permissions: %v", err)
	}
	err := retryUntilOK(func() error { // the temporary thread exits asynchronously
		threads, err := ListThreads()
		for _, th := range threads {
			if th.Realtime {
				err = errors.Join(err, fmt.Errorf("thread %d is real-time", th.ID))
			}
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
