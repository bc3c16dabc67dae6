package vip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/clock"
)

// kernelTimeout is the timeout of one netlink request. The kernel responds in well under a
// millisecond unless another process holds its configuration lock.
const kernelTimeout = 5 * time.Second

// kernelClient reads and changes the kernel's address configuration through netlink. Its sockets
// stay in the namespace in which they were opened, regardless of which thread uses them.
type kernelClient struct {
	mark    ownerMark
	handle  *netlink.Handle
	sockets map[int]*nl.SocketHandle // raw netlink sockets, for messages that netlink.Addr cannot express
}

// link is a network interface that can carry a VIP.
type link struct {
	name       string
	index      int
	mac        net.HardwareAddr
	up         bool // the interface is administratively up
	carrier    bool
	hasARP     bool // the interface supports ARP and neighbour discovery
	isLoopback bool
}

// kernelAddress is an interface address as reported by the kernel.
type kernelAddress struct {
	prefix        netip.Prefix
	ifIndex       int
	proto         uint8
	metric        uint32
	flags         uint32
	validLifetime uint32 // remaining seconds, or infiniteLifetime
}

const infiniteLifetime = ^uint32(0)

func newKernelClient(ns netns.NsHandle, m ownerMark) (*kernelClient, error) {
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	raw, err := nl.GetNetlinkSocketAt(ns, netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		h.Close()
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	k := &kernelClient{mark: m, handle: h, sockets: map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: raw}}}
	limit := unix.NsecToTimeval(int64(kernelTimeout))
	if err := errors.Join(h.SetSocketTimeout(kernelTimeout), raw.SetSendTimeout(&limit),
		raw.SetReceiveTimeout(&limit)); err != nil {
		k.close()
		return nil, fmt.Errorf("set the netlink timeout: %w", err)
	}
	return k, nil
}

func (k *kernelClient) close() {
	k.handle.Close()
	k.sockets[unix.NETLINK_ROUTE].Close()
}

// linkByName returns the interface with the given name.
func (k *kernelClient) linkByName(name string) (link, error) {
	l, err := k.handle.LinkByName(name)
	if err != nil {
		return link{}, fmt.Errorf("look up interface %s: %w", name, err)
	}
	return linkOf(l), nil
}

func linkOf(l netlink.Link) link {
	a := l.Attrs()
	return link{
		name: a.Name, index: a.Index, mac: a.HardwareAddr,
		up:         a.RawFlags&unix.IFF_UP != 0,
		carrier:    a.RawFlags&unix.IFF_LOWER_UP != 0,
		hasARP:     a.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) == 0 && len(a.HardwareAddr) == 6,
		isLoopback: a.RawFlags&unix.IFF_LOOPBACK != 0,
	}
}

// isLocalMAC reports whether an interface of this host has the MAC address.
func (k *kernelClient) isLocalMAC(mac net.HardwareAddr) (bool, error) {
	links, err := k.handle.LinkList()
	if err != nil {
		return false, fmt.Errorf("list interfaces: %w", err)
	}
	for _, l := range links {
		if l.Attrs().HardwareAddr.String() == mac.String() {
			return true, nil
		}
	}
	return false, nil
}

// newAddressRequest builds a netlink request for an address on an interface.
func (k *kernelClient) newAddressRequest(kind, flags int, p netip.Prefix, index int) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(kind, flags)
	req.Sockets = k.sockets
	head := nl.NewIfAddrmsg(familyOf(p.Addr()))
	head.Prefixlen, head.Index = uint8(p.Bits()), uint32(index)
	req.AddData(head)
	req.AddData(nl.NewRtAttr(unix.IFA_LOCAL, p.Addr().AsSlice()))
	req.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, p.Addr().AsSlice()))
	return req
}

// listAddresses returns all IPv4 and IPv6 addresses of this host.
func (k *kernelClient) listAddresses() ([]kernelAddress, error) {
	var msgs [][]byte
	var err error
	for range 20 {
		req := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
		req.Sockets = k.sockets
		req.AddData(nl.NewIfAddrmsg(unix.AF_UNSPEC))
		msgs, err = req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWADDR)
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break // retry only an interrupted dump, which may be incomplete
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list the addresses of this host: %w", err)
	}
	all := make([]kernelAddress, 0, len(msgs))
	for _, m := range msgs {
		if a, ok := parseAddress(m); ok {
			all = append(all, a)
		}
	}
	return all, nil
}

