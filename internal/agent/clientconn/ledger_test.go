package clientconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// fakeSockets is a fake for the kernel's socket list.
type fakeSockets struct {
	mu    sync.Mutex
	ports []uint16 // the clients' ports
	err   error
	scans int
}

func (s *fakeSockets) set(ports ...uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ports = ports
}

func (s *fakeSockets) Each(_ context.Context, _ fence.TCPStates, f func(fence.Socket)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scans++
	for _, p := range s.ports {
		f(clientAt(p))
	}
	return s.err
}

func (s *fakeSockets) Close() {}

func clientAt(port uint16) fence.Socket {
	return fence.Socket{Local: netip.MustParseAddrPort("10.77.0.50:3306"),
		Remote: netip.AddrPortFrom(netip.MustParseAddr("10.77.0.21"), port)}
}

// ledgerPair holds the ledgers of two nodes, their conditions, and the link between them.
type ledgerPair struct {
	kernel   *fakeSockets // of db1
	db1, db2 *ConnectionTracker
	raised   map[string]string
	linkErr  error // error returned by the link; nil if it works

	mu     sync.Mutex
	cancel context.CancelFunc // cancels the stream
}

func newLedgerPair(t *testing.T, limit int) *ledgerPair {
	l := &ledgerPair{kernel: &fakeSockets{}, raised: map[string]string{}}
	node := func(name cluster.NodeName) *ConnectionTracker {
		k := NewConnectionTracker(Options{Self: name, Limit: limit, ScanInterval: func() time.Duration { return time.Second },
			Log: slog.New(slog.DiscardHandler),
			SetCondition: func(why cluster.Reason, detail string) {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.raised[string(name)+" "+string(why)] = detail
			}})
		k.openLister = func() (connLister, error) { return l.kernel, nil }
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { k.Run(ctx) })
		t.Cleanup(func() { end(); running.Wait() })
		return k
	}

	l.db1 = node("db1")
	l.db2 = node("db2")
	l.db2.Stream = l.stream
	return l
}

// stream simulates the peer link between the two nodes.
func (l *ledgerPair) stream(ctx context.Context, _ cluster.NodeName) (io.ReadCloser, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.linkErr != nil {
		return nil, l.linkErr
	}
	ctx, l.cancel = context.WithCancel(ctx)
	r, w := io.Pipe()
	go func() { w.CloseWithError(l.db1.streamChanges(ctx, w)) }()
	context.AfterFunc(ctx, func() { r.CloseWithError(ctx.Err()) })
	return r, nil
}

func (l *ledgerPair) setLink(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.linkErr = err
	if err != nil {
		l.cancel()
	}
}

func (l *ledgerPair) setRecord(phase cluster.Phase, primary cluster.NodeName) {
	for _, k := range []*ConnectionTracker{l.db1, l.db2} {
		k.OnClusterRecord(cluster.Record{Phase: phase, Primary: primary})
	}
}

func (l *ledgerPair) condition(what string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.raised[what]
}

// formatLedger returns a node's ledger as a string.
func formatLedger(k *ConnectionTracker) string {
	l := k.Snapshot()
	parts := []string{string(l.SourceNode) + ":"}
	for _, e := range l.Entries {
		parts = append(parts, fmt.Sprint(e.Remote.Port()))
	}
	return strings.Join(append(parts, l.Why), " ")
}

func wantLedger(t *testing.T, k *ConnectionTracker, want string) {
	t.Helper()
	synctest.Wait()
	if got := formatLedger(k); got != want {
		t.Errorf("%s shows %q, want %q", k.Self, got, want)
	}
}

