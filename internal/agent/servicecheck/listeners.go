package servicecheck

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/proc"
)

const (
	// Intervals at which the service's listening sockets are polled. A standby node polls less
	// often, because no failover waits for it.
	activePollInterval  = 25 * time.Millisecond
	standbyPollInterval = 100 * time.Millisecond
	// closedListenerGrace is how long a port may have no listener after its socket was closed,
	// before the service counts as stopped. It allows a program to close the socket and immediately
	// bind a new one.
	closedListenerGrace = 75 * time.Millisecond
	// pausedListenerGrace replaces closedListenerGrace while a process still has the socket open.
	// In a reload without SO_REUSEPORT, the old HAProxy process stops listening and keeps the
	// socket, and the new process tries to bind the port for up to 2 s.
	pausedListenerGrace = 2 * time.Second
)

// ListenerOptions configures WatchListeners.
type ListenerOptions struct {
	Ports []uint16
	// Addresses are the addresses that clients connect to. A listener counts only if it accepts
	// connections to one of them.
	Addresses []netip.Addr
	IsActive  func() bool
	// Report receives the ports that have a listener: first the initial state, then every change.
	// missingSince refers to the port that stopped most recently: it is the time of the first poll
	// that found no listener there.
	Report func(listening []uint16, missingSince cluster.Instant)
	Log    *slog.Logger
}

// WatchListeners polls the kernel for the service's listening sockets until ctx is done. A failed
// query says nothing about the service, so it does not change the reported state.
func WatchListeners(ctx context.Context, o ListenerOptions) {
	lister := fence.ListeningSocketLister{Ports: o.Ports, Addresses: o.Addresses}
	defer lister.Close()
	tracker := listenerTracker{ports: o.Ports, isSocketOpen: func(inodes []uint32) bool {
		ctx, cancel := context.WithTimeout(ctx, closedListenerGrace)
		defer cancel()
		return proc.IsSocketOpen(ctx, inodes)
	}}

	var reported []uint16
	var hasReported, hasWarned bool
	for next := range clock.Wakeups(ctx, nil) {
		now := clock.Now() // read before the query, so that a delay of this goroutine is not counted as downtime
		sockets, err := lister.List(ctx)
		if err == nil {
			if listening := tracker.observe(sockets, now); !hasReported || !slices.Equal(listening, reported) {
				o.Log.Info("the service's listeners changed", "listening", listening, "ports", o.Ports)
				reported, hasReported = listening, true
				o.Report(slices.Clone(listening), tracker.lastMissingSince)
			}
		} else if !hasWarned && ctx.Err() == nil {
			o.Log.Warn("failed to list the service's listeners, will retry", "err", err)
		}
		hasWarned = err != nil

		if o.IsActive() {
			next.Reset(clock.TimeUntilNextTick(activePollInterval))
		} else {
			next.Reset(clock.TimeUntilNextTick(standbyPollInterval))
		}
	}
}

// listenerTracker distinguishes a stopped service from one that has no listening socket for a
// moment during a reload.
type listenerTracker struct {
	ports        []uint16
	isSocketOpen func(inodes []uint32) bool

	listeners        map[uint16]portState // the ports that count as listening
	lastMissingSince cluster.Instant      // when the most recently stopped port lost its listener
}

// portState is the state of the listening sockets on one port of the service.
type portState struct {
	inodes       []uint32        // inodes of the sockets that last listened on the port
	missingSince cluster.Instant // when the port lost its listener; 0 while it has one
	closedSince  cluster.Instant // when the port's last socket was closed; 0 while one is open
}

// observe records the listening sockets that a poll found at the time now. It returns the ports
// that count as listening, including those whose socket disappeared only a moment ago.
func (t *listenerTracker) observe(sockets map[uint16][]uint32, now cluster.Instant) (listening []uint16) {
	if t.listeners == nil {
		t.listeners = map[uint16]portState{}
	}
	var missing []uint32
	for port, l := range t.listeners {
		if len(sockets[port]) == 0 && l.closedSince == 0 {
			missing = append(missing, l.inodes...)
		}
	}
	isPaused := len(missing) > 0 && t.isSocketOpen(missing) // search the open sockets only once for all ports

	for _, port := range t.ports {
		l, wasListening := t.listeners[port]
		switch {
		case len(sockets[port]) > 0:
			l = portState{inodes: sockets[port]}
		case !wasListening:
			continue
		case l.missingSince == 0:
			l.missingSince = now
		}
		if l.missingSince != 0 && l.closedSince == 0 && !isPaused {
			l.closedSince = now
		}
		if l.hasStopped(now) {
			delete(t.listeners, port)
			t.lastMissingSince = l.missingSince
			continue
		}
		t.listeners[port] = l
		listening = append(listening, port)
	}
	return listening
}

func (l portState) hasStopped(now cluster.Instant) bool {
	return l.closedSince != 0 && now.Sub(l.closedSince) >= closedListenerGrace ||
		l.missingSince != 0 && now.Sub(l.missingSince) >= pausedListenerGrace
}
