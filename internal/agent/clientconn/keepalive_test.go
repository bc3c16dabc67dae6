package clientconn

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestKeepaliveMonitor_PollsOnlyWhilePrimary(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var serves atomic.Bool
		var segments atomic.Uint32
		serves.Store(true)
		segments.Store(5)
		began := time.Now()
		list := func(context.Context) ([]fence.ConnTimers, error) {
			client := netip.MustParseAddrPort("10.0.0.9:4000")
			return []fence.ConnTimers{{Socket: fence.Socket{Remote: client}, HasInfo: true, SegmentsIn: segments.Load(), DataSegmentsIn: 1,
				SinceLastAckMs: 500 + uint32(time.Since(began).Milliseconds())}}, nil
		}

		p := KeepaliveMonitor{isPrimary: serves.Load, listConnTimers: list,
			now: func() cluster.Instant { return cluster.Instant(0).Add(time.Since(began) + time.Hour) }}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { p.Run(ctx); close(done) }()
		synctest.Wait()
		if h := p.keepaliveStats(); h != nil {
			t.Errorf("after one poll: %+v", h)
		}
		segments.Add(1)
		time.Sleep(keepalivePollInterval)
		synctest.Wait()
		want := &convergence.KeepaliveStats{PeriodMillis: keepalivePollInterval.Milliseconds(), Idle: 1, Probed: 1}
		if diff := cmp.Diff(want, p.keepaliveStats()); diff != "" {
			t.Error(diff)
		}
		serves.Store(false)
		time.Sleep(keepalivePollInterval)
		synctest.Wait()
		if h := p.keepaliveStats(); h != nil {
			t.Errorf("statistics remain after losing the primary role: %+v", h)
		}
		stop()
		<-done
	})
}

func TestSummarizeTimers_CountsConnectionsByTCPTimer(t *testing.T) {
	got := summarizeTimers([]fence.ConnTimers{{Timer: fence.KeepaliveTimer, Expires: 7000}, {Timer: fence.KeepaliveTimer, Expires: 9000},
		{Timer: fence.RetransmissionTimer, Expires: 99999}, {Timer: fence.NoTimer}})
	if diff := cmp.Diff(convergence.ClientConnections{Connections: 4, WithKeepalive: 2, WithOtherTimer: 1, WithoutTimer: 1, Longest: 9000}, got); diff != "" {
		t.Error(diff)
	}
}
