package resolver_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/dns/resolver"
	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136"
	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136/dnstest"
)

func nodeOf(a netip.Addr) (cluster.NodeName, bool) {
	n, known := map[string]cluster.NodeName{"10.77.0.11": "db1", "fd77::12": "db2"}[a.String()]
	return n, known
}

func target(epoch cluster.Epoch, node cluster.NodeName, address string) endpoint.Target {
	return endpoint.Target{Epoch: epoch, Node: node, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
}

const minute = cluster.Instant(time.Minute)

// A name moves from db1 to db2. One of two real resolvers caches the record for longer than its
// TTL, as forgotten intermediate caches do.
func TestCheck_ReportsResolverThatCachesTooLong(t *testing.T) {
	key := dnstest.Key{Name: "baton", Algorithm: "hmac-sha256",
		Secret: base64.StdEncoding.EncodeToString([]byte("a secret of thirty-two letters.."))}
	server := dnstest.StartBIND(t, dnstest.Zone{Name: "shop.test", Key: key,
		UnprivilegedKey: dnstest.Key{Name: "other", Algorithm: key.Algorithm, Secret: key.Secret}})
	good := dnstest.StartUnbound(t, "shop.test", server.Addr, "cache-max-ttl: 0")
	stuck := dnstest.StartUnbound(t, "shop.test", server.Addr, "cache-min-ttl: 3600")
	name, err := rfc2136.Open("db", rfc2136.Options{Name: "db.shop.test", Zone: "shop.test",
		Servers: []netip.AddrPort{server.Addr}, Cluster: "shop", NodeOf: nodeOf,
		Key: rfc2136.Key{Name: key.Name, Algorithm: key.Algorithm, Secret: key.Secret},
		TTL: time.Second, SwitchTTL: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	w := &resolver.Checker{Name: "db.shop.test", Resolvers: []netip.AddrPort{good.Addr, stuck.Addr},
		MaxCacheAge: 10 * time.Second, NodeOf: nodeOf}

	// check runs Check at a simulated time.
	check := func(to endpoint.Target, now cluster.Instant) string {
		if err := w.Check(t.Context(), to, now); err != nil {
			return err.Error()
		}
		return ""
	}

	one, two := target(1, "db1", "10.77.0.11"), target(2, "db2", "fd77::12")
	if err := name.Set(t.Context(), one); err != nil {
		t.Fatal(err)
	}
	check(one, minute)
	if got := check(one, 2*minute); got != "" {
		t.Errorf("for the first primary: %s", got)
	}
	if err := name.Set(t.Context(), target(2, "db2",
		"10.77.0.99")); err != nil { // same address family, so the cached record is used
		t.Fatal(err)
	}
	moved := target(2, "db2", "10.77.0.99")
	if got := check(moved, 3*minute); got != "" {
		t.Errorf("before the cache should expire: %s", got)
	}
	want := "check DNS resolvers: " + stuck.Addr.String() +
		" still returns 10.77.0.11 (db1), although its cache should have expired after 10s"
	if got := check(moved, 4*minute); got != want {
		t.Errorf("after the cache should have expired:\ngot  %s\nwant %s", got, want)
	}

	// No record of the other address family is cached.
	two.Epoch = 3
	if err := name.Set(t.Context(), two); err != nil {
		t.Fatal(err)
	}
	check(two, 5*minute)
	if got := check(two, 6*minute); got != "" {
		t.Errorf("for an IPv6 address: %s", got)
	}
}

// startFakeResolver starts a resolver whose responses are filled in by the test.
func startFakeResolver(t *testing.T, network string, answer func(m *dns.Msg)) netip.AddrPort {
	t.Helper()
	addr, started, ended := dnstest.FreeAddr(t), make(chan struct{}), make(chan error, 1)
	s := &dns.Server{Addr: addr.String(), Net: network, NotifyStartedFunc: func() { close(started) },
		Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			m := new(dns.Msg)
			m.SetReply(q)
			answer(m)
			_ = w.WriteMsg(m)
		})}

	go func() { ended <- s.ListenAndServe() }()
	select {
	case <-started:
	case err := <-ended:
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = s.Shutdown(); <-ended })
	return addr
}

