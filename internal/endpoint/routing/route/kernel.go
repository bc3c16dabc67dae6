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

// Attributes and sizes of linux/rtnetlink.h and linux/nexthop.h that package unix does
// not have, or not by itself.
const (
	rtaNexthopID  = 30
	sizeofNexthop = 8 // struct rtnexthop
)

// tables are the routes and nexthop objects of one network namespace. The library that the
// other endpoints use knows no nexthop objects, in routes neither.
type tables struct{ conn *nlconn.Conn }

func openTables(namespace int) (*tables, error) {
	t := &tables{}
	err := nlconn.In(namespace, func() (err error) {
		t.conn, err = nlconn.Dial(unix.NETLINK_ROUTE)
		return err
	})
	return t, err
}

// hop is one way of a route or of a group.
type hop struct {
	gateway netip.Addr
	link    int // its interface; 0: not known
	weight  int // from 1
}

// path is a route to one address.
type path struct {
	to       netip.Addr
	table    int
	metric   int
	protocol uint8
	object   uint32 // the nexthop or group that it goes by; 0: by what it holds itself
	hops     []hop
}

// nexthop is one object of the kernel's: a gateway, or a group of others.
type nexthop struct {
	id       uint32
	protocol uint8
	hop      // where it is no group; the weight says nothing
	group    []member
}

type member struct {
	id     uint32
	weight int
}

func familyOf(a netip.Addr) uint8 {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// message is a request: a fixed header, and attributes in the order of the list.
func message(kind uint16, flags netlink.HeaderFlags, header []byte,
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

func number(kind uint16, n int) netlink.Attribute {
	return netlink.Attribute{Type: kind, Data: binary.NativeEndian.AppendUint32(nil, uint32(n))}
}

// ask hands over one request, and returns what is answered.
func (t *tables) ask(kind uint16, flags netlink.HeaderFlags, header []byte,
	attributes ...netlink.Attribute) (answers [][]byte, err error) {
	m, err := message(kind, flags|netlink.Acknowledge, header, attributes...)
	if err != nil {
		return nil, err
	}
	err = t.conn.Ask(context.Background(), m, func(data []byte) error {
		answers = append(answers, bytes.Clone(data))
		return nil
	})
	return answers, err
}

// dumpTries is how often a list is asked for that changes meanwhile. The last one counts as
// it is.
const dumpTries = 3

// dump asks for all of something. What read does not want is not kept: a router's table may
// hold as much as the Internet's, and this process's memory is locked.
func dump[T any](t *tables, kind uint16, header []byte, read func(data []byte) (one T, want bool, err error),
	attributes ...netlink.Attribute) ([]T, error) {
	for try := 1; ; try++ {
		m, err := message(kind, netlink.Dump, header, attributes...)
		if err != nil {
			return nil, err
		}
		var all []T
		err = t.conn.Ask(context.Background(), m, func(data []byte) error {
			one, want, err := read(data)
			if err == nil && want {
				all = append(all, one)
			}
			return err
		})
		if try == dumpTries && errors.Is(err, nlconn.ErrInterrupted) {
			return all, nil
		}
		if !errors.Is(err, nlconn.ErrInterrupted) {
			return all, err
		}
	}
}

// errNoNetwork says that no interface that is up has a gateway's network.
var errNoNetwork = errors.New("no interface that is up has the gateway's network")

// linkTo returns the interface on whose network a neighbour is.
func (t *tables) linkTo(gateway netip.Addr) (int, error) {
	found, err := t.ask(unix.RTM_GETROUTE, 0, routeHeader(familyOf(gateway), gateway.BitLen(), 0, 0, 0, 0),
		netlink.Attribute{Type: unix.RTA_DST, Data: gateway.AsSlice()})
	switch {
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH):
		return 0, errNoNetwork
	case err != nil:
		return 0, fmt.Errorf("see where the gateway is: %w", err)
	case len(found) != 1 || len(found[0]) < unix.SizeofRtMsg:
		return 0, errors.New("see where the gateway is: the kernel did not say")
	}

	if found[0][7] == unix.RTN_LOCAL {
		return 0, errors.New("the gateway is this host's own address")
	}
	attributes, err := netlink.NewAttributeDecoder(found[0][unix.SizeofRtMsg:])
	if err != nil {
		return 0, fmt.Errorf("see where the gateway is: %w", err)
	}
	link, far := 0, found[0][7] != unix.RTN_UNICAST
	for attributes.Next() {
		switch attributes.Type() {
		case unix.RTA_OIF:
			link = int(attributes.Uint32())
		case unix.RTA_GATEWAY, unix.RTA_VIA:
			far = true // behind another router
		}
	}

	if err := attributes.Err(); err != nil {
		return 0, fmt.Errorf("see where the gateway is: %w", err)
	}
	if far || link == 0 {
		return 0, errNoNetwork
	}
	return link, nil
}