func TestConnectionTracker_CopiesClientConnectionsOfPrimary(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := newLedgerPair(t, 3)
		wantLedger(t, l.db2, ": no primary is serving clients")
		l.kernel.set(1, 2)
		l.setRecord(cluster.PhaseSteady, "db1")
		time.Sleep(2500 * time.Millisecond) // both have started by then, in either order
		wantLedger(t, l.db1, "db1: 1 2 ")
		wantLedger(t, l.db2, "db1: 1 2 ")
		l.kernel.set(2, 3)
		time.Sleep(time.Second)
		wantLedger(t, l.db2, "db1: 2 3 ")

		l.kernel.set(2, 3, 4, 5)
		time.Sleep(time.Second)
		wantLedger(t, l.db2, "db1: 2 3 4 ")
		if full := l.condition("db1 ledger-full"); !strings.Contains(full, "connections.limit (3)") {
			t.Errorf("condition %q, want it to name the limit of 3", full)
		}
		if s := l.db2.Snapshot(); s.Overflow != 1 {
			t.Errorf("%d beyond the limit on db2, want 1", s.Overflow)
		}
		l.kernel.set(2, 3)
		time.Sleep(time.Second)
		if full := l.condition("db1 ledger-full"); full != "" {
			t.Errorf("condition %q, want none", full)
		}

		// A failing link is retried, and reported after a delay.
		l.setLink(errors.New("connection refused"))
		time.Sleep(20 * time.Second)
		if stale := l.condition("db2 ledger-stale"); stale != "" {
			t.Errorf("condition %q after 20 s, want none", stale)
		}
		l.kernel.set(7)
		time.Sleep(15 * time.Second)
		if stale := l.condition("db2 ledger-stale"); !strings.Contains(stale, "connection refused") {
			t.Errorf("condition %q, want the link's error", stale)
		}
		wantLedger(t, l.db2, "db1: 2 3 "+l.condition("db2 ledger-stale"))
		l.setLink(nil)
		time.Sleep(maxRetryDelay + time.Second)
		wantLedger(t, l.db2, "db1: 7 ")
		if stale := l.condition("db2 ledger-stale"); stale != "" {
			t.Errorf("condition %q, want none", stale)
		}

		// A failed scan keeps the known connections.
		l.kernel.mu.Lock()
		l.kernel.err = errors.New("no memory")
		l.kernel.mu.Unlock()
		time.Sleep(5 * time.Second)
		wantLedger(t, l.db1, "db1: 7 ")

		// The failed primary's connections are kept until its successor serves.
		l.setRecord(cluster.PhaseElecting, "")
		wantLedger(t, l.db1, ": no primary is serving clients")
		wantLedger(t, l.db2, "db1: 7 no primary is serving clients")
		l.setRecord(cluster.PhasePromoting, "db2")
		wantLedger(t, l.db2, "db1: 7 no primary is serving clients")
		if of := l.db2.copiedFromNode(); of != "db1" {
			t.Errorf("a copy of %q, want one of db1", of)
		}
		if i := l.db2.takePreviousPrimaryConns(); i.SourceNode != "db1" || len(i.Entries) != 1 {
			t.Errorf("inherited %+v, want one connection of db1", i)
		}
		if i := l.db2.takePreviousPrimaryConns(); len(i.Entries) != 0 {
			t.Errorf("inherited %+v once more", i)
		}
	})
}

// A frozen primary keeps its streams open and sends nothing.
func TestConnectionTracker_ReopensIdleUpdateStream(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := newLedgerPair(t, 3)
		var opened int
		l.db2.Stream = func(ctx context.Context, _ cluster.NodeName) (io.ReadCloser, error) {
			opened++
			r, w := io.Pipe()
			context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
			return r, nil
		}
		l.db2.OnClusterRecord(cluster.Record{Phase: cluster.PhaseSteady, Primary: "db1"})
		time.Sleep(streamIdleTimeout + minRetryDelay + time.Millisecond)
		synctest.Wait()
		if stale := l.condition("db2 ledger-stale"); opened != 2 || !strings.Contains(stale, "idle for too long") {
			t.Errorf("opened %d times, condition %q", opened, stale)
		}
	})
}

func TestConnectionTracker_ExpensiveScanIncreasesInterval(t *testing.T) {
	k := &ConnectionTracker{Options: Options{ScanInterval: func() time.Duration { return time.Second }}}
	for took, want := range map[time.Duration]time.Duration{
		0: time.Second, 8 * time.Millisecond: time.Second, 16 * time.Millisecond: 2 * time.Second,
		time.Second: streamIdleTimeout / 3,
	} {
		if got := k.nextScanDelay(took); got != want {
			t.Errorf("delay %s after a scan of %s, want %s", got, took, want)
		}
	}
}

// If the kernel's socket list cannot be opened, the ledger retries.
func TestConnectionTracker_RetriesOpeningSocketList(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var log strings.Builder
		k := NewConnectionTracker(Options{Self: "db1", Limit: 3, Log: slog.New(slog.NewTextHandler(&log, nil))}) // without an address
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { k.Run(ctx) })
		k.OnClusterRecord(cluster.Record{Phase: cluster.PhaseSteady, Primary: "db1"})
		time.Sleep(minRetryDelay + time.Millisecond)
		end()
		running.Wait()
		if got := strings.Count(log.String(), "no local address specified"); got != 2 {
			t.Errorf("tried %d times, want 2:\n%s", got, &log)
		}
	})
}
