package vip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Extend extends the lifetime of the bound VIPs to the time until. This includes VIPs that an
// earlier process bound before it was killed. The call is cheap, because the kernel's lifetimes are
// in whole seconds and are updated only if they would end too early.
//
// It returns ErrExpired if until has passed, and ErrNotBound if no VIP is bound. After any error,
// call Bind to restore the VIPs.
func (s *Set) Extend(_ context.Context, until cluster.Instant) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := clock.Now()
	if now >= until {
		return ErrExpired
	}
	var errs []error
	if len(s.boundAddresses) < len(s.cfg.Addresses) {
		errs = append(errs, s.adoptBoundVIPsLocked(now, until))
	}
	if len(s.boundAddresses) == 0 {
		return errors.Join(append(errs, ErrNotBound)...)
	}
	for _, h := range s.boundAddresses {
		h.expiresAt = until
		if until.Add(lifetimeMargin) <= h.kernelExpiry {
			continue
		}
		seconds := lifetimeSeconds(until.Sub(now))
		if err := s.kernel.putAddress(h.Address, h.link.index, seconds); err != nil {
			errs = append(errs, fmt.Errorf("extend the lifetime of VIP %s: %w", h.Address, err))
			continue
		}
		h.kernelExpiry = now.Add(time.Duration(seconds) * time.Second)
	}
	return errors.Join(errs...)
}

// adoptBoundVIPsLocked adopts and announces the VIPs that an earlier agent process of this cluster
// left bound. It does nothing while this host's ARP replies are blocked, because another host is
// then about to take the VIPs.
func (s *Set) adoptBoundVIPsLocked(now, until cluster.Instant) error {
	if muted, err := s.isARPBlocked(); muted || err != nil {
		return err
	}
	var errs []error
	for _, a := range s.cfg.Addresses {
		if s.boundAddresses[a.IP] != nil {
			continue
		}
		on, l, err := s.kernel.resolveLinks(a)
		if err != nil || l.index == 0 {
			continue // the VIP is not on this host; Bind reports the reason
		}
		p, err := s.kernel.findAddress(a, l.index)
		if err != nil {
			return errors.Join(append(errs, fmt.Errorf("look up VIP %s: %w", a, err))...)
		}
		if p == nil || !s.kernel.mark.ownsAddress(*p) {
			continue
		}
		if a.hasVirtualMAC() {
			errs = append(errs, s.multicast.join(a.IP, on.index))
		}
		h := &boundAddress{Address: a, parent: on, link: l, expiresAt: until, kernelExpiry: now}
		h.restartAnnouncements(now)
		s.boundAddresses[a.IP] = h
		errs = append(errs, s.announceLocked(h))
		s.log.Info("adopted a VIP bound by the previous agent process", "address", a.IP, "interface", a.Interface)
	}

	s.wakeRunLoop()
	return errors.Join(errs...)
}

// Drop stops the announcements immediately, removes all VIPs and firewall tables of this cluster
// from the host, and makes any Bind in progress fail. It is idempotent. It also works after a
// restart of the agent, because it recognizes the VIPs by the ownership mark that they have in the
// kernel.
func (s *Set) Drop(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropCount++
	clear(s.boundAddresses)
	removed, err := s.cleanupLocked()
	if len(removed) > 0 {
		s.log.InfoContext(ctx, "removed the VIPs from this host", "removed", removed)
	}
	return err
}

// DropAddresses is like Drop, but removes only the given addresses.
func (s *Set) DropAddresses(ctx context.Context, ips ...netip.Addr) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropCount++
	all, err := s.kernel.listAddresses()
	errs := []error{err}
	for _, a := range s.cfg.Addresses {
		if !slices.Contains(ips, a.IP) {
			continue
		}
		delete(s.boundAddresses, a.IP)
		for _, p := range all {
			if p.prefix.Addr() == a.IP && s.kernel.mark.ownsAddress(p) {
				s.log.InfoContext(ctx, "removed a VIP from this host", "address", a.IP)
				errs = append(errs, s.kernel.removeAddress(a.IP, p.ifIndex))
			}
		}
		errs = append(errs, s.removeMacvlanLocked(a))
	}

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove the VIPs %v: %w", ips, err)
	}
	return nil
}

// InterfaceAddress is an address with its prefix length, as configured on an interface of this
// host.
type InterfaceAddress struct {
	Prefix    netip.Prefix
	Interface string
}

func (p InterfaceAddress) String() string { return p.Prefix.String() + " on " + p.Interface }

// AddressState is the state of one of the cluster's VIPs on this host.
type AddressState struct {
	Address
	// Present is true if the VIP is on this host with the cluster's ownership mark. Bound is true
	// if, in addition, its interface is up and packets to it are delivered locally.
	Present, Bound bool
	// Remaining is the time until the kernel removes the address, rounded down to whole seconds.
	Remaining time.Duration
	// UnmanagedCopies lists other entries for the same address on this host that Baton did not add.
	// Drop never removes them.
	UnmanagedCopies []InterfaceAddress
}

// Observation is the state of the cluster's VIPs as read from the kernel.
type Observation struct {
	Addresses   []AddressState // state of each VIP, in the order of the configuration
	ARPSilenced bool           // the host does not reply to ARP or neighbour discovery for any VIP
}

// BoundIPs returns the bound VIPs as strings, as the agent publishes them in its node state.
func (o Observation) BoundIPs() []string {
	var ips []string
	for _, a := range o.Addresses {
		if a.Bound {
			ips = append(ips, a.IP.String())
		}
	}
	return ips
}

// Observe reads the state of the VIPs from the kernel. It never uses cached state.
func (s *Set) Observe(_ context.Context) (Observation, error) {
	all, err := s.kernel.listAddresses()
	if err != nil {
		return Observation{}, err
	}
	rulesInstalled := true
	if slices.ContainsFunc(s.cfg.Addresses, Address.hasVirtualMAC) {
		if rulesInstalled, err = s.areMACRulesInstalled(); err != nil {
			return Observation{}, err
		}
	}

	var o Observation
	for _, a := range s.cfg.Addresses {
		state := AddressState{Address: a}
		for _, p := range all {
			if p.prefix.Addr() != a.IP {
				continue
			}
			name := s.kernel.interfaceName(p.ifIndex)
			if s.kernel.mark.ownsAddress(p) && name == s.kernel.mark.boundInterfaceName(a) {
				_, at, err := s.kernel.resolveLinks(a)
				state.Present = true
				state.Bound = err == nil && at.index == p.ifIndex && at.up && s.kernel.hasLocalRoute(a.IP) && rulesInstalled
				state.Remaining = time.Duration(p.validLifetime) * time.Second
			} else {
				state.UnmanagedCopies = append(state.UnmanagedCopies, InterfaceAddress{p.prefix, name})
			}
		}

		o.Addresses = append(o.Addresses, state)
	}

	o.ARPSilenced, err = s.isARPBlocked()
	return o, err
}
