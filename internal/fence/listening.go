package fence

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// IsListening reports whether any process listens on one of the TCP ports, over IPv4 or IPv6. It
// queries the kernel and opens no connection. It works in the network namespace of the calling
// thread.
func IsListening(ctx context.Context, ports []uint16) (found bool, err error) {
	err = dialAndListSockets(ctx, diagQuery{states: stateListen, filter: portFilter(ports, diagLocal)}, func(diagSocket) { found = true })
	if err != nil {
		return false, fmt.Errorf("check for listeners on ports %v: %w", ports, err)
	}
	return found, nil
}

// ListeningPorts returns the ports from ports that have a listening socket for at least one of the
// given addresses. The result keeps the order of ports. The function works in the network namespace
// of the calling thread.
func ListeningPorts(ctx context.Context, ports []uint16, addresses []netip.Addr) ([]uint16, error) {
	l := ListeningSocketLister{Ports: ports, Addresses: addresses}
	defer l.Close()
	sockets, err := l.List(ctx)
	return slices.DeleteFunc(slices.Clone(ports), func(port uint16) bool { return len(sockets[port]) == 0 }), err
}

// ListeningSocketLister lists the listening TCP sockets on Ports that accept connections to at
// least one of Addresses. These addresses need not be on this host. The lister keeps its netlink
// connection between calls, so that frequent polling is cheap. It is not safe for concurrent use.
type ListeningSocketLister struct {
	Ports     []uint16
	Addresses []netip.Addr

	conn *nlconn.Conn
}

// List returns the inode numbers of the listening sockets, by port.
func (l *ListeningSocketLister) List(ctx context.Context) (map[uint16][]uint32, error) {
	inodes := map[uint16][]uint32{}
	var err error
	if l.conn == nil {
		l.conn, err = nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	}
	if err == nil {
		query := diagQuery{states: stateListen, filter: portFilter(l.Ports, diagLocal), includeTCPInfo: true}
		err = listSockets(ctx, l.conn, query, func(s diagSocket) {
			if slices.ContainsFunc(l.Addresses, s.acceptsRemoteConnsTo) {
				inodes[s.Local.Port()] = append(inodes[s.Local.Port()], s.inode)
			}
		})
	}
	if err != nil {
		l.Close()
		return nil, fmt.Errorf("list the listeners on ports %v: %w", l.Ports, err)
	}
	return inodes, nil
}

// Close closes the netlink connection. A later call of List opens a new one.
func (l *ListeningSocketLister) Close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

const (
	diagInterfaceOffset = 36 // offset of idiag_if in struct inet_diag_sockid
	loopbackIndex       = 1  // the index of lo in every network namespace
)

// acceptsRemoteConnsTo reports whether this listening socket accepts connections that other hosts
// make to the given address.
func (s diagSocket) acceptsRemoteConnsTo(address netip.Addr) bool {
	bound := s.Local.Addr()
	switch {
	case binary.NativeEndian.Uint32(s.id[diagInterfaceOffset:]) == loopbackIndex:
		return false
	case !bound.IsUnspecified():
		return bound == address.WithZone("")
	case bound.Is4():
		return address.Is4()
	}
	return address.Is6() || !s.isIPv6Only
}
