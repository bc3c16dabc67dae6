package dbhost

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

type delayedServer struct{ delay time.Duration }

func (s *delayedServer) SetCommitDelay(_ context.Context, d time.Duration) error {
	s.delay = d
	return nil
}

func (*delayedServer) RestoreSettings(context.Context) error { return nil }

func TestCommitDelay_EndsWithItsSwitchoverOrTheAgent(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		server := &delayedServer{}
		delay := newCommitDelay(server, slog.New(slog.DiscardHandler))
		ctx, stopAgent := context.WithCancel(t.Context())
		defer stopAgent()
		go delay.run(ctx)
		for _, end := range []func(){func() { delay.setAllowed(false) }, stopAgent} {
			synctest.Wait()
			if err := delay.Set(ctx, time.Millisecond); err != nil || server.delay != 0 {
				t.Fatalf("the delay is %s without a switchover: %v", server.delay, err)
			}
			delay.setAllowed(true)
			if err := delay.Set(ctx, time.Millisecond); err != nil || server.delay != time.Millisecond {
				t.Fatalf("the delay is %s, want 1ms: %v", server.delay, err)
			}
			end()
			if synctest.Wait(); server.delay != 0 || delay.Current() != 0 {
				t.Errorf("commits are still delayed by %s", server.delay)
			}
		}
	})
}
