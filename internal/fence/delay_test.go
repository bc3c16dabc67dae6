package fence

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// silent says whether a connect gets no answer. It can only wait for a while; an answer comes
// within a fraction of it.
func silent(t *testing.T, s *space, to netip.Addr) bool {
	t.Helper()
	err := s.try(func() error {
		c, err := net.DialTimeout("tcp", netip.AddrPortFrom(to, dbPort).String(), 100*time.Millisecond)
		if err == nil {
			c.Close()
		}
		return err
	})
	var late net.Error
	return errors.As(err, &late) && late.Timeout()
}

// TestWhoConnectsGetsNoAnswerForAWhile: nobody else notices, and whoever is refused later
// learns it at once.
func TestWhoConnectsGetsNoAnswerForAWhile(t *testing.T) {
	l, g, _, clients := heldLab(t)
	delayed := []netip.Addr{virtual4, virtual6}
	must(t, g.Delay(t.Context(), delayed, time.Hour))
	must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute))) // a renewal ends nothing
	for _, to := range delayed {
		if !silent(t, l.client, to) {
			t.Errorf("who connects to %s has an answer", to)
		}
		l.host.dial(to, dbPort)
	}
	l.client.dial(own4, dbPort)
	for _, c := range clients {
		must(t, echo(c))
	}

	must(t, g.Delay(t.Context(), nil, 0))
	for _, to := range delayed {
		l.client.dial(to, dbPort)
	}

	must(t, g.Delay(t.Context(), delayed, time.Hour))
	must(t, g.Close(t.Context()))
	l.client.wantRefused(virtual4, dbPort)

	must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute)))
	must(t, g.Delay(t.Context(), delayed, time.Hour))
	g.Leave()
	openGate(l.host, testConfig()) // of an agent that does not know who waits
	l.client.dial(virtual4, dbPort)
}

func TestTheKernelEndsADelayByItself(t *testing.T) {
	l, g, _, _ := heldLab(t)
	must(t, g.Delay(t.Context(), []netip.Addr{virtual4}, 10*time.Millisecond))
	until(t, "who connects has an answer", func() bool { return !silent(t, l.client, virtual4) })
}

func TestWhoHasNotSaidAnythingYetIsSeen(t *testing.T) {
	l, _, _, _ := heldLab(t) // whose clients have talked
	speechless := func(younger time.Duration) (n int) {
		l.host.do(func() (err error) { n, err = Speechless(t.Context(), testScope(), younger); return err })
		return n
	}
	if n := speechless(time.Hour); n != 0 {
		t.Fatalf("%d connections are new, want none", n)
	}
	c, err := l.client.tryDial(virtual4, dbPort)
	must(t, err)
	defer c.Close()
	until(t, "the new connection is seen", func() bool { return speechless(time.Hour) == 1 })
	until(t, "it is new no more", func() bool { return speechless(time.Millisecond) == 0 })
	must(t, echo(c))
	if n := speechless(time.Hour); n != 0 {
		t.Errorf("%d connections are new once the client has talked, want none", n)
	}
}
