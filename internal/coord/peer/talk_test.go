package peer_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
)

// TestSmallMessagesAreAnswered, also by a node whose agent is another one meanwhile.
func TestSmallMessagesAreAnswered(t *testing.T) {
	a := newAuthority(t)
	db2 := a.identity(t, "db2")
	start := func(at netip.AddrPort, word string) (netip.AddrPort, func()) {
		l := listen(t, db2, "db2", map[cluster.NodeName]netip.AddrPort{"db1": at, "db2": at}, 0)
		l.Talk(func(from cluster.NodeName, m []byte) []byte { return []byte(string(from) + " " + string(m) + word) })
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- l.Serve(ctx) }()
		return netip.MustParseAddrPort(l.Addr().String()), func() { stop(); <-ended }
	}
	at, stop := start(netip.AddrPortFrom(loopback, 0), "!")

	db1 := listen(t, a.identity(t, "db1"), "db1", map[cluster.NodeName]netip.AddrPort{"db2": at}, 0)
	defer db1.Close()
	up := make(chan struct{}, 100)
	line := db1.Line(t.Context(), peer.LineOptions{To: "db2", Patience: 20 * time.Millisecond, Every: 5 * time.Millisecond,
		Up: func() { up <- struct{}{} }})
	said := func(want string) {
		t.Helper()
		answers := make(chan string, 10000)
		for late := time.After(30 * time.Second); ; {
			line.Say([]byte("hello"), func(b []byte) { answers <- string(b) })
			select {
			case got := <-answers:
				if got == want {
					return
				}
			case <-time.After(5 * time.Millisecond):
			case <-late:
				t.Fatalf("no %q: %v", want, line.Why())
			}
		}
	}

	said("db1 hello!")
	<-up
	if why := line.Why(); why != nil {
		t.Errorf("it answers, and %v", why)
	}
	stop()
	_, stop = start(at, "?")
	defer stop()
	said("db1 hello?")
}

// TestAnOlderAgentDoesNotAnswerSmallMessages, and one is told so.
func TestAnOlderAgentDoesNotAnswerSmallMessages(t *testing.T) {
	a := newAuthority(t)
	old := listen(t, a.identity(t, "db2"), "db2", map[cluster.NodeName]netip.AddrPort{"db1": netip.AddrPortFrom(loopback, 1)}, 0)
	at := serve(t, old)
	db1 := listen(t, a.identity(t, "db1"), "db1", map[cluster.NodeName]netip.AddrPort{"db2": at}, 0)
	defer db1.Close()
	line := db1.Line(t.Context(), peer.LineOptions{To: "db2", Patience: time.Millisecond, Every: time.Millisecond})
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		line.Say(nil, func([]byte) { t.Error("it answers") })
		if why := line.Why(); why != nil && strings.Contains(why.Error(), "speak with db2") {
			t.Log(why)
			return
		}
	}
	t.Errorf("nobody says why: %v", line.Why())
}
