package tickle

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/fence/rawtcp"
	"github.com/baton-db/baton/internal/platform/clock"
)

// idlePerHost is large because a firewall drops a single ACK with a probability of 3 in 4,
// depending on the connection's sequence numbers.
const idlePerHost = 24

func TestSend_ResetsAllIdleClientsOfDeadHost(t *testing.T) {
	for name, firewalls := range map[string][]string{
		"behind a switch, and behind a router":                        nil,
		"with strict stateful firewalls on the client and the router": {"near", "rt"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, fmt.Sprintf("f%d", len(firewalls)))
			for _, host := range firewalls {
				l.addStrictFirewall(host)
			}
			l.startEchoServer("db1")
			var idle []net.Conn
			back := map[*net.TCPConn]dialParams{} // clients that will reconnect from the same port
			for _, host := range []string{"near", "far"} {
				for _, to := range serviceAddrs() {
					for range idlePerHost {
						idle = append(idle, l.dial(host, to, 0))
					}
					d := dialParams{host, to, uint16(20_000 + len(back))} // a port outside the ephemeral range
					back[l.dial(d.host, d.to, d.from)] = d
				}
			}
			known := l.listConnections("db1")
			if len(known) != len(idle)+len(back) {
				t.Fatalf("the old host knows %d connections, want %d", len(known), len(idle)+len(back))
			}

			must(t, l.SetPort(t.Context(), "db1", false))
			l.startEchoServer("db2")
			l.moveVIPsToDB2()
			var alive []net.Conn
			// Start no process during this loop, because a fork briefly keeps the sockets open.
			for c, d := range back {
				must(t, c.SetLinger(0))
				must(t, c.Close())
				alive = append(alive, l.dial(d.host, d.to, d.from), l.dial(d.host, d.to, 0))
			}
			for range 2 { // sending twice is harmless
				sent, err := l.send(known, Options{})
				if want := (Result{Connections: len(known)}); err != nil || sent != want {
					t.Fatalf("sent %+v and %v, want %+v", sent, err, want)
				}
			}

			for _, c := range idle {
				wantReset(t, c)
			}
			for _, c := range alive {
				if err := echo(c); err != nil {
					t.Errorf("a connection with the new host, from %s: %v", c.LocalAddr(), err)
				}
			}
		})
	}
}

// A client's response to a single packet is enough to detect it.
func TestResponseTracker_DetectsClientResponses(t *testing.T) {
	l := newLab(t, "heard")
	l.startEchoServer("db1")
	for _, to := range serviceAddrs() {
		for range 3 {
			l.dial("near", to, 0)
		}
	}

	known := l.listConnections("db1")
	must(t, l.SetPort(t.Context(), "db1", false))
	l.moveVIPsToDB2()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	want := []int{1, len(known) - 2} // the other clients get no packet, so they do not respond
	var got []int
	must(t, l.RunOnHost("db2", func() error {
		from := rawtcp.Sockets{}
		defer from.Close()
		for _, c := range known {
			if err := from.Open(c.Local.Addr()); err != nil {
				return err
			}
		}

		tracker, err := newResponseTracker(known, from)
		if err != nil {
			return err
		}
		defer tracker.closeSockets()
		for _, i := range want {
			if err := sendSegment(from, known[i], tickleACKSegments()[0]); err != nil {
				return err
			}
		}

		for len(got) < len(want) && ctx.Err() == nil {
			tracker.pollResponses(func(i int) { got = append(got, i) })
		}
		return ctx.Err()
	}))

	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got responses from %v, want %v", got, want)
	}
}

