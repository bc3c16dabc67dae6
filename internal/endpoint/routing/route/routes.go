package route

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// routeHeader encodes a struct rtmsg.
func routeHeader(family uint8, bits int, table int, protocol, scope, kind uint8) []byte {
	short := uint8(unix.RT_TABLE_UNSPEC)
	if table < 256 {
		short = uint8(table)
	}
	return []byte{family, uint8(bits), 0, 0, short, protocol, scope, kind, 0, 0, 0, 0}
}

// listRoutes returns the routes of one table and address family that lead to one of the addresses
// or use a nexthop object. In the result, the field dest is set only for routes to a single
// address.
func (t *routingTables) listRoutes(family uint8, table int, addresses []netip.Addr) ([]hostRoute, error) {
	all, err := dumpNetlink(t, unix.RTM_GETROUTE, routeHeader(family, 0, table, 0, 0, 0), func(data []byte) (hostRoute, bool, error) {
		if len(data) < unix.SizeofRtMsg || data[0] != family {
			return hostRoute{}, false, nil
		}
		single := int(data[1]) == addressBits(family)
		if !single && nexthopIDOf(data) == 0 {
			return hostRoute{}, false, nil
		}
		p, err := readRoute(data)
		if err != nil {
			return hostRoute{}, false, fmt.Errorf("read a route: %w", err)
		}
		if !single {
			p.dest = netip.Addr{}
		}
		return p, p.table == table && (p.nexthopID != 0 || slices.Contains(addresses, p.dest)), nil
	}, uint32Attr(unix.RTA_TABLE, table))
	if err != nil {
		return nil, fmt.Errorf("list the routes: %w", err)
	}
	return all, nil
}

// nexthopIDOf returns the ID of the nexthop object that a route uses, without parsing its other
// attributes.
func nexthopIDOf(route []byte) uint32 {
	for b := route[unix.SizeofRtMsg:]; len(b) >= unix.SizeofRtAttr; {
		n := int(binary.NativeEndian.Uint16(b))
		if n < unix.SizeofRtAttr || n > len(b) {
			return 0
		}
		if binary.NativeEndian.Uint16(b[2:]) == rtaNexthopID && n == unix.SizeofRtAttr+4 {
			return binary.NativeEndian.Uint32(b[4:])
		}
		b = b[min(len(b), (n+3)&^3):]
	}
	return 0
}

func addressBits(family uint8) int {
	if family == unix.AF_INET {
		return 32
	}
	return 128
}

func readRoute(data []byte) (hostRoute, error) {
	p := hostRoute{table: int(data[4]), protocol: data[5]}
	attributes, err := netlink.NewAttributeDecoder(data[unix.SizeofRtMsg:])
	if err != nil {
		return hostRoute{}, err
	}
	only := hop{weight: 1}
	for attributes.Next() {
		switch attributes.Type() {
		case unix.RTA_DST:
			p.dest, _ = netip.AddrFromSlice(attributes.Bytes())
		case unix.RTA_TABLE:
			p.table = int(attributes.Uint32())
		case unix.RTA_PRIORITY:
			p.metric = int(attributes.Uint32())
		case rtaNexthopID:
			p.nexthopID = attributes.Uint32()
		case unix.RTA_GATEWAY:
			only.gateway, _ = netip.AddrFromSlice(attributes.Bytes())
		case unix.RTA_OIF:
			only.ifIndex = int(attributes.Uint32())
		case unix.RTA_MULTIPATH:
			attributes.Do(func(b []byte) (err error) {
				p.hops, err = readHops(b)
				return err
			})
		}
	}

	if len(p.hops) == 0 && only.gateway.IsValid() {
		p.hops = []hop{only}
	}
	return p, attributes.Err()
}

// readHops parses RTA_MULTIPATH, which holds one struct rtnexthop with attributes for each hop.
func readHops(b []byte) ([]hop, error) {
	var hops []hop
	for len(b) >= sizeofNexthop {
		length := int(binary.NativeEndian.Uint16(b))
		if length < sizeofNexthop || length > len(b) {
			return nil, fmt.Errorf("invalid nexthop length %d with %d bytes remaining", length, len(b))
		}
		h := hop{ifIndex: int(binary.NativeEndian.Uint32(b[4:])), weight: int(b[3]) + 1}
		attributes, err := netlink.NewAttributeDecoder(b[sizeofNexthop:length])
		if err != nil {
			return nil, err
		}
		for attributes.Next() {
			if attributes.Type() == unix.RTA_GATEWAY {
				h.gateway, _ = netip.AddrFromSlice(attributes.Bytes())
			}
		}

		if err := attributes.Err(); err != nil {
			return nil, err
		}
		hops = append(hops, h)
		b = b[min(len(b), (length+3)&^3):]
	}
	return hops, nil
}

// routeAttributes encodes the netlink attributes of a route. It references the nexthop object if
// there is one, and lists the hops otherwise.
func routeAttributes(p hostRoute) []netlink.Attribute {
	all := []netlink.Attribute{
		{Type: unix.RTA_DST, Data: p.dest.AsSlice()}, uint32Attr(unix.RTA_TABLE, p.table), uint32Attr(unix.RTA_PRIORITY, p.metric),
	}
	switch {
	case p.nexthopID != 0:
		return append(all, uint32Attr(rtaNexthopID, int(p.nexthopID)))
	case len(p.hops) == 1:
		return append(all, netlink.Attribute{Type: unix.RTA_GATEWAY, Data: p.hops[0].gateway.AsSlice()},
			uint32Attr(unix.RTA_OIF, p.hops[0].ifIndex))
	}

	var hops []byte
	for _, h := range p.hops {
		gateway := h.gateway.AsSlice()
		hops = binary.NativeEndian.AppendUint16(hops, uint16(sizeofNexthop+4+len(gateway)))
		hops = append(hops, 0, uint8(h.weight-1))
		hops = binary.NativeEndian.AppendUint32(hops, uint32(h.ifIndex))
		hops = binary.NativeEndian.AppendUint16(hops, uint16(4+len(gateway)))
		hops = binary.NativeEndian.AppendUint16(hops, unix.RTA_GATEWAY)
		hops = append(hops, gateway...)
	}
	return append(all, netlink.Attribute{Type: unix.RTA_MULTIPATH, Data: hops})
}

// putRoute creates a route, or replaces the route with the same address and metric.
func (t *routingTables) putRoute(p hostRoute) error {
	header := routeHeader(familyOf(p.dest), p.dest.BitLen(), p.table, p.protocol, unix.RT_SCOPE_UNIVERSE, unix.RTN_UNICAST)
	_, err := t.request(unix.RTM_NEWROUTE, netlink.Create|netlink.Replace, header, routeAttributes(p)...)
	return err
}

// removeRoute removes the route that matches the address, metric and protocol of p.
func (t *routingTables) removeRoute(p hostRoute) error {
	header := routeHeader(familyOf(p.dest), p.dest.BitLen(), p.table, p.protocol, unix.RT_SCOPE_NOWHERE, 0)
	all := routeAttributes(p)
	if p.nexthopID == 0 {
		all = all[:3] // omit the next hops, so that the kernel does not compare them
	}
	_, err := t.request(unix.RTM_DELROUTE, 0, header, all...)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}
