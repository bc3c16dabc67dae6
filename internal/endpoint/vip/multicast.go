package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// multicastGroups manages this host's membership in the solicited-node multicast groups of IPv6
// VIPs. Network switches with MLD snooping forward neighbour solicitations only to group members.
// The kernel normally reports its membership on the interface that has the address. Baton's
// firewall rules block such reports on its macvlan interfaces, so the host joins the groups on the
// parent interface.
type multicastGroups struct {
	ns     netns.NsHandle
	fd     int // socket for the group memberships; 0 until the first group is joined
	joined map[netip.Addr]int
}

// join joins the solicited-node group of ip on the interface with the given index.
func (g *multicastGroups) join(ip netip.Addr, index int) error {
	if ip.Is4() || g.joined[ip] == index {
		return nil
	}
	g.leave(ip)
	if g.fd == 0 {
		err := nlconn.RunInNamespace(int(g.ns), func() (err error) {
			g.fd, err = unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
			return err
		})
		if err != nil {
			g.fd = 0
			return fmt.Errorf("open a socket to join the multicast group of %s: %w", ip, err)
		}
	}

	r := &unix.IPv6Mreq{Multiaddr: solicitedNodeGroup(ip).As16(), Interface: uint32(index)}

	// Two addresses may share a group, so EADDRINUSE is not an error.
	if err := unix.SetsockoptIPv6Mreq(g.fd, unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP, r); err != nil &&
		!errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("join the multicast group of %s: %w", ip, err)
	}
	if g.joined == nil {
		g.joined = map[netip.Addr]int{}
	}
	g.joined[ip] = index
	return nil
}

// leave leaves the group of ip. After the last group it closes the socket, which also releases
// memberships on deleted interfaces.
func (g *multicastGroups) leave(ip netip.Addr) {
	index, is := g.joined[ip]
	if !is {
		return
	}
	delete(g.joined, ip)
	for other, at := range g.joined {
		if at == index && solicitedNodeGroup(other) == solicitedNodeGroup(ip) {
			return
		}
	}

	if len(g.joined) == 0 {
		g.close()
		return
	}
	_ = unix.SetsockoptIPv6Mreq(g.fd, unix.IPPROTO_IPV6, unix.IPV6_LEAVE_GROUP,
		&unix.IPv6Mreq{Multiaddr: solicitedNodeGroup(ip).As16(), Interface: uint32(index)}) // fails only if the interface was deleted
}

func (g *multicastGroups) close() {
	if g.fd != 0 {
		_ = unix.Close(g.fd)
	}
	g.fd, g.joined = 0, nil
}
