package fence

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"
)

// timersOf returns the timers of the server's side of a client's connection. The connection must
// already be accepted.
func timersOf(t *testing.T, l *lab, c net.Conn) ConnTimers {
	t.Helper()
	var all []ConnTimers
	l.host.mustRun(func() (err error) { all, err = ListConnTimers(t.Context(), testScope()); return err })
	for _, w := range all {
		if w.Socket == serverSide(c) {
			if !w.HasInfo {
				t.Fatalf("the kernel reports no tcp_info for %+v", w)
			}
			return w
		}
	}
	t.Fatalf("%v is not among %+v", serverSide(c), all)
	return ConnTimers{}
}

// startListener starts a listener and returns a function that accepts one connection and returns
// the server's side.
func startListener(t *testing.T, s *namespace, port int) func() *net.TCPConn {
	t.Helper()
	var listener net.Listener
	s.mustRun(func() (err error) {
		without := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{Enable: false}, KeepAlive: -1}
		listener, err = without.Listen(t.Context(), "tcp", netip.AddrPortFrom(vip4, uint16(port)).String())
		return err
	})

	t.Cleanup(func() { listener.Close() })
	return func() *net.TCPConn {
		c, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c.(*net.TCPConn)
	}
}

// tickToleranceMs is the precision of the kernel's times, which are rounded to jiffies, in
// milliseconds.
const tickToleranceMs = 20

func TestListConnTimers_DetectsKeepaliveProbes(t *testing.T) {
	l := newLab(t)
	accept := startListener(t, l.host, dbPort)
	dial := func(probes net.KeepAliveConfig) (client net.Conn, server *net.TCPConn) {
		l.client.mustRun(func() (err error) {
			d := net.Dialer{KeepAlive: -1, KeepAliveConfig: probes, Timeout: 5 * time.Second}
			client, err = d.DialContext(context.Background(), "tcp", netip.AddrPortFrom(vip4, dbPort).String())
			return err
		})
		t.Cleanup(func() { client.Close() })
		return client, accept()
	}

	silent, _ := dial(net.KeepAliveConfig{})
	quiet := timersOf(t, l, silent)
	if quiet.Timer != NoTimer {
		t.Errorf("a connection without keepalive has the timer %d", quiet.Timer)
	}

	watched, server := dial(net.KeepAliveConfig{})
	if err := server.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Hour}); err != nil {
		t.Fatal(err)
	}
	if w := timersOf(t, l, watched); w.Timer != KeepaliveTimer || w.Expires > time.Hour.Milliseconds() ||
		w.Expires < (50*time.Minute).Milliseconds() {
		t.Errorf("the server's keepalive is one hour, but the timer is %d with %d ms remaining", w.Timer, w.Expires)
	}

	// A keepalive probe from the client counts as one segment without data, and not as a received
	// ACK.
	withKeepalive, _ := dial(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 100})
	before := timersOf(t, l, withKeepalive)
	began := time.Now()
	for again := time.NewTicker(100 * time.Millisecond); ; <-again.C {
		passed := uint32(time.Since(began).Milliseconds())
		w := timersOf(t, l, withKeepalive)
		if w.SegmentsIn > before.SegmentsIn {
			if w.DataSegmentsIn != before.DataSegmentsIn || w.DataSegmentsOut != before.DataSegmentsOut || w.Timer != NoTimer {
				t.Errorf("a probe counts as %+v, before %+v", w, before)
			}
			if least := before.SinceLastAckMs + passed; w.SinceLastAckMs+tickToleranceMs < least {
				t.Errorf("after a probe the last ACK is %d ms old, want %d: the probe was counted as an ACK", w.SinceLastAckMs, least)
			}
			break
		}
		if time.Since(began) > 20*time.Second {
			t.Fatalf("no keepalive probe arrived: %+v", w)
		}
	}
	if w := timersOf(t, l, silent); w.SegmentsIn != quiet.SegmentsIn {
		t.Errorf("a client without keepalive has sent %d segments since it connected", w.SegmentsIn-quiet.SegmentsIn)
	}

	// The response to the server's own probe counts as a received ACK.
	answering, server := dial(net.KeepAliveConfig{})
	before = timersOf(t, l, answering)
	if err := server.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second,
		Interval: time.Second}); err != nil {
		t.Fatal(err)
	}
	for again, began := time.NewTicker(50*time.Millisecond), time.Now(); ; <-again.C {
		if w := timersOf(t, l, answering); w.SegmentsIn > before.SegmentsIn {
			if w.SinceLastAckMs >= uint32(time.Since(began).Milliseconds()) {
				t.Errorf("after the probe response the last ACK is %d ms old: the response was not counted as an ACK", w.SinceLastAckMs)
			}
			break
		}
		if time.Since(began) > 20*time.Second {
			t.Fatal("no response to the keepalive probe arrived")
		}
	}
}
