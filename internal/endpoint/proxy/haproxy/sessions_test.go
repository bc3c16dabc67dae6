package haproxy_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/proxy/haproxy"
	"github.com/baton-db/baton/internal/endpoint/proxy/haproxy/haproxytest"
)

// lead has e lead to a server, and checks that it does.
func lead(t *testing.T, e endpoint.Endpoint, n cluster.NodeName, at netip.AddrPort, epoch cluster.Epoch) {
	t.Helper()
	want := endpoint.Target{Epoch: epoch, Node: n, Addresses: []netip.Addr{at.Addr()}, Port: int(at.Port())}
	if err := e.Set(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	if err := endpointtest.Verify(t.Context(), "lb", e, want); err != nil {
		t.Fatal(err)
	}
}

// TestNobodyStaysAtTheOldServer: clients come back the moment they lose their connection,
// and HAProxy has several threads, of which some may not know of the new address yet.
func TestNobodyStaysAtTheOldServer(t *testing.T) {
	for _, backend := range []string{"write", "each"} {
		t.Run(backend, func(t *testing.T) {
			var open [2]atomic.Int64
			serve := func(i int) netip.AddrPort {
				return endpointtest.Serve(t, func(c net.Conn) {
					open[i].Add(1)
					defer open[i].Add(-1)
					_, _ = io.WriteString(c, "x")
					_, _ = io.Copy(io.Discard, c)
				})
			}
			names := []cluster.NodeName{"db1", "db2"}
			at := map[cluster.NodeName]netip.AddrPort{"db1": serve(0), "db2": serve(1)}
			h, e := opened(t, backend, at, true, "")
			lead(t, e, "db1", at["db1"], 1)

			const clients = 5
			ctx, stop := context.WithCancel(t.Context())
			var all sync.WaitGroup
			defer all.Wait()
			defer stop()
			for range clients {
				all.Go(func() { reconnect(ctx, h.Dir+"/"+backend) })
			}
			for epoch := range 100 {
				now, before := (epoch+1)%2, epoch%2
				lead(t, e, names[now], at[names[now]], cluster.Epoch(epoch+2))
				endpointtest.WaitUntil(t, "all clients are at the new server", func() bool {
					return open[now].Load() == clients && open[before].Load() == 0
				})
			}
		})
	}
}

// reconnect is a client that connects anew whenever it is cut off, until ctx ends.
func reconnect(ctx context.Context, socket string) {
	for ctx.Err() == nil {
		c, err := net.Dial("unix", socket)
		if err != nil {
			continue
		}
		end := context.AfterFunc(ctx, func() { _ = c.Close() })
		_, err = io.Copy(io.Discard, c)
		end()
		_ = c.Close()
		if err != nil {
			time.Sleep(time.Millisecond)
		}
	}
}

// TestNobodyWaitsForADeadServer: clients whose connections to it were on their way are told,
// or led to the new one, once HAProxy has given those up.
func TestNobodyWaitsForADeadServer(t *testing.T) {
	for _, backend := range []string{"write", "each"} {
		t.Run(backend, func(t *testing.T) {
			at := map[cluster.NodeName]netip.AddrPort{"db1": deaf(t), "db2": echo(t, "db2")}
			h, e := opened(t, backend, at, true, "timeout connect 300ms")
			lead(t, e, "db1", at["db1"], 1)
			var clients []net.Conn
			for range 5 {
				c, err := net.Dial("unix", h.Dir+"/"+backend)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				clients = append(clients, c)
			}

			endpointtest.WaitUntil(t, "all are on their way", func() bool {
				return strings.Count(h.Ask(t, "show sess"), " be="+backend+" ") == len(clients)
			})
			lead(t, e, "db2", at["db2"], 2)
			for _, c := range clients {
				_ = c.SetReadDeadline(time.Now().Add(patience))
				if _, err := c.Read(make([]byte, 3)); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("a client waits for the dead server: %v", err)
				}
			}
		})
	}
}

// deaf is a server whose host answers nobody: it listens, and its queue is full.
func deaf(t *testing.T) netip.AddrPort {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	if err := errors.Join(syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}),
		syscall.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(name.(*syscall.SockaddrInet4).Port))
	for range 100 {
		c, err := net.DialTimeout("tcp", at.String(), 300*time.Millisecond)
		if err != nil {
			return at
		}
		t.Cleanup(func() { _ = c.Close() })
	}

	t.Fatal("its queue is never full")
	return at
}

// TestWhatAnAgentLeftHalfWayIsFinished: it died after it had given the new address.
func TestWhatAnAgentLeftHalfWayIsFinished(t *testing.T) {
	at := map[cluster.NodeName]netip.AddrPort{"db1": echo(t, "db1"), "db2": echo(t, "db2")}
	h := haproxytest.Start(t, "admin", sections)
	o := haproxy.Options{Sockets: []string{h.Socket}, Backend: "write", Server: "current", Shutdown: true, Nodes: at}
	lead(t, haproxy.Open("lb", o), "db1", at["db1"], 1)
	old, _ := client(t, h.Dir+"/write")

	h.Ask(t, "set server write/current state maint; set server write/current addr 127.0.0.1 port "+
		strconv.Itoa(int(at["db2"].Port())))
	lead(t, haproxy.Open("lb", o), "db2", at["db2"], 2)
	if _, err := old.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the session to the old server is not ended: %v", err)
	}
	if _, who := client(t, h.Dir+"/write"); who != "db2" {
		t.Errorf("led to %s", who)
	}
}

// TestANewAddressIsNotTakenForTheOldOne by HAProxy's own checks, which have found the dead
// server down and would take their time to find the new one up.
func TestANewAddressIsNotTakenForTheOldOne(t *testing.T) {
	at := map[cluster.NodeName]netip.AddrPort{"db1": netip.MustParseAddrPort("127.0.0.1:1"), "db2": echo(t, "db2")}
	h := haproxytest.Start(t, "admin", `
listen write
    bind unix@DIR/write
    server current 127.0.0.1:1 check inter 10ms fall 1 rise 100000 disabled
`)

	e := haproxy.Open("lb", haproxy.Options{Sockets: []string{h.Socket}, Backend: "write", Server: "current", Nodes: at})
	if err := e.Set(t.Context(), endpoint.Target{Epoch: 1, Node: "db1",
		Addresses: []netip.Addr{at["db1"].Addr()}, Port: 1}); err != nil {
		t.Fatal(err)
	}
	endpointtest.WaitUntil(t, "HAProxy finds it down", func() bool { _, err := e.Observe(t.Context()); return err != nil })
	lead(t, e, "db2", at["db2"], 2)
	if _, who := client(t, h.Dir+"/write"); who != "db2" {
		t.Errorf("led to %s", who)
	}
}
