package storereconnect

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// outageScenario defines how long the network is down and how long the store does not respond, both
// from the start of the test.
type outageScenario struct {
	networkDown, storeDown time.Duration
	refuses                bool // dials fail immediately during the outage, instead of timing out
}

// runReconnector runs a storeReconnector in a scenario for two seconds. It returns the time and
// idle threshold of each reset, and the number of dial attempts.
func runReconnector(t *testing.T, s outageScenario) (at, idle []time.Duration, tries int64) {
	var tried atomic.Int64
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		begun := time.Now()
		p := &storeReconnector{
			node: "db2", log: slog.New(slog.DiscardHandler),
			unresponsiveThreshold: 200 * time.Millisecond, dialInterval: 20 * time.Millisecond, dialTimeout: 100 * time.Millisecond, slowDownAfter: time.Second,
			unresponsiveFor: func() time.Duration {
				if now := time.Since(begun); now < s.storeDown {
					return now
				}
				return 0
			},
			dial: func(ctx context.Context) error {
				tried.Add(1)
				switch now := time.Since(begun); {
				case now >= s.networkDown:
					return nil
				case s.refuses:
					return errors.New("no route")
				}
				<-ctx.Done()
				return ctx.Err()
			},
			resetConns: func(_ context.Context, d time.Duration) (int, error) {
				at, idle = append(at, time.Since(begun)), append(idle, d)
				return 1, nil
			},
		}

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		p.run(ctx)
	})

	return at, idle, tried.Load()
}

func TestStoreReconnector_ResetsConnectionsAfterNetworkRecovers(t *testing.T) {
	for name, s := range map[string]outageScenario{
		"dials time out":         {networkDown: 600 * time.Millisecond, storeDown: 610 * time.Millisecond},
		"dials fail immediately": {networkDown: 600 * time.Millisecond, storeDown: 610 * time.Millisecond, refuses: true},
		"long outage":            {networkDown: 1500 * time.Millisecond, storeDown: 1590 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			at, idle, _ := runReconnector(t, s)
			if len(at) != 1 || at[0] < s.networkDown || at[0] >= s.storeDown || idle[0] != 200*time.Millisecond {
				t.Errorf("reset at %v with idle threshold %v; want one reset between %s and %s, with a threshold of 200ms", at, idle,
					s.networkDown, s.storeDown)
			}
		})
	}
}

func TestStoreReconnector_KeepsIdleConnsIfNetworkWasUp(t *testing.T) {
	at, idle, tries := runReconnector(t, outageScenario{storeDown: 2 * time.Second})
	if len(at) == 0 || at[0] != 200*time.Millisecond {
		t.Fatalf("reset at %v, want the first after 200ms", at)
	}
	for _, d := range idle {
		if d != 0 {
			t.Errorf("connections that were only idle for %s were reset", d)
		}
	}
	if tries > 6 {
		t.Errorf("dialed a reachable member %d times in 2 s, want a growing backoff", tries)
	}
}

func TestStoreReconnector_DoesNothingWhileStoreResponds(t *testing.T) {
	if at, _, tries := runReconnector(t, outageScenario{networkDown: time.Hour}); tries != 0 || len(at) != 0 {
		t.Errorf("dialed %d times, reset at %v", tries, at)
	}
}