// One SYN-ACK per connection is enough, regardless of its sequence numbers. Of ACKs with fixed
// numbers, three in four would be dropped.
func TestTickleSYNACK_PassesStrictFirewall(t *testing.T) {
	l := newLab(t, "synack")
	l.addStrictFirewall("near")
	l.addStrictFirewall("rt")
	l.startEchoServer("db1")
	var idle []net.Conn
	for _, host := range []string{"near", "far"} {
		for _, to := range serviceAddrs() {
			for range idlePerHost {
				idle = append(idle, l.dial(host, to, 0))
			}
		}
	}

	known := l.listConnections("db1")
	must(t, l.SetPort(t.Context(), "db1", false))
	l.moveVIPsToDB2()
	must(t, l.RunOnHost("db2", func() error {
		from := rawtcp.Sockets{}
		defer from.Close()
		for _, c := range known {
			if err := errors.Join(from.Open(c.Local.Addr()), sendSegment(from, c, synAck())); err != nil {
				return err
			}
		}
		return nil
	}))

	for _, c := range idle {
		wantReset(t, c)
	}
}

type dialParams struct {
	host string
	to   netip.AddrPort
	from uint16
}

func TestSend_RequiresLocalAddressAndPermission(t *testing.T) {
	l := newLab(t, "own")
	l.startEchoServer("db1")
	c := l.dial("near", serviceAddrs()[0], 0)
	sent, err := l.send(l.listConnections("db1"), Options{})
	if !errors.Is(err, syscall.EADDRNOTAVAIL) || sent != (Result{}) {
		t.Fatalf("sent %+v and %v, want nothing: db1 has the address", sent, err)
	}
	must(t, echo(c))

	known := l.listConnections("db1")
	must(t, l.SetPort(t.Context(), "db1", false))
	l.moveVIPsToDB2()
	checks := 0
	sent, err = l.send(known, Options{IsAllowed: func() bool { checks++; return false }})
	if !errors.Is(err, ErrNotAllowed) || sent != (Result{}) || checks != 1 {
		t.Errorf("got %+v and %v after %d permission checks, want nothing sent and ErrNotAllowed", sent, err, checks)
	}
}

