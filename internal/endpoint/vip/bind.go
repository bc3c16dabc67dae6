package vip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// NodesByMAC maps the MAC addresses that the nodes publish to the node names. Keys are formatted
// by net.HardwareAddr.String.
type NodesByMAC map[string]cluster.NodeName

// BindRequest specifies which VIPs to bind and until when. It also holds what the caller knows
// about other hosts that may still have the VIPs.
type BindRequest struct {
	// Until is the time at which this host's lease for the VIPs expires.
	Until cluster.Instant
	// MembersByMAC lists the cluster nodes that are no longer allowed to be the primary. If one of
	// them still has the VIP, Bind proceeds anyway. That node is fenced (it accepts no writes), and
	// only its kernel still replies for the VIP.
	MembersByMAC NodesByMAC
	// IPs are the VIPs to bind. Nil means all configured VIPs.
	IPs []netip.Addr
	// EarlierProbes holds the results of an earlier duplicate address check with Probe. Bind probes
	// again if a result is missing, is older than maxProbeAge or shows an unknown owner.
	EarlierProbes ProbeResults
}

const (
	// maxProbeAge is the maximum age at which an earlier probe result is reused.
	maxProbeAge = 5 * time.Second
	// localRouteTimeout limits the wait until the kernel delivers packets for a new address to this
	// host.
	localRouteTimeout = time.Second
)

// BindOutcome is the result of binding one address.
type BindOutcome string

// Possible results of binding one address.
const (
	Bound               BindOutcome = "bound"
	AlreadyBound        BindOutcome = "already-bound" // this cluster had already bound the VIP on this host
	OwnedOutsideCluster BindOutcome = "foreign-owner" // the VIP was not bound, because an unknown host uses it
	Failed              BindOutcome = "failed"
)

// AddressBindReport holds the result of binding one address and the duration of each step. A skipped
// step has duration 0.
type AddressBindReport struct {
	Address
	BindOutcome BindOutcome
	// Reason is AddressDuplicate if a former primary of this cluster replied to the duplicate
	// address probe, and AddressOnUnmanagedHost if an unknown host replied.
	Reason cluster.Reason
	Owner  net.HardwareAddr // MAC address that replied to the probe
	Node   cluster.NodeName // the cluster node that has the MAC address in Owner
	// Adopted is true if the host already had the address, but without the attributes that mark it
	// as Baton's. Bind has now added that ownership mark and a lifetime.
	Adopted bool

	ProbeDuration    time.Duration // time that this Bind call spent probing; 0 if it reused an earlier probe
	AddDuration      time.Duration
	RouteDuration    time.Duration // time until the local route existed
	AnnounceDuration time.Duration
	Err              error
}

// BindReport is one report per address, in the order of the configuration.
type BindReport []AddressBindReport

// Bind adds the VIPs to this host and announces them, all concurrently. It is idempotent, and
// finishes work that an earlier call or process left incomplete. The returned error joins the
// errors of the VIPs that were not bound or not announced. The remaining VIPs stay bound. Later
// announcements are sent by Run.
func (s *Set) Bind(ctx context.Context, request BindRequest) (BindReport, error) {
	s.mu.Lock()
	drops := s.dropCount
	s.mu.Unlock()

	// Enable ARP replies only when a VIP is about to be bound. They stay blocked while an unknown
	// host has the address.
	unmute := sync.OnceValues(func() (bool, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.dropCount != drops {
			return false, ErrDropped
		}
		removed, err := s.unblockARPLocked()
		return len(removed) > 0, err
	})
	addresses := s.cfg.Addresses
	if request.IPs != nil {
		addresses = slices.DeleteFunc(slices.Clone(addresses),
			func(a Address) bool { return !slices.Contains(request.IPs, a.IP) })
	}
	reports := mapConcurrently(addresses, func(a Address) AddressBindReport {
		b := bindOperation{set: s, request: request, dropCountAtStart: drops, unsilenceARP: unmute, report: AddressBindReport{Address: a}}
		if err := b.run(ctx); err != nil {
			b.report.Err = fmt.Errorf("bind VIP %s: %w", a, err)
		}
		return b.report
	})
	var errs []error
	for _, r := range reports {
		errs = append(errs, r.Err)
	}
	return reports, errors.Join(errs...)
}

// bindOperation holds the state of binding one address.
type bindOperation struct {
	set              *Set
	request          BindRequest
	dropCountAtStart uint64
	unsilenceARP     func() (changed bool, err error)
	report           AddressBindReport
}

func (b *bindOperation) run(ctx context.Context) error {
	r := &b.report
	r.BindOutcome = Failed
	a := r.Address
	on, at, err := b.set.kernel.resolveLinks(a)
	if err != nil {
		return err
	}
	before, err := b.set.kernel.findAddress(a, at.index)
	if err != nil {
		return err
	}
	marked := before != nil && b.set.kernel.mark.ownsAddress(*before)
	r.Adopted = before != nil && !marked
	if before == nil {
		if err := b.checkCurrentOwner(ctx); err != nil {
			return err
		}
	}

	muted, err := b.unsilenceARP()
	if err != nil {
		return err
	}
	known := b.set.isAnnounced(a) && marked && !muted
	var l link
	r.AddDuration = measureDuration(func() { l, err = b.addAddress(on) })
	if err != nil {
		return err
	}
	r.RouteDuration = measureDuration(func() { err = b.set.kernel.awaitLocalRoute(ctx, a.IP, localRouteTimeout) })
	if err != nil {
		return err
	}
	if !known { // skip a VIP that is already announced; Run sends any remaining announcements
		r.AnnounceDuration = measureDuration(func() { err = b.sendFirstAnnouncement(l) })
	}
	r.BindOutcome = Bound
	if marked {
		r.BindOutcome = AlreadyBound
	}
	return err
}

