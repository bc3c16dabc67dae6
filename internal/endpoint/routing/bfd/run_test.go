package bfd

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// fakeLink connects two sessions in virtual time.
type fakeLink struct {
	ends          [2]*runningSession
	mu            sync.Mutex
	cut           bool
	readerStalled bool // packets to the first session stay queued in its socket
	queued        [][]byte
	changes       [2][]StateChange
	dropCount     int // number of upcoming packets to drop
	stop          [2]context.CancelFunc
}

// newFakeLink starts two sessions that stop when the test ends.
func newFakeLink(t *testing.T) *fakeLink {
	l := &fakeLink{}
	var all sync.WaitGroup
	for i := range l.ends {
		l.ends[i] = &runningSession{peer: netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}),
			log: slog.New(slog.DiscardHandler), wake: make(chan struct{}, 1),
			session:      NewSession(Settings{50 * time.Millisecond, 3}, uint32(i+1), time.Now()),
			send:         func(b []byte) error { l.transmit(1-i, b); return nil },
			drainSockets: func() { l.drain(i) },
			onChange: func(_ netip.Addr, c StateChange) {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.changes[i] = append(l.changes[i], c)
			}}
	}

	for i, end := range l.ends {
		ctx, cancel := context.WithCancel(t.Context())
		l.stop[i] = cancel
		all.Go(func() { end.run(ctx) })
	}

	t.Cleanup(func() { l.stop[0](); l.stop[1](); all.Wait() })
	return l
}

func (l *fakeLink) transmit(to int, b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.cut:
	case l.dropCount > 0:
		l.dropCount--
	case l.readerStalled && to == 0:
		l.queued = append(l.queued, b)
	default:
		time.AfterFunc(time.Millisecond, func() { l.deliver(to, b) })
	}
}

func (l *fakeLink) deliver(to int, b []byte) {
	if p, err := Parse(b); err == nil {
		_ = l.ends[to].receive(p)
	}
}

func (l *fakeLink) drain(i int) {
	l.mu.Lock()
	var waits [][]byte
	if i == 0 {
		waits, l.queued = l.queued, nil
	}
	l.mu.Unlock()
	for _, b := range waits {
		l.deliver(i, b)
	}
}

func (l *fakeLink) set(what *bool, to bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*what = to
}

// takeChanges returns the state changes of both ends since the last call.
func (l *fakeLink) takeChanges() [2][]StateChange {
	l.mu.Lock()
	defer l.mu.Unlock()
	saw := l.changes
	l.changes = [2][]StateChange{}
	return saw
}

func (l *fakeLink) expectState(t *testing.T, want State) {
	t.Helper()
	for i, end := range l.ends {
		end.mu.Lock()
		if got := end.session.state; got != want {
			t.Errorf("end %d is %s, want %s", i, got, want)
		}
		end.mu.Unlock()
	}
}

func TestSession_DetectsLinkFailureAndRecovers(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := newFakeLink(t)
		time.Sleep(2 * time.Second)
		l.expectState(t, Up)
		l.takeChanges()
		time.Sleep(10 * time.Minute)
		if saw := l.takeChanges(); len(saw[0])+len(saw[1]) > 0 {
			t.Errorf("unexpected state changes during ten idle minutes: %+v", saw)
		}
		for range 20 {
			l.set(&l.cut, true)
			time.Sleep(151 * time.Millisecond)
			l.expectState(t, Down)
			for i, saw := range l.takeChanges() {
				if len(saw) != 1 || saw[0] != (StateChange{From: Up, To: Down, Diagnostic: DetectionTimeExpired}) {
					t.Errorf("end %d sees %+v", i, saw)
				}
			}

			l.set(&l.cut, false)
			time.Sleep(3 * time.Second)
			l.expectState(t, Up)
			for i, saw := range l.takeChanges() {
				if slices.ContainsFunc(saw, func(c StateChange) bool { return c.From == Up }) {
					t.Errorf("want recovery without flapping, but end %d saw %+v", i, saw)
				}
			}
		}
	})
}

func TestSession_ReadsQueuedPacketsBeforeDeclaringTimeout(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := newFakeLink(t)
		time.Sleep(2 * time.Second)
		l.expectState(t, Up)
		l.takeChanges()
		l.set(&l.readerStalled, true)
		time.Sleep(10 * time.Second)
		l.expectState(t, Up)
		if saw := l.takeChanges(); len(saw[0])+len(saw[1]) > 0 {
			t.Errorf("the state changed although packets were queued in the socket: %+v", saw)
		}
	})
}

func TestSession_NotifiesNeighbourOnShutdown(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		l := newFakeLink(t)
		time.Sleep(2 * time.Second)
		l.expectState(t, Up)
		l.takeChanges()
		l.mu.Lock()
		l.dropCount = 2 // the most lost packets that the session tolerates
		l.mu.Unlock()
		l.stop[0]()
		time.Sleep(30 * time.Millisecond)
		if saw := l.takeChanges()[1]; len(saw) != 1 || saw[0] != (StateChange{From: Up, To: Down, Diagnostic: NeighborDown, PeerAdminDown: true}) {
			t.Errorf("the neighbour sees %+v", saw)
		}
	})
}