func TestCheck_DescribesWrongResponses(t *testing.T) {
	with := func(records ...string) func(*dns.Msg) {
		return func(m *dns.Msg) {
			for _, r := range records {
				rr, err := dns.NewRR(r)
				if err != nil {
					panic(err)
				}
				m.Answer = append(m.Answer, rr)
			}
		}
	}

	for name, tt := range map[string]struct {
		network string
		answer  func(*dns.Msg)
		wantErr string // empty if no error is expected
	}{
		"correct address": {"udp", with("db.shop.test. 1 IN A 10.77.0.11"), ""},
		"correct address through a CNAME": {"udp", with("db.shop.test. 1 IN CNAME x.shop.test.",
			"x.shop.test. 1 IN A 10.77.0.11"), ""},
		"correct address over TCP only": {"tcp", with("db.shop.test. 1 IN A 10.77.0.11"), ""},
		"server failure":                {"udp", func(m *dns.Msg) { m.Rcode = dns.RcodeServerFailure }, "responds with SERVFAIL"},
		"unknown name":                  {"udp", func(m *dns.Msg) { m.Rcode = dns.RcodeNameError }, "responds with NXDOMAIN"},
		"no address":                    {"udp", with(), "returns no address for db.shop.test"},
		"address of no node":            {"udp", with("db.shop.test. 1 IN A 10.9.9.9"), "still returns 10.9.9.9, although"},
		"additional address": {"udp", with("db.shop.test. 1 IN A 10.77.0.11", "db.shop.test. 1 IN A 10.9.9.9"),
			"still returns 10.77.0.11 (db1), 10.9.9.9, although"},
	} {
		t.Run(name, func(t *testing.T) {
			w := &resolver.Checker{Name: "db.shop.test",
				Resolvers: []netip.AddrPort{startFakeResolver(t, tt.network, tt.answer)}, NodeOf: nodeOf}
			to := target(1, "db1", "10.77.0.11")
			if err := w.Check(t.Context(), to, 1); err != nil {
				t.Fatalf("first check: %v", err)
			}
			err := w.Check(t.Context(), to, 2)
			switch {
			case tt.wantErr == "" && err != nil:
				t.Error(err)
			case tt.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tt.wantErr)):
				t.Errorf("got %v, want an error containing %q", err, tt.wantErr)
			}
		})
	}
}

func TestCheck_ReportsUnresponsiveResolverBeforeDeadline(t *testing.T) {
	unresponsive, err := net.ListenPacket("udp", dnstest.FreeAddr(t).String())
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	at := netip.MustParseAddrPort(unresponsive.LocalAddr().String())
	w := &resolver.Checker{Name: "db.shop.test", Resolvers: []netip.AddrPort{at}, NodeOf: nodeOf}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	to := target(1, "db1", "10.77.0.11")
	_ = w.Check(ctx, to, 1)
	if err := w.Check(ctx, to, 2); err == nil || !strings.Contains(err.Error(), at.String()+" does not respond") {
		t.Errorf("unresponsive resolver: %v", err)
	}
}

// The checker records when each resolver returns the new address, even while old cached records are
// not yet an error.
func TestChecker_ReportsPropagationTime(t *testing.T) {
	answer := func(address *atomic.Value) netip.AddrPort {
		return startFakeResolver(t, "udp", func(m *dns.Msg) {
			rr, err := dns.NewRR("db.shop.test. 1 IN A " + address.Load().(string))
			if err != nil {
				panic(err)
			}
			m.Answer = append(m.Answer, rr)
		})
	}

	var quick, slow atomic.Value
	quick.Store("10.77.0.12")
	slow.Store("10.77.0.11")
	one, other := answer(&quick), answer(&slow)
	w := &resolver.Checker{Name: "db.shop.test", Resolvers: []netip.AddrPort{one, other},
		MaxCacheAge: time.Minute, NodeOf: nodeOf}
	to := target(2, "db2", "10.77.0.12")
	check := func(to endpoint.Target, now cluster.Instant, want string) {
		t.Helper()
		if err := w.Check(t.Context(), to, now); err != nil {
			t.Errorf("unexpected error: %v", err)
		}
		// On a loaded machine the response may have arrived after the query timeout, so retry.
		for limit := time.Now().Add(time.Minute); w.StatusText() != want && time.Now().Before(limit); {
			_ = w.Check(t.Context(), to, now) // the result was already checked above
		}
		if got := w.StatusText(); got != want {
			t.Errorf("status is %q, want %q", got, want)
		}
	}

	check(to, minute, one.String()+" returned the new address immediately")
	slow.Store("10.77.0.12")
	const both = " returned the new address immediately; %s returned the new address after at most 4s"
	check(to, minute+cluster.Instant(4*time.Second), one.String()+fmt.Sprintf(both, other))
	check(to, minute+cluster.Instant(8*time.Second), one.String()+fmt.Sprintf(both, other))
	quick.Store("10.77.0.11")
	check(target(3, "db1", "10.77.0.11"), 2*minute, one.String()+" returned the new address immediately")
}

// An unresponsive resolver must not block the check, because endpoint maintenance runs again soon
// after a failover or switchover.
func TestCheck_DoesNotBlockBeforeCacheExpiry(t *testing.T) {
	unresponsive, err := net.ListenPacket("udp", dnstest.FreeAddr(t).String())
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	w := &resolver.Checker{Name: "db.shop.test", Resolvers: []netip.AddrPort{
		netip.MustParseAddrPort(unresponsive.LocalAddr().String())}, MaxCacheAge: time.Hour, NodeOf: nodeOf}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := w.Check(ctx, target(1, "db1", "10.77.0.11"), 1); err != nil || w.StatusText() != "" || ctx.Err() != nil {
		t.Errorf("error %v, status %q, context error %v", err, w.StatusText(), ctx.Err())
	}
	end, _ := ctx.Deadline()
	if left := time.Until(end); left < 30*time.Second {
		t.Errorf("only %s of the one-minute deadline remain", left)
	}
}