// checkCurrentOwner finds the host that currently has the VIP, if any. It returns an error if that
// host is not a cluster node.
func (b *bindOperation) checkCurrentOwner(ctx context.Context) error {
	r := &b.report
	f, ok := b.request.EarlierProbes[r.IP]
	unknownOwner := len(f.Owner) > 0 && b.request.MembersByMAC[f.Owner.String()] == "" && f.Owner.String() != r.MAC.String()
	if !ok || unknownOwner || clock.Now().Sub(f.At) > maxProbeAge {
		var err error
		if f, err = b.set.probeAddress(ctx, r.Address); err != nil {
			return fmt.Errorf("check whether another host has the address: %w", err)
		}
		r.ProbeDuration = f.Duration
	}

	if len(f.Owner) == 0 {
		return nil
	}
	r.Owner, r.Node = f.Owner, b.request.MembersByMAC[f.Owner.String()]

	// A host that replies from the VIP's virtual MAC must be a cluster node, even if its name is
	// unknown.
	if r.Node == "" && !(r.hasVirtualMAC() && f.Owner.String() == r.MAC.String()) {
		r.BindOutcome, r.Reason = OwnedOutsideCluster, cluster.AddressOnUnmanagedHost
		return fmt.Errorf("%w: %s", ErrOwnedOutsideCluster, f.Owner)
	}
	r.Reason = cluster.AddressDuplicate
	return nil
}

// addAddress adds the VIP to the kernel and returns its interface. It fails if the request has
// expired or Drop was called in the meantime.
func (b *bindOperation) addAddress(parent link) (l link, err error) {
	s := b.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dropCount != b.dropCountAtStart {
		return l, ErrDropped
	}
	if clock.Now() >= b.request.Until {
		return l, ErrExpired
	}
	if l, err = s.bringUpMacvlanLocked(b.report.Address, parent); err != nil {
		return l, err
	}
	now := clock.Now()
	if now >= b.request.Until {
		return l, ErrExpired
	}
	seconds := lifetimeSeconds(b.request.Until.Sub(now))
	if err := s.kernel.putAddress(b.report.Address, l.index, seconds); err != nil {
		return l, err
	}
	h := s.boundAddresses[b.report.IP]
	if h == nil {
		h = &boundAddress{Address: b.report.Address, announcementsSent: -1}
		s.boundAddresses[b.report.IP] = h
	}
	h.parent, h.link, h.expiresAt, h.kernelExpiry = parent, l, b.request.Until, now.Add(time.Duration(seconds)*time.Second)
	return l, nil
}

// sendFirstAnnouncement sends the first announcement of the VIP. Run sends the later ones. announce
// first checks again that the VIP has not expired, because this process may have been paused and
// another host may have the VIP now.
func (b *bindOperation) sendFirstAnnouncement(l link) error {
	s := b.set
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.boundAddresses[b.report.IP]
	if s.dropCount != b.dropCountAtStart || h == nil {
		return ErrDropped
	}
	if clock.Now() >= h.expiresAt {
		delete(s.boundAddresses, h.IP)
		return errors.Join(ErrExpired, s.kernel.removeAddress(h.IP, l.index))
	}
	h.restartAnnouncements(clock.Now())
	err := s.announceLocked(h)
	s.wakeRunLoop()
	return err
}

// lifetimeMargin is added to the lifetime of an address, so that the address does not expire before
// the primary's lease. The kernel may remove an address 20 ms early (see check_lifetime in
// net/ipv4/devinet.c).
const lifetimeMargin = 50 * time.Millisecond

// lifetimeSeconds returns the remaining time plus lifetimeMargin, rounded up to whole seconds.
func lifetimeSeconds(remaining time.Duration) uint32 {
	return uint32((remaining + lifetimeMargin + time.Second - 1) / time.Second)
}

// isAnnounced reports whether this process has bound and announced the address.
func (s *Set) isAnnounced(a Address) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.boundAddresses[a.IP]
	return h != nil && h.announcedOnce
}

// findAddress returns the /32 or /128 entry for the address on the interface, regardless of who
// added it. It returns nil if there is none.
func (k *kernelClient) findAddress(a Address, index int) (*kernelAddress, error) {
	all, err := k.listAddresses()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(p kernelAddress) bool { return p.ifIndex == index && p.prefix == a.hostPrefix() })
	if i < 0 {
		return nil, nil
	}
	return &all[i], nil
}

func measureDuration(f func()) time.Duration {
	began := clock.Now()
	f()
	return clock.Now().Sub(began)
}
