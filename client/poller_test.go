package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"
)

func TestQueryUntilFirstSuccess_WaitsForSlowPrimaryButNotAfterItDies(t *testing.T) {
	var p poller
	var isDead atomic.Bool
	query := func(ctx context.Context, host string) (string, error) {
		if host == "near" {
			return "", errors.New("not the primary")
		}
		roundTrip := time.After(5 * stragglerTimeout)
		if isDead.Load() {
			roundTrip = nil
		}
		select {
		case <-roundTrip:
			return host, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	pollUntil := func(what string, isReached func(primary string) bool) {
		t.Helper()
		for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
			if primary, _ := queryUntilFirstSuccess(t.Context(), &p, []string{"near", "distant"}, query); isReached(primary) {
				return
			}
		}
		t.Fatalf("timed out waiting until %s", what)
	}

	pollUntil("the distant primary is found", func(primary string) bool { return primary == "distant" })
	isDead.Store(true)
	pollUntil("polls no longer wait for the dead host", func(primary string) bool {
		return primary == "" && p.latencyAllowance("distant") == 0
	})
}
