package vip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// ProbeResult is the result of a duplicate address probe.
type ProbeResult struct {
	Owner    net.HardwareAddr // MAC address that replied; nil if there was no reply
	At       cluster.Instant  // when the probe ended
	Duration time.Duration
}

// ProbeResults holds the results of one Probe call by address. It omits addresses that could not be
// probed.
type ProbeResults map[netip.Addr]ProbeResult

// Probe checks concurrently for all VIPs whether another host replies for them. It changes no
// address or neighbour entry, and may run during the promotion. A reply comes from the owner's
// kernel, so it shows that the owner still has the address, not that its server or agent is alive.
// A missing reply proves nothing about an unreachable owner.
//
// This host does not reply to its own probe. The error joins the errors of the addresses that could
// not be probed.
func (s *Set) Probe(ctx context.Context) (ProbeResults, error) {
	type probed struct {
		ProbeResult
		err error
	}
	all := mapConcurrently(s.cfg.Addresses, func(a Address) probed {
		f, err := s.probeAddress(ctx, a)
		return probed{f, errors.Join(err, s.prepareMacvlan(a))}
	})
	found := ProbeResults{}
	var errs []error
	for i, a := range s.cfg.Addresses {
		if err := all[i].err; err != nil {
			errs = append(errs, fmt.Errorf("check whether another host has address %s: %w", a, err))
			continue
		}
		found[a.IP] = all[i].ProbeResult
	}
	return found, errors.Join(errs...)
}

// probeAddress probes one address and takes ProbeTimeout unless a host replies. It sends the query three
// times, so that one lost frame does not hide an owner.
func (s *Set) probeAddress(ctx context.Context, a Address) (ProbeResult, error) {
	began := clock.Now()
	l, err := s.kernel.usableLink(a.Interface)
	if err != nil {
		return ProbeResult{}, err
	}
	if l.isLoopback {
		return ProbeResult{At: clock.Now()}, ctx.Err() // loopback has no neighbours
	}
	wait, cancel := context.WithTimeout(ctx, s.cfg.ProbeTimeout)
	defer cancel()
	owner, err := s.queryOwnerMAC(wait, l, a.IP, neighbourQueryFrame(a.IP, l.mac, netip.Addr{}), s.cfg.ProbeTimeout/3)
	if err == nil && owner == nil {
		err = ctx.Err() // a cancelled probe does not prove that the address is free
	}
	if err != nil {
		return ProbeResult{}, err
	}
	now := clock.Now()
	return ProbeResult{Owner: owner, At: now, Duration: now.Sub(began)}, nil
}

// ResolveMAC resolves ip on the interface and returns the MAC address in the first reply, as a neighbour
// would learn it. Other nodes use it to verify where clients are routed. It changes no neighbour
// entry for ip, and a host does not reply to itself. It returns ErrNoReply if no host replies
// within Config.QueryTimeout, or the context's error if ctx ends first.
func (s *Set) ResolveMAC(ctx context.Context, ifname string, ip netip.Addr) (net.HardwareAddr, error) {
	l, err := s.kernel.usableLink(ifname)
	if err != nil {
		return nil, fmt.Errorf("resolve the MAC address of %s: %w", ip, err)
	}
	if l.isLoopback {
		return nil, fmt.Errorf("resolve the MAC address of %s on %s: %w", ip, ifname, ErrNoReply) // loopback has no neighbours
	}
	frame, err := s.kernel.buildNeighbourQuery(l, ip)
	if err != nil {
		return nil, fmt.Errorf("resolve the MAC address of %s: %w", ip, err)
	}
	wait, cancel := context.WithTimeout(ctx, s.cfg.QueryTimeout)
	defer cancel()
	mac, err := s.queryOwnerMAC(wait, l, ip, frame, 20*time.Millisecond)
	switch {
	case err != nil:
		return nil, err
	case mac != nil:
		return mac, nil
	case ctx.Err() != nil:
		return nil, fmt.Errorf("resolve the MAC address of %s on %s: %w", ip, ifname, ctx.Err())
	}
	return nil, fmt.Errorf("resolve the MAC address of %s on %s: %w", ip, ifname, ErrNoReply)
}
