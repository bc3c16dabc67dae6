package fence

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// held is a lab whose gate is open, with a client that has talked to the server over
// each address, and one whose answer the test gives.
func heldLab(t *testing.T) (l *lab, g *Gate, srv *server, clients []net.Conn) {
	l = newLab(t)
	srv = serve(l.host)
	g = openGate(l.host, testConfig())
	must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute)))
	for _, to := range clientTargets {
		clients = append(clients, l.client.dial(to, dbPort))
	}
	return l, g, srv, clients
}

func say(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// wantSilence fails if anything comes, an end included. It can only look for a while:
// the packets of a test are there within a fraction of it.
func wantSilence(t *testing.T, c net.Conn) {
	t.Helper()
	must(t, c.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	n, err := c.Read(make([]byte, 1))
	if n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("a held client read %d bytes, %v", n, err)
	}
	must(t, c.SetReadDeadline(time.Now().Add(patience)))
}

func wantLine(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("read %q, %v; want %q", got, err, want)
	}
}

func TestWhoIsHeldGoesOnAsIfNothingHadBeen(t *testing.T) {
	_, g, _, clients := heldLab(t)
	must(t, g.Hold(t.Context(), false))
	if m := mode(t, g); m != Held {
		t.Fatalf("the gate is %s, want held", m)
	}
	for _, c := range clients {
		say(t, c, "insert\n")
	}
	must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute))) // a renewal lets nobody through
	for _, c := range clients {
		wantSilence(t, c)
	}
	must(t, g.Resume(t.Context()))
	for _, c := range clients {
		wantLine(t, c, "insert\n")
	}
	if m := mode(t, g); m != Leased {
		t.Fatalf("the gate is %s, want leased", m)
	}
}

func TestAnswersLeaveUntilTheyAreHeld(t *testing.T) {
	l, g, srv, _ := heldLab(t)
	for _, answers := range []bool{true, false} {
		c := l.client.dial(virtual4, dbPort)
		say(t, c, "hold\n")
		statement := <-srv.accepted
		must(t, g.Hold(t.Context(), answers))
		say(t, statement, "done\n")
		if answers {
			wantLine(t, c, "done\n")
			say(t, c, "next\n")
			must(t, statement.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
			if n, err := statement.Read(make([]byte, 8)); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("the server has heard %d bytes of a request that waits, %v", n, err)
			}
		} else {
			wantSilence(t, c)
		}

		must(t, g.Resume(t.Context()))
	}
}

// Who connects is let in by the kernel, hears nothing, and learns of the switch by a
// reset, as those do who have been there before.
func TestWhoConnectsWhileClientsAreHeldIsNotRefused(t *testing.T) {
	l, g, _, clients := heldLab(t)
	must(t, g.Hold(t.Context(), false))
	for _, to := range clientTargets {
		before := l.client.synRetransmissions()
		c, err := l.client.tryDial(to, dbPort)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		if n := l.client.synRetransmissions() - before; n != 0 {
			t.Errorf("a connect to %v took %d SYN retransmissions", to, n)
		}
		say(t, c, "hello\n")
		clients = append(clients, c)
	}

	for _, c := range clients {
		wantSilence(t, c)
	}
	var n int
	l.host.do(func() (err error) { n, err = DestroyClientSockets(t.Context(), testScope()); return err })
	if n < len(clients) {
		t.Errorf("%d sockets were destroyed, want %d", n, len(clients))
	}
	for _, c := range clients {
		wantReset(t, c)
	}
}

func TestNobodyIsHeldForLongerThanTheLease(t *testing.T) {
	for _, answers := range []bool{true, false} {
		l, g, _, _ := heldLab(t)
		end := clock.Now().Add(300 * time.Millisecond)
		must(t, g.OpenUntil(t.Context(), end))
		must(t, g.Hold(t.Context(), answers))
		until(t, "the gate is shut", func() bool { return mode(t, g) == Closed })
		if clock.Now() < end.Add(-20*time.Millisecond) { // what the kernel rounds
			t.Error("the gate has shut before the end of the lease")
		}
		l.client.wantRefused(virtual4, dbPort)
	}
}

func TestAGateThatIsShutHoldsNobody(t *testing.T) {
	l, g, _, _ := heldLab(t)
	must(t, g.Hold(t.Context(), false))
	must(t, g.Close(t.Context()))
	must(t, g.Resume(t.Context())) // too late
	l.client.wantRefused(virtual4, dbPort)
	must(t, g.Hold(t.Context(), true))
	if m := mode(t, g); m != Closed {
		t.Fatalf("the gate is %s, want closed", m)
	}
}

func TestANewAgentFindsClientsHeld(t *testing.T) {
	l, g, _, clients := heldLab(t)
	must(t, g.Hold(t.Context(), false))
	g.Leave()
	g = openGate(l.host, testConfig())
	if m := mode(t, g); m != Held {
		t.Fatalf("the gate is %s, want held", m)
	}
	say(t, clients[0], "insert\n")
	wantSilence(t, clients[0])
	must(t, g.Resume(t.Context()))
	wantLine(t, clients[0], "insert\n")
}

func TestWhatTheServerHasNotReadIsSeen(t *testing.T) {
	l, _, srv, clients := heldLab(t)
	unread := func() (n int) {
		l.host.do(func() (err error) { n, err = Unread(t.Context(), testScope()); return err })
		return n
	}
	say(t, clients[0], "hold\n")
	<-srv.accepted // the server reads no more of it
	if n := unread(); n != 0 {
		t.Fatalf("%d connections have something unread, want none", n)
	}
	say(t, clients[0], "insert\n")
	until(t, "the request is seen", func() bool { return unread() == 1 })
}
