package vip_test

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/platform/clock"
)

// useLoopbackVIPs configures VIPs on lo that are outside all test networks.
func useLoopbackVIPs(c *vip.Config) {
	c.Addresses = []vip.Address{{IP: netip.MustParseAddr("10.99.0.50"), Interface: "lo"},
		{IP: netip.MustParseAddr("fd99::50"), Interface: "lo"}}
}

func TestLoopbackVIP_BindsWithoutDuplicateAddressProbe(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t, useLoopbackVIPs)
	runSet(t, s)
	for _, a := range bind(t, s) {
		if a.BindOutcome != vip.Bound || a.ProbeDuration > 0 || a.Owner != nil {
			t.Errorf("%s: %s, probed for %s, owner %q", a.Address, a.BindOutcome, a.ProbeDuration, a.Owner)
		}
	}

	if macs, err := s.MACs(); err != nil || len(macs) > 0 {
		t.Errorf("link-layer addresses %v, %v", macs, err)
	}
	if _, err := s.ResolveMAC(t.Context(), "lo", netip.MustParseAddr("10.99.0.50")); !errors.Is(err, vip.ErrNoReply) {
		t.Errorf("a neighbour on loopback: %v", err)
	}
	l.db1.serve(t)
	for ip, route := range map[string]string{"10.99.0.50": "-4 route add 10.99.0.50/32 via 10.78.0.11",
		"fd99::50": "-6 route add fd99::50/128 via fd78::b"} {
		l.rt.ip(t, route)
		l.cl.ip(t, route)
		addr := netip.MustParseAddr(ip)
		l.cl.awaitResponder(t, addr, l.db1)
		l.cl2.awaitResponder(t, addr, l.db1)
	}

	drop(t, s)
	if o := observe(t, s); len(o.BoundIPs()) > 0 {
		t.Errorf("after a drop: %v", o)
	}
	for _, family := range []string{"-4", "-6"} {
		if routes := l.db1.ip(t, family+" route show table all"); strings.Contains(routes, "10.99.0.50") ||
			strings.Contains(routes, "fd99::50") {
			t.Errorf("the address left a route: %s", routes)
		}
	}
}

func TestLoopbackVIP_ExpiresWithLease(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	s := l.db1.newSet(t, useLoopbackVIPs)
	var until cluster.Instant
	for short := 100 * time.Millisecond; ; short *= 2 { // retry with a longer lease if the machine is busy
		until = fromNow(short)
		_, err := s.Bind(context.Background(), vip.BindRequest{Until: until})
		if err == nil {
			break
		}
		if !errors.Is(err, vip.ErrExpired) || short > waitTimeout {
			t.Fatal(err)
		}
	}

	// No Baton code runs now. The kernel removes the addresses at most one second late.
	await(t, func() bool { return len(observe(t, s).BoundIPs()) == 0 },
		func() string { return l.db1.ip(t, "addr show dev lo") })
	if late := clock.Now().Sub(until); late > waitTimeout/2 {
		t.Errorf("the addresses expired %s too late", late)
	}
	l.db1.ip(t, "-6 route add default via fd78::1")
	if route := l.db1.ip(t, "-6 route get fd99::50"); !strings.Contains(route, "via fd78::1") {
		t.Errorf("the address left a route that is used: %s", route)
	}
}
