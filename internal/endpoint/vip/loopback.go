package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// loopbackIndex is the index of the loopback interface in every network namespace.
const loopbackIndex = 1

// addressFlags returns the flags for a VIP on the interface with the given index.
//
// IFA_F_NOPREFIXROUTE stops the kernel from adding a route for a /128 address, with Baton's
// ownership mark as its metric. On loopback this flag must not be set, because FRR 10 and later
// would ignore the address and not announce it. There, removeLoopbackRoute deletes the route
// instead.
func addressFlags(index int) uint32 {
	if index == loopbackIndex {
		return unix.IFA_F_NODAD
	}
	return unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
}

// removeLoopbackRoute removes the prefix route that the kernel adds for an IPv6 address on
// loopback. The kernel adds this route again whenever the address is renewed. The route would
// remain after the address expires, and this host could then not reach the address on another host.
// Local delivery does not need it: that uses the route in the local table, which expires with the
// address.
func (k *kernelClient) removeLoopbackRoute(ip netip.Addr, index int) error {
	if index != loopbackIndex || ip.Is4() {
		return nil
	}
	err := k.handle.RouteDel(&netlink.Route{LinkIndex: index,
		Dst:      &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(128, 128)},
		Priority: int(k.mark.metric), Table: unix.RT_TABLE_MAIN})
	if errors.Is(err, syscall.ESRCH) || errors.Is(err, syscall.ENOENT) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove the address's prefix route: %w", err)
	}
	return nil
}

// checkLoopbackAddress returns an error if a loopback VIP is inside one of this host's networks.
// Neighbours would resolve such a VIP by ARP, and this host would reply. But nothing would update
// their ARP entries when the VIP moves.
func (k *kernelClient) checkLoopbackAddress(a Address, all []kernelAddress) *ConfigError {
	for _, p := range all {
		if n := p.prefix.Masked(); !n.IsSingleIP() && n.Contains(a.IP) {
			name := k.interfaceName(p.ifIndex)
			return &ConfigError{"address", fmt.Sprintf(
				"%s is in %s, the network of %s, whose neighbours would not be notified when a VIP on lo moves", a.IP, n, name),
				"use an address outside the networks of all hosts, or set interface: " + name}
		}
	}
	return nil
}