// parseAddress reads the body of an RTM_NEWADDR or RTM_DELADDR message.
func parseAddress(m []byte) (kernelAddress, bool) {
	if len(m) < unix.SizeofIfAddrmsg {
		return kernelAddress{}, false
	}
	head := nl.DeserializeIfAddrmsg(m)
	attrs, err := nl.ParseRouteAttr(m[unix.SizeofIfAddrmsg:])
	if err != nil {
		return kernelAddress{}, false
	}
	a := kernelAddress{ifIndex: int(head.Index), flags: uint32(head.IfAddrmsg.Flags), validLifetime: infiniteLifetime}
	var local, other netip.Addr
	for _, at := range attrs {
		number := func() uint32 {
			if len(at.Value) < 4 {
				return 0
			}
			return binary.NativeEndian.Uint32(at.Value)
		}

		switch at.Attr.Type {
		case unix.IFA_LOCAL:
			local, _ = netip.AddrFromSlice(at.Value)
		case unix.IFA_ADDRESS:
			other, _ = netip.AddrFromSlice(at.Value)
		case unix.IFA_FLAGS:
			a.flags = number()
		case unix.IFA_RT_PRIORITY:
			a.metric = number()
		case unix.IFA_CACHEINFO:
			if len(at.Value) >= 8 {
				a.validLifetime = binary.NativeEndian.Uint32(at.Value[4:]) // the valid lifetime follows the 4-byte preferred lifetime
			}
		case ifaProto:
			if len(at.Value) > 0 {
				a.proto = at.Value[0]
			}
		}
	}

	// IPv6 sends only IFA_ADDRESS. If both attributes are present, IFA_ADDRESS is the peer address.
	ip := cmp.Or(local, other)
	a.prefix = netip.PrefixFrom(ip, int(head.Prefixlen))
	return a, a.prefix.IsValid()
}

// putAddress adds an address with the cluster's ownership mark and a lifetime in whole seconds. If
// the address exists, it renews both.
func (k *kernelClient) putAddress(a Address, index int, seconds uint32) error {
	life := make([]byte, unix.SizeofIfaCacheinfo)
	binary.NativeEndian.PutUint32(life[4:], seconds) // set the valid lifetime; the preferred lifetime stays 0

	req := k.newAddressRequest(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE|unix.NLM_F_ACK, a.hostPrefix(), index)
	req.AddData(nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(addressFlags(index))))
	req.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, life))
	req.AddData(nl.NewRtAttr(unix.IFA_RT_PRIORITY, nl.Uint32Attr(k.mark.metric)))
	req.AddData(nl.NewRtAttr(ifaProto, []byte{addressProtocol}))
	if a.IP.Is4() {
		req.AddData(nl.NewRtAttr(unix.IFA_LABEL, nl.ZeroTerminated(k.mark.addressLabel(a.Interface))))
	}
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return err
	}
	return k.removeLoopbackRoute(a.IP, index)
}

// removeAddress deletes an address. It is not an error if the address does not exist.
func (k *kernelClient) removeAddress(ip netip.Addr, index int) error {
	err := k.deleteAddress(netip.PrefixFrom(ip, ip.BitLen()), index)
	if errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.ENODEV) {
		err = nil
	}
	return errors.Join(err, k.removeLoopbackRoute(ip, index), k.deleteNeighbour(ip, index))
}

func (k *kernelClient) deleteAddress(p netip.Prefix, index int) error {
	_, err := k.newAddressRequest(unix.RTM_DELADDR, unix.NLM_F_ACK, p, index).Execute(unix.NETLINK_ROUTE, 0)
	return err
}

func familyOf(ip netip.Addr) int {
	if ip.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// hasLocalRoute reports whether packets to ip are delivered on this host.
func (k *kernelClient) hasLocalRoute(ip netip.Addr) bool {
	routes, err := k.handle.RouteGet(ip.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// awaitLocalRoute waits until packets to ip are delivered locally. The kernel adds the local route
// of an IPv6 address shortly after it acknowledges the address.
func (k *kernelClient) awaitLocalRoute(ctx context.Context, ip netip.Addr, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v", limit))
	defer cancel()
	for !k.hasLocalRoute(ip) {
		if !clock.Sleep(ctx, 500*time.Microsecond) {
			return fmt.Errorf("wait for the local route: %w", context.Cause(ctx))
		}
	}
	return nil
}

// usableLink returns the interface if it can carry a VIP now. It must be up, and must support ARP
// or be the loopback interface.
func (k *kernelClient) usableLink(name string) (link, error) {
	l, err := k.linkByName(name)
	switch {
	case err != nil:
		return link{}, err
	case !l.hasARP && !l.isLoopback:
		return link{}, fmt.Errorf("interface %s does not support ARP or neighbour discovery", name)
	case !l.up:
		return link{}, fmt.Errorf("interface %s is down", name)
	}
	return l, nil
}

// linkLocalAddr returns the interface's IPv6 link-local address, or the zero value if it has no
// usable one.
func (k *kernelClient) linkLocalAddr(index int) (netip.Addr, error) {
	all, err := k.listAddresses()
	if err != nil {
		return netip.Addr{}, err
	}
	for _, a := range all {
		if ip := a.prefix.Addr(); a.ifIndex == index && ip.Is6() && ip.IsLinkLocalUnicast() &&
			a.flags&unix.IFA_F_TENTATIVE == 0 {
			return ip, nil
		}
	}
	return netip.Addr{}, nil
}

// buildNeighbourQuery returns the ARP request or neighbour solicitation for ip on an interface. For
// IPv6, the source address is the interface's link-local address, or "::" if the interface has
// none.
func (k *kernelClient) buildNeighbourQuery(l link, ip netip.Addr) (frame []byte, err error) {
	var source netip.Addr
	if ip.Is6() {
		source, err = k.linkLocalAddr(l.index)
	}
	return neighbourQueryFrame(ip, l.mac, source), err
}

// interfaceName returns the name of an interface, or a text with its index if it no longer exists.
func (k *kernelClient) interfaceName(index int) string {
	l, err := k.handle.LinkByIndex(index)
	if err != nil {
		return fmt.Sprintf("interface %d", index)
	}
	return l.Attrs().Name
}