func TestBuildPacket_MatchesRFCEncoding(t *testing.T) {
	for name, tt := range map[string]struct {
		from, to string
		want     string
	}{
		"IPv4": {"10.77.0.50:3306", "10.77.1.21:40000",
			"45000028000040004006" + "0000" + "0a4d0032" + "0a4d0115" + // the kernel fills in the IP checksum
				"0cea9c40" + "80000000" + "00000000" + "501004d2" + "6bf7" + "0000"},
		"IPv6": {"[fd77::50]:3306", "[fd77:1::21]:40000",
			"6000000000140640" + "fd770000000000000000000000000050" + "fd770001000000000000000000000021" +
				"0cea9c40" + "80000000" + "00000000" + "501004d2" + "8676" + "0000"},
	} {
		t.Run(name, func(t *testing.T) {
			b := rawtcp.BuildPacket(netip.MustParseAddrPort(tt.from), netip.MustParseAddrPort(tt.to), rawtcp.SegmentFields{Seq: 1 << 31, Flags: rawtcp.FlagACK})
			if got := hex.EncodeToString(b); got != tt.want {
				t.Errorf("\ngot  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestSend_StopsWhenContextIsCanceled(t *testing.T) {
	l := newLab(t, "ctx")
	must(t, l.SetPort(t.Context(), "db1", false))
	l.moveVIPsToDB2()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	many := make([]Connection, 10*burstSize)
	for i := range many {
		many[i] = Connection{Local: serviceAddrs()[0], Remote: netip.AddrPortFrom(
			netip.MustParseAddr("10.77.0.21"), uint16(20000+i))}
	}
	checks := 0
	var err error
	must(t, l.RunOnHost("db2", func() error {
		// At this rate, sending would take an hour.
		_, err = Send(ctx, many, Options{Rate: 1, IsAllowed: func() bool {
			if checks++; checks == 1 {
				cancel()
			}
			return true
		}})
		return nil
	}))
	if !errors.Is(err, context.Canceled) || checks != 1 {
		t.Errorf("%v after %d bursts, want context.Canceled after one", err, checks)
	}
}

// BenchmarkTakeover measures the time from when the new host has the VIPs until the last idle
// client has received its reset. It covers clients on the same switch, and clients behind a router
// with a strict stateful firewall.
func BenchmarkTakeover(b *testing.B) {
	for _, where := range []struct{ name, host, firewall string }{{"switch", "near", ""}, {"firewall", "far", "rt"}} {
		for _, n := range []int{100, 1000, 10_000} {
			for _, to := range serviceAddrs() {
				b.Run(fmt.Sprintf("%s/%s/%d", where.name, map[bool]string{true: "IPv4", false: "IPv6"}[to.Addr().Is4()], n),
					func(b *testing.B) {
						var resets, sendings, worked []time.Duration
						for round := 0; b.Loop(); round++ {
							b.StopTimer()
							l := newLab(b, fmt.Sprintf("b%d-%d-%d", n, to.Addr().BitLen(), round))
							if where.firewall != "" {
								l.addStrictFirewall(where.firewall)
							}
							reset, sending, work := l.measureTakeover(b, where.host, n, to)
							resets, sendings, worked = append(resets, reset), append(sendings, sending), append(worked, work)
							b.StartTimer()
						}

						slices.Sort(resets)
						slices.Sort(sendings)
						slices.Sort(worked)
						for unit, d := range map[string]time.Duration{
							"ms/last-reset-median": resets[len(resets)/2], "ms/last-reset-max": resets[len(resets)-1],
							"ms/sending-median":     sendings[len(sendings)/2],
							"cpu-ms/sending-median": worked[len(worked)/2],
						} {
							b.ReportMetric(float64(d.Microseconds())/1000, unit)
						}
					})
			}
		}
	}
}

// measureTakeover makes a host's idle clients lose their server, and has another host reset them.
// The sending thread's CPU time includes the kernel's work on its behalf. Because all hosts are
// namespaces on one machine, that covers the whole path of every packet and of its response.
func (l *lab) measureTakeover(b *testing.B, host string, n int, to netip.AddrPort) (took, sending, work time.Duration) {
	b.Helper()
	l.startEchoServerProcess("db1")
	conns := make([]net.Conn, n)
	must(b, l.RunOnHost(host, func() (err error) {
		for i := range conns {
			if conns[i], err = dial(b.Context(), to, 0); err != nil {
				return err
			}
			if err = echo(conns[i]); err != nil { // wait for the accept, so that the queue does not overflow
				return err
			}
		}
		return nil
	}))
	known := l.listConnections("db1")
	must(b, l.SetPort(b.Context(), "db1", false))
	l.startEchoServer("db2")
	l.moveVIPsToDB2()

	var last time.Duration
	var mu sync.Mutex
	var readers, waiting sync.WaitGroup
	begun := clock.Now() // reset below, before anything is sent
	waiting.Add(n)
	for _, c := range conns {
		must(b, c.SetDeadline(time.Time{}))
		readers.Go(func() {
			waiting.Done()
			_, err := c.Read(make([]byte, 1))
			at := clock.Now()
			c.Close()
			mu.Lock()
			defer mu.Unlock()
			if !errors.Is(err, syscall.ECONNRESET) {
				b.Errorf("%v, want a reset", err)
			}
			last = max(last, at.Sub(begun))
		})
	}
	waiting.Wait()
	mu.Lock()
	begun = clock.Now()
	mu.Unlock()
	must(b, l.RunOnHost("db2", func() error {
		before := threadCPUTime(b)
		sent, err := Send(b.Context(), known, Options{})
		work = time.Duration(threadCPUTime(b) - before)
		if err == nil && sent.Connections != n {
			err = fmt.Errorf("sent %+v", sent)
		}
		return err
	}))
	sending = clock.Now().Sub(begun)
	readers.Wait()
	return last, sending, work
}
