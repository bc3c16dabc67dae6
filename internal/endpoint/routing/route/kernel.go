package route

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// Attributes and sizes from linux/rtnetlink.h and linux/nexthop.h that package unix does not
// provide directly.
const (
	rtaNexthopID  = 30
	sizeofNexthop = 8 // size of the kernel's struct rtnexthop
)

// routingTables gives access to the routes and nexthop objects of one network namespace. It uses
// raw netlink, because the library that other endpoints use does not support nexthop objects.
type routingTables struct{ conn *nlconn.Conn }

func openRoutingTables(namespace int) (*routingTables, error) {
	t := &routingTables{}
	err := nlconn.RunInNamespace(namespace, func() (err error) {
		t.conn, err = nlconn.Dial(unix.NETLINK_ROUTE)
		return err
	})
	return t, err
}

// hop is one next hop of a route or a nexthop group.
type hop struct {
	gateway netip.Addr
	ifIndex int // interface index; 0 if unknown
	weight  int // share of the traffic; at least 1
}

// hostRoute is a route to a single address.
type hostRoute struct {
	dest      netip.Addr
	table     int
	metric    int
	protocol  uint8
	nexthopID uint32 // ID of the route's nexthop object or group; 0 if the route lists its hops directly
	hops      []hop
}

// nexthopObject is a kernel nexthop object: either one gateway or a group of other objects.
type nexthopObject struct {
	id       uint32
	protocol uint8
	hop      // the gateway, if this nexthop is not a group; its weight is unused
	group    []groupMember
}

type groupMember struct {
	id     uint32
	weight int
}

func familyOf(a netip.Addr) uint8 {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// newRequest builds a netlink request from a fixed header and the attributes, in order.
func newRequest(kind uint16, flags netlink.HeaderFlags, header []byte,
	attributes ...netlink.Attribute) (netlink.Message, error) {
	tail, err := netlink.MarshalAttributes(attributes)
	if err != nil {
		return netlink.Message{}, fmt.Errorf("encode a netlink message: %w", err)
	}
	return netlink.Message{
		Header: netlink.Header{Type: netlink.HeaderType(kind), Flags: netlink.Request | flags},
		Data:   append(header, tail...),
	}, nil
}

func uint32Attr(kind uint16, n int) netlink.Attribute {
	return netlink.Attribute{Type: kind, Data: binary.NativeEndian.AppendUint32(nil, uint32(n))}
}

// request sends one netlink request and returns the responses.
func (t *routingTables) request(kind uint16, flags netlink.HeaderFlags, header []byte,
	attributes ...netlink.Attribute) (answers [][]byte, err error) {
	m, err := newRequest(kind, flags|netlink.Acknowledge, header, attributes...)
	if err != nil {
		return nil, err
	}
	err = t.conn.Query(context.Background(), m, func(data []byte) error {
		answers = append(answers, bytes.Clone(data))
		return nil
	})
	return answers, err
}

// maxDumpAttempts limits how often a netlink dump is tried when concurrent changes interrupt it.
// The result of the last attempt is accepted even if that attempt was interrupted.
const maxDumpAttempts = 3

// dumpNetlink runs a netlink dump and keeps only the entries for which parse returns want as true.
// The filter saves memory: a router may hold the full Internet routing table, and this process's
// memory is locked in RAM.
func dumpNetlink[T any](t *routingTables, kind uint16, header []byte, parse func(data []byte) (one T, want bool, err error),
	attributes ...netlink.Attribute) ([]T, error) {
	for try := 1; ; try++ {
		m, err := newRequest(kind, netlink.Dump, header, attributes...)
		if err != nil {
			return nil, err
		}
		var all []T
		err = t.conn.Query(context.Background(), m, func(data []byte) error {
			one, want, err := parse(data)
			if err == nil && want {
				all = append(all, one)
			}
			return err
		})
		if try == maxDumpAttempts && errors.Is(err, nlconn.ErrDumpInterrupted) {
			return all, nil
		}
		if !errors.Is(err, nlconn.ErrDumpInterrupted) {
			return all, err
		}
	}
}

// errGatewayNotOnLink means that the gateway is not on the network of any interface that is up.
var errGatewayNotOnLink = errors.New("the gateway is not on the network of any active interface")

// interfaceForGateway returns the index of the interface that is directly connected to the gateway.
func (t *routingTables) interfaceForGateway(gateway netip.Addr) (int, error) {
	found, err := t.request(unix.RTM_GETROUTE, 0, routeHeader(familyOf(gateway), gateway.BitLen(), 0, 0, 0, 0),
		netlink.Attribute{Type: unix.RTA_DST, Data: gateway.AsSlice()})
	switch {
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		return 0, errGatewayNotOnLink
	case err != nil:
		return 0, fmt.Errorf("look up the route to the gateway: %w", err)
	case len(found) != 1 || len(found[0]) < unix.SizeofRtMsg:
		return 0, errors.New("look up the route to the gateway: unexpected response from the kernel")
	}

	if found[0][7] == unix.RTN_LOCAL {
		return 0, errors.New("the gateway is this host's own address")
	}
	attributes, err := netlink.NewAttributeDecoder(found[0][unix.SizeofRtMsg:])
	if err != nil {
		return 0, fmt.Errorf("look up the route to the gateway: %w", err)
	}
	link, far := 0, found[0][7] != unix.RTN_UNICAST
	for attributes.Next() {
		switch attributes.Type() {
		case unix.RTA_OIF:
			link = int(attributes.Uint32())
		case unix.RTA_GATEWAY, unix.RTA_VIA:
			far = true // the gateway is behind another router
		}
	}

	if err := attributes.Err(); err != nil {
		return 0, fmt.Errorf("look up the route to the gateway: %w", err)
	}
	if far || link == 0 {
		return 0, errGatewayNotOnLink
	}
	return link, nil
}
