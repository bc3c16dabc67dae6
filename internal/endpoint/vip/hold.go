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

// Extend lets the kernel keep the addresses that this process has bound, or one
// before it that was killed, until that instant. It is cheap: the kernel is told only when the whole second that
// it knows would come too early. The error is ErrExpired if the instant has
// passed and ErrNotBound if nothing is bound; then, and after any other error,
// Bind puts things right.
func (s *Set) Extend(_ context.Context, until cluster.Instant) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := clock.Now()
	if now >= until {
		return ErrExpired
	}
	var errs []error
	if len(s.held) < len(s.cfg.Addresses) {
		errs = append(errs, s.takeUpLocked(now, until))
	}
	if len(s.held) == 0 {
		return errors.Join(append(errs, ErrNotBound)...)
	}
	for _, h := range s.held {
		h.until = until
		if until.Add(slack) <= h.backstop {
			continue
		}
		seconds := lifetime(until.Sub(now))
		if err := s.kernel.put(h.Address, h.link.index, seconds); err != nil {
			errs = append(errs, fmt.Errorf("extend %s: %w", h.Address, err))
			continue
		}
		h.backstop = now.Add(time.Duration(seconds) * time.Second)
	}
	return errors.Join(errs...)
}

// takeUpLocked holds what an earlier process of this cluster bound and did not
// drop, until until, and announces it. While this host keeps silent for the
// addresses, another one is about to have them.
func (s *Set) takeUpLocked(now, until cluster.Instant) error {
	if muted, err := s.observeMute(); muted || err != nil {
		return err
	}
	var errs []error
	for _, a := range s.cfg.Addresses {
		if s.held[a.IP] != nil {
			continue
		}
		on, l, err := s.kernel.places(a)
		if err != nil || l.index == 0 {
			continue // it is not here, and Bind says why
		}
		p, err := s.kernel.find(a, l.index)
		if err != nil {
			return errors.Join(append(errs, fmt.Errorf("look for %s: %w", a, err))...)
		}
		if p == nil || !s.kernel.mark.owns(*p) {
			continue
		}
		if a.virtual() {
			errs = append(errs, s.groups.join(a.IP, on.index))
		}
		h := &holding{Address: a, on: on, link: l, until: until, backstop: now}
		h.begin(now)
		s.held[a.IP] = h
		errs = append(errs, s.announceLocked(h))
		s.log.Info("virtual address taken up from the agent before", "address", a.IP, "interface", a.Interface)
	}

	s.poke()
	return errors.Join(errs...)
}

// Drop stops the announcements at once, removes every address and firewall
// table of this cluster from the host, and makes a Bind that is under way fail.
// It is idempotent and works after a restart: it goes by the marks.
func (s *Set) Drop(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drops++
	clear(s.held)
	removed, err := s.cleanupLocked()
	if len(removed) > 0 {
		s.log.InfoContext(ctx, "virtual addresses dropped", "removed", removed)
	}
	return err
}

// DropSome is Drop for some of the addresses.
func (s *Set) DropSome(ctx context.Context, ips ...netip.Addr) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drops++
	all, err := s.kernel.addresses()
	errs := []error{err}
	for _, a := range s.cfg.Addresses {
		if !slices.Contains(ips, a.IP) {
			continue
		}
		delete(s.held, a.IP)
		for _, p := range all {
			if p.prefix.Addr() == a.IP && s.kernel.mark.owns(p) {
				s.log.InfoContext(ctx, "virtual address dropped", "address", a.IP)
				errs = append(errs, s.kernel.remove(a.IP, p.index))
			}
		}
		errs = append(errs, s.lowerLocked(a))
	}

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("drop %v: %w", ips, err)
	}
	return nil
}

// Presence is an address as the host has it.
type Presence struct {
	Prefix    netip.Prefix
	Interface string
}

func (p Presence) String() string { return p.Prefix.String() + " on " + p.Interface }

// AddressState is one of the cluster's addresses on this host.
type AddressState struct {
	Address
	// Present says that the address is here with the cluster's mark. Bound says
	// besides that packets to it are delivered and its interface is up.
	Present, Bound bool
	// Left is until the kernel removes it, in whole seconds rounded down.
	Left time.Duration
	// Others are the places where the host has it besides, which are not
	// Baton's: they are never removed, and stay when it is dropped.
	Others []Presence
}

// Observation is what the kernel says of the cluster's addresses.
type Observation struct {
	Addresses []AddressState // in the order of the configuration
	Muted     bool           // the host does not answer for any of them
}

// Bound returns the addresses that are bound, as the agent's fact lists them.
func (o Observation) Bound() []string {
	var ips []string
	for _, a := range o.Addresses {
		if a.Bound {
			ips = append(ips, a.IP.String())
		}
	}
	return ips
}

// Observe asks the kernel, never this process's memory.
func (s *Set) Observe(_ context.Context) (Observation, error) {
	all, err := s.kernel.addresses()
	if err != nil {
		return Observation{}, err
	}
	quiet := true
	if slices.ContainsFunc(s.cfg.Addresses, Address.virtual) {
		if quiet, err = s.isQuiet(); err != nil {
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
			name := s.kernel.name(p.index)
			if s.kernel.mark.owns(p) && name == s.kernel.mark.where(a) {
				_, at, err := s.kernel.places(a)
				state.Present = true
				state.Bound = err == nil && at.index == p.index && at.up && s.kernel.local(a.IP) && quiet
				state.Left = time.Duration(p.valid) * time.Second
			} else {
				state.Others = append(state.Others, Presence{p.prefix, name})
			}
		}

		o.Addresses = append(o.Addresses, state)
	}

	o.Muted, err = s.observeMute()
	return o, err
}
