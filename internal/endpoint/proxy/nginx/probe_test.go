package nginx_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/proxy/nginx"
)

// startGreetingServer starts a server that sends the given bytes to each client and counts the
// connections.
func startGreetingServer(t *testing.T, with string, connections *atomic.Int64) netip.AddrPort {
	t.Helper()
	return endpointtest.Serve(t, func(c net.Conn) {
		connections.Add(1)
		_, _ = c.Write([]byte(with))
		_, _ = c.Read(make([]byte, 1)) // wait until the client disconnects
	})
}

// mysqlPacket wraps body in the header of a server's first MySQL protocol packet.
func mysqlPacket(body string) string {
	return string([]byte{byte(len(body)), byte(len(body) >> 8), byte(len(body) >> 16), 0}) + body
}

// The valid greeting in this test is the start of a real MariaDB greeting.
func TestProbe_ReadsMySQLGreetingThroughNginx(t *testing.T) {
	var connections atomic.Int64
	good := mysqlPacket("\x0a5.5.5-10.11.14-MariaDB\x00\x07\x00\x00\x00abcdefgh\x00")
	at := map[cluster.NodeName]netip.AddrPort{
		"db1": startGreetingServer(t, good, &connections),
		"db2": netip.MustParseAddrPort("127.0.0.1:1"),
		"db3": startGreetingServer(t, mysqlPacket("\xff\x69\x04Host '10.0.0.9' is blocked"), new(atomic.Int64)),
		"db4": startGreetingServer(t, "220 mail.example.com ESMTP\r\n", new(atomic.Int64)),
		"db5": startGreetingServer(t, "", new(atomic.Int64)),
	}

	p := newTestNginx(t, streamConf).start()
	o := p.options(at)
	o.ProbeAddress = filepath.Join(p.dir, "front")
	o.WallClock = func() time.Time { return time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC) }
	e, err := nginx.Open("proxy", o)
	if err != nil {
		t.Fatal(err)
	}
	routeAndProbe := func(n cluster.NodeName, epoch cluster.Epoch, limit time.Duration) error {
		t.Helper()
		want := targetOf(n, at[n], epoch)
		if err := errors.Join(e.Set(t.Context(), want), endpointtest.Verify(t.Context(), "proxy", e, want)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		return e.DoPeriodicWork(ctx, want)
	}

	for i := range 3 { // only one probe is sent per epoch
		epoch := cluster.Epoch(1 + i/2)
		if err := routeAndProbe("db1", epoch, testTimeout); err != nil || connections.Load() != int64(epoch) {
			t.Fatalf("epoch %d: %v, %d connections", epoch, err, connections.Load())
		}
	}

	if !regexp.MustCompile(`^received a server greeting through /\S+/front \(5\.5\.5-10\.11\.14-MariaDB\) in [0-9.e+]+ ms$`).MatchString(e.StatusText()) {
		t.Errorf("unexpected status %q", e.StatusText())
	}
	for n, want := range map[cluster.NodeName]string{
		"db2": "nginx accepted the connection but could not reach a server",
		"db3": "the server refused the connection: Host '10.0.0.9' is blocked",
		"db4": "the response is not a MySQL server greeting",
	} {
		if err := routeAndProbe(n, 9, testTimeout); err == nil ||
			!strings.HasSuffix(err.Error(), "front: "+want+" (since 2026-11-20T10:00:00Z)") {
			t.Errorf("%s: %v, want %q", n, err, want)
		}
	}

	if err := routeAndProbe("db5", 9, 100*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with a server that sends no greeting: %v", err)
	}
	p.stop()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := e.DoPeriodicWork(ctx, targetOf("db1", at["db1"], 10)); err == nil ||
		!strings.Contains(err.Error(), "connect through nginx at") {
		t.Errorf("without nginx: %v", err)
	}
}

// No server responds for one hour. Then a server responds again.
func TestProbe_BacksOffWhileServerIsUnreachable(t *testing.T) {
	var connections atomic.Int64
	var greeting atomic.Value
	greeting.Store("")
	front := endpointtest.Serve(t, func(c net.Conn) {
		connections.Add(1)
		_, _ = c.Write([]byte(greeting.Load().(string)))
	})
	dir := t.TempDir()
	passed := time.Duration(0)
	start := time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC)
	e, err := nginx.Open("proxy", nginx.Options{File: filepath.Join(dir, "file"), StateFile: filepath.Join(dir, "note"),
		Upstream: "shop", Cluster: "shop", ProbeAddress: front.String(),
		WallClock: func() time.Time { return start.Add(passed) }})
	if err != nil {
		t.Fatal(err)
	}
	e.SetClock(func() cluster.Instant { return cluster.Instant(passed) })
	want := endpoint.Target{Epoch: 3, Node: "db1"}
	var tried []time.Duration
	for ; passed < time.Hour; passed += 10 * time.Second {
		before := connections.Load()
		err := e.DoPeriodicWork(t.Context(), want)
		if err == nil || !strings.HasSuffix(err.Error(),
			"nginx accepted the connection but could not reach a server (since 2026-11-20T10:00:00Z)") {
			t.Fatalf("after %s: %v", passed, err)
		}
		if connections.Load() != before {
			tried = append(tried, passed)
		}
	}

	if !slices.Equal(tried[:6], []time.Duration{0, 10 * time.Second, 20 * time.Second, 30 * time.Second, 40 * time.Second,
		60 * time.Second}) || len(tried) > 22 || time.Hour-tried[len(tried)-1] > 6*time.Minute {
		t.Errorf("probes were sent at %v", tried)
	}
	greeting.Store(mysqlPacket("\x0a11.4.2-MariaDB\x00"))
	passed += 5 * time.Minute
	if err := e.DoPeriodicWork(t.Context(), want); err != nil || !strings.HasPrefix(e.StatusText(), "received a server greeting through ") {
		t.Errorf("after the server recovered: %v, %q", err, e.StatusText())
	}
	before := connections.Load()
	greeting.Store("")
	want.Epoch++ // a new epoch is probed immediately, and the previous status is cleared
	if err := e.DoPeriodicWork(t.Context(), want); err == nil || connections.Load() == before || e.StatusText() != "" {
		t.Errorf("in a new epoch: %v, %q", err, e.StatusText())
	}
}
