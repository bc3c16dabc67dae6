package bgp

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/apiutil"
	gobgp "github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/vishvananda/netlink"

	"github.com/baton-db/baton/internal/core/cluster"
)

// desiredState specifies how this host announces its addresses.
type desiredState struct {
	role  announcementRole
	epoch cluster.Epoch // the primary's route metric (MED) is derived from the epoch
}

type announcementRole int

const (
	// roleStandby is the role of a host that should not receive clients. A standby host can still
	// have a VIP, because it is about to lose the VIP or has just acquired it. The route to that
	// VIP is then announced with the lowest preference.
	roleStandby announcementRole = iota
	// rolePrimary announces the VIPs with a route metric (MED) that is derived from the epoch.
	rolePrimary
	// roleWithdrawn announces no routes, even if the host has the VIPs.
	roleWithdrawn
)

// routeAttributes holds the BGP attributes of an announced route that depend on this host's role and
// on the epoch.
type routeAttributes struct {
	med                uint32
	isGracefulShutdown bool
}

const (
	// baseMED is the route metric (MED) of epoch 0. A route's MED is baseMED minus the epoch.
	// Routers prefer the lower MED, so if two hosts announce an address at the same time, routers
	// choose the host with the newer epoch.
	baseMED = 4_000_000_000
	// gracefulShutdown is the RFC 8326 community, which marks a path that will soon be withdrawn.
	gracefulShutdown = 0xffff0000
)

func (w desiredState) routeAttributes() routeAttributes {
	if w.role != rolePrimary {
		return routeAttributes{med: baseMED, isGracefulShutdown: true}
	}
	return routeAttributes{med: baseMED - uint32(min(w.epoch, baseMED))}
}

// setDesiredState stores the desired state and applies it.
func (s *Speaker) setDesiredState(w desiredState) error {
	s.mu.Lock()
	s.desired = w
	s.mu.Unlock()
	return s.syncAnnouncements()
}

// syncAnnouncements announces the addresses that are on this host and withdraws the others.
func (s *Speaker) syncAnnouncements() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server == nil {
		return s.runErr
	}
	var errs []error
	for _, a := range s.options.Addresses {
		here, err := s.options.HasAddress(a)
		errs = append(errs, err) // on error, treat the address as absent
		current, isAnnounced := s.announced[a]
		switch want := s.desired.routeAttributes(); {
		case (err != nil || !here || s.desired.role == roleWithdrawn) && isAnnounced:
			err := s.server.DeletePath(apiutil.DeletePathRequest{Paths: []*apiutil.Path{s.toGoBGPPath(a, current)}})
			if err != nil {
				errs = append(errs, fmt.Errorf("withdraw the BGP route to %s: %w", a, err))
				continue
			}
			delete(s.announced, a)
		case err != nil || !here || s.desired.role == roleWithdrawn || isAnnounced && current == want:
		default:
			if _, err := s.server.AddPath(apiutil.AddPathRequest{Paths: []*apiutil.Path{s.toGoBGPPath(a, want)}}); err != nil {
				errs = append(errs, fmt.Errorf("announce the BGP route to %s: %w", a, err))
				continue
			}
			s.announced[a] = want
		}
	}

	return errors.Join(errs...)
}

// toGoBGPPath converts an announcement to a GoBGP path.
func (s *Speaker) toGoBGPPath(a netip.Addr, n routeAttributes) *apiutil.Path {
	nlri, _ := gobgp.NewIPAddrPrefix(netip.PrefixFrom(a, a.BitLen())) // the address is valid, so no error is possible
	hop := netip.IPv6Unspecified()
	if a.Is4() {
		hop = netip.IPv4Unspecified() // 0.0.0.0 as next hop means this host's address in each BGP session.
	}
	for _, h := range s.options.NextHops {
		if h.Is4() == a.Is4() {
			hop = h
		}
	}

	attributes := []gobgp.PathAttributeInterface{gobgp.NewPathAttributeOrigin(0),
		gobgp.NewPathAttributeMultiExitDisc(n.med)}
	if a.Is4() {
		next, _ := gobgp.NewPathAttributeNextHop(hop)
		attributes = append(attributes, next)
	} else {
		reach, _ := gobgp.NewPathAttributeMpReachNLRI(familyOf(a), []gobgp.PathNLRI{{NLRI: nlri}}, hop)
		attributes = append(attributes, reach)
	}

	communities := s.options.Communities
	if n.isGracefulShutdown {
		communities = append([]uint32{gracefulShutdown}, communities...)
	}
	if len(communities) > 0 {
		attributes = append(attributes, gobgp.NewPathAttributeCommunities(communities))
	}
	if len(s.options.LargeCommunities) > 0 {
		var large []*gobgp.LargeCommunity
		for _, l := range s.options.LargeCommunities {
			large = append(large, &gobgp.LargeCommunity{ASN: l[0], LocalData1: l[1], LocalData2: l[2]})
		}
		attributes = append(attributes, gobgp.NewPathAttributeLargeCommunities(large))
	}

	if s.options.LocalPref > 0 {
		attributes = append(attributes, gobgp.NewPathAttributeLocalPref(s.options.LocalPref))
	}
	return &apiutil.Path{Family: familyOf(a), Nlri: nlri, Attrs: attributes}
}

// advertisedNeighborsByAddress returns, for each address, the neighbours to which it has been
// advertised. It reads the table of sent routes (Adj-RIB-Out) of each established session.
func (s *Speaker) advertisedNeighborsByAddress() (map[netip.Addr][]netip.Addr, error) {
	b, err := s.runningServer()
	if err != nil {
		return nil, err
	}
	states, err := s.listSessions()
	if err != nil {
		return nil, err
	}
	advertised := map[netip.Addr][]netip.Addr{}
	for _, n := range s.options.Neighbors {
		if !isEstablished(states[n.Address]) {
			continue
		}
		for _, f := range n.announceableFamilies(s.options) {
			if !isFamilyNegotiated(states[n.Address], f) {
				continue
			}
			err := b.ListPath(apiutil.ListPathRequest{TableType: api.TableType_TABLE_TYPE_ADJ_OUT, Name: n.Address.String(),
				Family: f}, func(nlri gobgp.NLRI, _ []*apiutil.Path) {
				if p, err := netip.ParsePrefix(nlri.String()); err == nil {
					advertised[p.Addr()] = append(advertised[p.Addr()], n.Address)
				}
			})
			if err != nil {
				return nil, fmt.Errorf("list the routes advertised to router %s: %w", n.Address, err)
			}
		}
	}

	return advertised, nil
}

// watchAddresses returns a channel that receives an event whenever an address is added to or
// removed from this host. The channel is closed if the netlink socket overflows.
func watchAddresses() (changes <-chan netlink.AddrUpdate, stop func(), err error) {
	updates, done := make(chan netlink.AddrUpdate, 16), make(chan struct{})
	if err := netlink.AddrSubscribe(updates, done); err != nil {
		return nil, nil, fmt.Errorf("watch the addresses of this host: %w", err)
	}
	return updates, func() {
		close(done)
		for range updates { // drain the channel until it is closed
		}
	}, nil
}
