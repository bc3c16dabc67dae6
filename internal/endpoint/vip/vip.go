// Package vip binds, announces and releases the cluster's virtual IP addresses (VIPs) on this host,
// and reports whether the host holds them.
//
// It does not decide which node may hold the VIPs. It changes sysctls only on interfaces that it
// created. It changes only addresses, interfaces and firewall tables that are marked as this
// cluster's, except for an address that the caller passes to LinkProber.Remove.
//
// The caller gives an expiry time for the VIPs. The key invariant is that no VIP is bound, extended
// or announced after that time. The kernel removes the VIPs soon after that time, even if Baton no
// longer runs.
//
// A VIP is always a /32 or /128 with IFA_F_NODAD, because this package runs its own, faster
// duplicate address probe. The VIP's preferred lifetime is 0, so it is never the source address of
// the host's own connections. Its valid lifetime is rounded up to whole seconds and is only a
// second safeguard. Baton's firewall rules for the database port (the gate) enforce the exact time.
//
// A VIP may also be on loopback, where there are no neighbours to probe or notify. Clients then
// reach it through routers, and the routing daemon (see package frr) announces it while the kernel
// has it. It expires with the primary's lease like any other VIP.
//
// Unlike a central endpoint (package endpoint), a VIP can only be acquired or released on the local
// host.
package vip

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"

	"github.com/vishvananda/netns"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Errors that callers are expected to handle.
var (
	// ErrOwnedOutsideCluster means that a host outside the cluster replies to ARP or neighbour
	// discovery for a VIP. The VIP was not bound. Retry later.
	ErrOwnedOutsideCluster = errors.New("a host outside the cluster is using the address")
	// ErrExpired means that the requested expiry time has already passed. The address was not bound
	// or extended.
	ErrExpired = errors.New("the permission to hold the address has expired")
	// ErrDropped means that Drop was called while Bind was in progress. Addresses that Bind had not
	// yet bound stay unbound.
	ErrDropped = errors.New("the address was dropped while it was being bound")
	// ErrNotBound means that no address is bound, so none can be extended.
	ErrNotBound = errors.New("no VIP is bound")
	// ErrNoReply means that no host replied for an address.
	ErrNoReply = errors.New("no host replied")
)

// Set manages the VIPs of one cluster on this host. It is safe for concurrent use. If Drop is
// called while a Bind call is waiting, Drop proceeds at once and the Bind call fails.
type Set struct {
	cfg    Config
	log    *slog.Logger
	ns     netns.NsHandle
	kernel *kernelClient
	sender *frameSender

	firewall firewall

	mu             sync.Mutex
	dropCount      uint64 // incremented by every Drop, so that a waiting Bind can detect it
	arpSilenced    bool   // true if this process silenced ARP; the kernel's actual state may differ
	boundAddresses map[netip.Addr]*boundAddress
	multicast      multicastGroups
	wake           chan struct{} // signals Run that the announcement schedule changed
	events         chan Event
	closingSockets sync.WaitGroup // sockets that are being closed in the background
}

// boundAddress is one VIP that this process has bound.
type boundAddress struct {
	Address
	parent    link            // the interface named in the configuration
	link      link            // the interface that carries the address: parent or its macvlan
	expiresAt cluster.Instant // the latest expiry time given by the caller
	// kernelExpiry is the earliest time at which the kernel may remove the address.
	kernelExpiry cluster.Instant
	// burstStart is when the announcements started, announcementsSent counts them, and
	// nextAnnouncement is when the next one is due.
	burstStart        cluster.Instant
	announcementsSent int
	nextAnnouncement  cluster.Instant
	announcedOnce     bool // at least one announcement was sent
	// isProbing is true while the next announcement waits for the replies to a query.
	isProbing bool
	// isClaimed is true if another host has claimed the address since the latest query.
	isClaimed bool
}

// New returns the Set for cfg. It opens the required sockets, but starts no goroutine and changes
// nothing on the host. The caller must close the Set.
func New(cfg Config, log *slog.Logger) (*Set, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s, err := newSet(cfg.withDefaults(), log)
	if err != nil {
		return nil, fmt.Errorf("open the sockets for the VIPs: %w", err)
	}
	return s, nil
}

func newSet(cfg Config, log *slog.Logger) (*Set, error) {
	s := &Set{
		cfg: cfg, log: log, ns: cfg.namespace(),
		boundAddresses: map[netip.Addr]*boundAddress{}, wake: make(chan struct{}, 1), events: make(chan Event, 64),
	}
	s.multicast.ns, s.firewall.namespace = s.ns, cfg.Namespace
	var err error
	if s.kernel, err = newKernelClient(s.ns, ownerMarkForCluster(cfg.qualifiedSetName())); err != nil {
		return nil, err
	}
	if s.sender, err = newFrameSender(s.ns); err != nil {
		s.kernel.close()
		return nil, err
	}
	return s, nil
}

// Close closes the sockets but leaves the addresses bound. Call Drop first to release them. Run
// must have returned.
func (s *Set) Close() error {
	s.closingSockets.Wait()
	s.multicast.close()
	s.kernel.close()
	return errors.Join(s.firewall.close(), s.sender.close())
}

// MACs returns this host's MAC addresses on the VIP interfaces, so that other nodes can identify
// the owner of a VIP.
func (s *Set) MACs() ([]string, error) {
	var macs []string
	for _, name := range s.cfg.interfaces() {
		l, err := s.kernel.linkByName(name)
		if err != nil {
			return macs, err
		}
		if !l.isLoopback { // loopback has the same MAC on every host
			macs = append(macs, l.mac.String())
		}
	}
	return macs, nil
}
