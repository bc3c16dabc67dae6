package rfc2136_test

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136/dnstest"
)

// queryResolver returns the address and the remaining TTL that a resolver gives to its clients.
func queryResolver(t *testing.T, resolver *dnstest.Server, name string) (address string, ttl uint32) {
	t.Helper()
	m, err := resolver.Query(name+"."+zone, dns.TypeA)
	if err != nil || len(m.Answer) != 1 {
		t.Fatalf("the resolver returned %v (%v)", m, err)
	}
	return m.Answer[0].(*dns.A).A.String(), m.Answer[0].Header().Ttl
}

// A caching resolver keeps returning the old address, but only until the TTL expires. Verification
// queries the zone's server and does not wait for that.
func TestResolver_ReturnsNewAddressAfterTTL(t *testing.T) {
	t.Parallel()
	s := dnstest.StartBIND(t, testZone())
	resolver := dnstest.StartUnbound(t, zone, s.Addr)

	_, err := open(t, testOptions("long", resolver.Addr)).Observe(t.Context())
	if want := "FORMERR: the server does not understand signed messages: dns.servers must list the primary server of zone shop.test"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("resolver configured as server: got %v, want an error containing %q", err, want)
	}

	long := testOptions("long", s.Addr)
	long.TTL, long.SwitchTTL = time.Hour, time.Hour
	var now atomic.Int64
	long.Now, long.Resolvers = func() cluster.Instant { return cluster.Instant(now.Load()) },
		[]netip.AddrPort{resolver.Addr}
	e := open(t, long)
	mustSet(t, e, db1(1))
	if got, _ := queryResolver(t, resolver, "long"); got != "10.77.0.11" {
		t.Fatalf("the resolver returned %s", got)
	}
	mustSet(t, e, db2(2)) // mustSet also verifies the result
	if got, ttl := queryResolver(t, resolver, "long"); got != "10.77.0.11" || ttl > 3600 {
		t.Errorf("the resolver returned %s with TTL %d s, want the cached old address", got, ttl)
	}
	// After one hour on the agent's clock, the cached record should have expired.
	if err := e.DoPeriodicWork(t.Context(), db2(2)); err != nil {
		t.Errorf("before the cache should expire: %v", err)
	}
	now.Add(int64(2 * time.Hour))
	err = e.DoPeriodicWork(t.Context(), db2(2))
	if want := resolver.Addr.String() + " still returns 10.77.0.11 (db1), although its cache should have expired after 1h0m2s"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("after the cache should have expired: got %v, want an error containing %q", err, want)
	}

	short := testOptions("short", s.Addr)
	short.SwitchTTL = time.Second
	e = open(t, short)
	mustSet(t, e, db1(1))
	if got, _ := queryResolver(t, resolver, "short"); got != "10.77.0.11" {
		t.Fatalf("the resolver returned %s", got)
	}
	mustSet(t, e, db2(2))
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for {
		got, ttl := queryResolver(t, resolver, "short")
		if got == "10.77.0.12" {
			return
		}
		if ttl > 1 {
			t.Fatalf("the resolver caches %s for %d s", got, ttl)
		}
		select {
		case <-again.C:
		case <-t.Context().Done():
			t.Fatal("the resolver never returned the new address")
		}
	}
}
