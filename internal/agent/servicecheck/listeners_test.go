package servicecheck

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/proc"
)

func TestListenerTracker_DistinguishesReloadFromStop(t *testing.T) {
	// Each character is one poll, 25 ms after the previous one: L listening, p paused, - closed.
	// The result has a 1 for each poll at which the port counts as listening.
	paused := func(polls int) string { return strings.Repeat("p", polls) }
	listening := func(polls int) string { return strings.Repeat("1", polls) }
	for name, tt := range map[string]struct{ polls, want string }{
		"never started":       {"---", "000"},
		"killed":              {"L-----", "111100"},
		"restarted":           {"L----L", "111101"},
		"rebound at once":     {"L---L---L", "111111111"},
		"paused for a reload": {"L" + paused(79) + "L", listening(81)},
		"paused, then closed": {"Lpppp---L", "111111111"},
		"paused, then killed": {"Lpppp----", "111111110"},
		"paused permanently":  {"L" + paused(82), listening(81) + "00"},
	} {
		var state rune
		tracker := listenerTracker{ports: []uint16{80, 443},
			isSocketOpen: func(inodes []uint32) bool { return state == 'p' && slices.Equal(inodes, []uint32{7}) }}
		got, now := "", cluster.Instant(time.Hour)
		for _, state = range tt.polls {
			sockets := map[uint16][]uint32{443: {8}}
			if state == 'L' {
				sockets[80] = []uint32{7}
			}
			now += cluster.Instant(25 * time.Millisecond)
			got += fmt.Sprint(len(tracker.observe(sockets, now)) - 1)
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestListenerTracker_StopTimeIsTimeOfFirstFailedPoll(t *testing.T) {
	tracker := listenerTracker{ports: []uint16{80}, isSocketOpen: func([]uint32) bool { return false }}
	firstMiss := cluster.Instant(time.Hour)
	tracker.observe(map[uint16][]uint32{80: {7}}, firstMiss.Add(-time.Second))
	tracker.observe(nil, firstMiss)
	if listening := tracker.observe(nil, firstMiss.Add(closedListenerGrace)); len(listening) > 0 || tracker.lastMissingSince != firstMiss {
		t.Errorf("the ports %v listen, and the stop is dated %v, want %v", listening, tracker.lastMissingSince, firstMiss)
	}
}

var loopback = []netip.Addr{netip.MustParseAddr("127.0.0.1")}

func listen(t *testing.T, port uint16) (*net.TCPListener, uint16) {
	t.Helper()
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(loopback[0], port)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l, uint16(l.Addr().(*net.TCPAddr).Port)
}

func TestWatchListeners_ReportsStopAndStart(t *testing.T) {
	first, a := listen(t, 0)
	_, b := listen(t, 0)
	r := runUntilCleanup(t, func(ctx context.Context, report func(string)) {
		WatchListeners(ctx, ListenerOptions{Ports: []uint16{a, b}, Addresses: loopback, IsActive: func() bool { return true },
			Report: func(listening []uint16, _ cluster.Instant) { report(fmt.Sprint(listening)) }, Log: slog.New(slog.DiscardHandler)})
	})
	r.want(t, fmt.Sprint([]uint16{a, b}))
	first.Close()
	r.want(t, fmt.Sprint([]uint16{b}))
	listen(t, a)
	r.want(t, fmt.Sprint([]uint16{a, b}))
}

// HAProxy pauses a listener in this way. The tracker relies on the kernel to report the same inode
// number through netlink and in /proc.
func TestPausedListeningSocket_IsStillFoundAmongOpenFiles(t *testing.T) {
	l, port := listen(t, 0)
	lister := fence.ListeningSocketLister{Ports: []uint16{port}, Addresses: loopback}
	defer lister.Close()
	before, err := lister.List(t.Context())
	raw, rawErr := l.SyscallConn()
	if err != nil || rawErr != nil {
		t.Fatal(err, rawErr)
	}
	if controlErr := raw.Control(func(fd uintptr) { err = unix.Shutdown(int(fd), unix.SHUT_RD) }); controlErr != nil || err != nil {
		t.Fatal(controlErr, err)
	}
	if after, err := lister.List(t.Context()); err != nil || len(after) > 0 {
		t.Errorf("the paused socket is listed as a listener: %v, %v", after, err)
	}
	if !proc.IsSocketOpen(t.Context(), before[port]) {
		t.Error("the paused socket is not found")
	}
	l.Close()
	if proc.IsSocketOpen(t.Context(), before[port]) {
		t.Error("the closed socket is found")
	}
}
