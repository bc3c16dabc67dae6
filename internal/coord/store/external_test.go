package store_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

func timeoutContext(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func newRecord(epoch cluster.Epoch) cluster.Record {
	return cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: epoch, Phase: cluster.PhaseSteady, Primary: "db1"}
}

// moveLeaderAway transfers the leadership from s to other, so that the loss of s causes no
// election.
func moveLeaderAway(t *testing.T, b *store.Etcd, s *etcdServer, other *etcdServer) {
	t.Helper()
	for ctx := timeoutContext(t, testTimeout); ; {
		err := b.MoveLeader(ctx, other.Name)
		if st, serr := b.Status(ctx); err == nil && serr == nil && st.Leader == other.Name && st.HealthyVoters() == 3 {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("failed to transfer the leadership to %s from %s: %v", other.Name, s.Name, err)
		}
	}
}

func testFrozenEndpoint(t *testing.T, all []*etcdServer) {
	b := dial(t, all[0], 300*time.Millisecond, all[0].Client, all[1].Client)
	moveLeaderAway(t, dial(t, all[0], testTimeout, all[0].Client, all[1].Client, all[2].Client), all[0], all[1])
	s := store.New(b, t.Name(), store.Options{})
	rev, err := s.SwapRecord(timeoutContext(t, testTimeout), 0, nil, newRecord(1))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	in := s.Watch(ctx, rev) // uses the endpoint that is frozen next
	if _, err := s.PutNodeFact(timeoutContext(t, testTimeout), cluster.Fact{Schema: 1, Node: "db1"}); err != nil {
		t.Fatal(err)
	}
	<-in

	all[0].freeze(t)
	defer all[0].thaw(t)
	var next cluster.Revision
	failed := 0
	limit := 4 * time.Second
	for next == 0 {
		if next, err = s.SwapRecord(timeoutContext(t, limit), rev, nil, newRecord(2)); err != nil {
			failed++
			limit = testTimeout // the next call uses another endpoint, which may be slow
			// If the watch has already detected the frozen endpoint, no call fails.
			if failed > 1 || !errors.Is(err, store.ErrOutcomeUnknown) {
				t.Fatalf("call %d: %v", failed, err)
			}
		}
	}
	timer := time.NewTimer(testTimeout)
	defer timer.Stop()
	for {
		select {
		case b := <-in:
			if b.Snapshot != nil && b.Snapshot.Record.Rev == next {
				if b.Reason == nil {
					t.Error("the snapshot has no reason")
				}
				return
			}
			for _, c := range b.Changes {
				if c.Rev == next {
					return
				}
			}
		case <-timer.C:
			t.Fatal("the watch did not resume at another endpoint")
		}
	}
}

func testDeadEndpoint(t *testing.T, all []*etcdServer) {
	deadURL := "https://" + uniqueLoopback().String() + ":4999"
	s := store.New(dial(t, all[0], testTimeout, deadURL, all[0].Client), t.Name(), store.Options{})
	if _, err := s.SwapRecord(timeoutContext(t, testTimeout), 0, nil, newRecord(1)); err != nil {
		t.Error(err)
	}
	alone := store.New(dial(t, all[0], testTimeout, deadURL), t.Name(), store.Options{})
	_, err := alone.SwapRecord(timeoutContext(t, 200*time.Millisecond), 0, nil, newRecord(1))
	if !errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrOutcomeUnknown) {
		t.Errorf("got %v, want ErrNoQuorum for a write that was never sent", err)
	}
}

func testLostResponse(t *testing.T, all []*etcdServer) {
	p := newProxy(t, all[0].Client)
	s := store.New(dial(t, all[0], testTimeout, p.url), t.Name(), store.Options{})
	direct := store.New(dial(t, all[0], testTimeout, all[0].Client, all[1].Client, all[2].Client), t.Name(), store.Options{})
	rev, err := s.SwapRecord(timeoutContext(t, testTimeout), 0, nil, newRecord(1))
	if err != nil {
		t.Fatal(err)
	}
	p.dropResponses.Store(true)
	_, err = s.SwapRecord(timeoutContext(t, time.Second), rev, nil, newRecord(2))
	if !errors.Is(err, store.ErrOutcomeUnknown) || errors.Is(err, store.ErrConflict) {
		t.Errorf("got %v, want ErrOutcomeUnknown", err)
	}
	got, err := direct.Snapshot(timeoutContext(t, testTimeout))
	if err != nil || got.Record.Value.Epoch != 2 {
		t.Errorf("the record is %+v, %v", got.Record, err)
	}
	p.dropResponses.Store(false)
	p.closeConns()
	ctx := timeoutContext(t, testTimeout)
	for {
		// The caller retries the swap and gets a conflict, because its first swap was applied.
		_, err := s.SwapRecord(ctx, rev, nil, newRecord(2))
		if errors.Is(err, store.ErrConflict) {
			return
		}
		if err == nil || ctx.Err() != nil {
			t.Fatalf("repeated swap: got %v, want ErrConflict", err)
		}
	}
}

// lossyProxy is a TCP proxy that can be set to drop responses.
type lossyProxy struct {
	url           string
	dropResponses atomic.Bool

	mu    sync.Mutex
	conns []net.Conn
}

func newProxy(t *testing.T, to string) *lossyProxy {
	t.Helper()
	l, err := net.Listen("tcp", uniqueLoopback().String()+":0")
	if err != nil {
		t.Fatal(err)
	}
	target := must(url.Parse(to)).Host
	p := &lossyProxy{url: "https://" + l.Addr().String()}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", target)
			if err != nil {
				_ = in.Close()
				continue
			}
			p.mu.Lock()
			p.conns = append(p.conns, in, out)
			p.mu.Unlock()
			all.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
			all.Go(func() { _, _ = io.Copy(responseFilter{p, in}, out); _ = in.Close() })
		}
	})

	t.Cleanup(func() {
		_ = l.Close()
		p.closeConns()
		all.Wait()
	})

	return p
}

func (p *lossyProxy) closeConns() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}

type responseFilter struct {
	p  *lossyProxy
	to net.Conn
}

func (f responseFilter) Write(b []byte) (int, error) {
	if f.p.dropResponses.Load() {
		return len(b), nil
	}
	return f.to.Write(b)
}
