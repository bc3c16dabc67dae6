package cloud

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestPollUntilDone_TimeoutErrorSaysWhatWasPending(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 1200*time.Millisecond)
		defer cancel()
		polls := 0
		err := pollUntilDone(ctx, 0, func(context.Context) (bool, string, error) {
			polls++
			return false, "203.0.113.7 was Unassociating", nil
		})
		const want = "timed out waiting for the cloud API: 203.0.113.7 was Unassociating"
		if err == nil || err.Error() != want || polls != 3 {
			t.Errorf("after %d polls: %v", polls, err)
		}
	})
}

func TestPollUntilDone_StopsOnSuccessOrError(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		polls := 0
		if err := pollUntilDone(t.Context(), time.Second, func(context.Context) (bool, string, error) {
			polls++
			return polls == 4, "", nil
		}); err != nil || polls != 4 {
			t.Errorf("after %d polls: %v", polls, err)
		}

		broken := errors.New("broken")
		if err := pollUntilDone(t.Context(), time.Second,
			func(context.Context) (bool, string, error) { return false, "", broken }); !errors.Is(err, broken) {
			t.Errorf("got %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		if err := pollUntilDone(ctx, time.Second, func(context.Context) (bool, string, error) {
			cancel()
			return false, "x",
				nil
		}); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}
