package fence

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// TCPStates is a bit mask of TCP states that selects which connections are listed.
type TCPStates uint32

// These masks select TCP states. Established covers the states in which a client considers itself
// connected and may be waiting for a response. AnyConnected covers every socket that may be
// destroyed. It excludes listening sockets, because the kernel would close them too, and TIME_WAIT,
// because no client is waiting in that state.
const (
	Established  TCPStates = 1<<1 | 1<<8 // TCP states ESTABLISHED and CLOSE_WAIT
	AnyConnected TCPStates = Established |
		1<<2 | // TCP state SYN_SENT
		1<<3 | // TCP state SYN_RECV
		1<<4 | // TCP state FIN_WAIT1
		1<<5 | // TCP state FIN_WAIT2
		1<<9 | // TCP state LAST_ACK
		1<<11 // TCP state CLOSING
	stateListen TCPStates = 1 << 10
)

// ConnectionLister lists this host's TCP connections on a set of local addresses and ports. The
// kernel does the filtering, so other connections cost almost nothing. It is not safe for
// concurrent use.
type ConnectionLister struct {
	conn  *nlconn.Conn
	addrs []netip.AddrPort
	query diagQuery
}

// NewConnectionLister returns a lister for connections to the given local addresses, in the network
// namespace of the calling thread.
func NewConnectionLister(localAddrs []netip.AddrPort) (*ConnectionLister, error) {
	if len(localAddrs) == 0 {
		return nil, errors.New("list connections: no local address specified")
	}
	c, err := nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("list the connections of %v: %w", localAddrs, err)
	}
	return &ConnectionLister{conn: c, addrs: localAddrs, query: localAddrQuery(localAddrs)}, nil
}

// Close closes the netlink socket.
func (c *ConnectionLister) Close() { c.conn.Close() }

// Each calls f for every connection in the given states, in no particular order.
func (c *ConnectionLister) Each(ctx context.Context, states TCPStates, f func(Socket)) error {
	c.query.states = states
	if err := listSockets(ctx, c.conn, c.query, func(s diagSocket) { f(s.Socket) }); err != nil {
		return fmt.Errorf("list the connections of %v: %w", c.addrs, err)
	}
	return nil
}

// localAddrQuery returns a sock_diag query for all connections that use one of the given local
// addresses and ports.
func localAddrQuery(localAddrs []netip.AddrPort) diagQuery {
	q := diagQuery{states: AnyConnected, onlyIPv6: true}
	var conditions [][]byte
	for _, a := range localAddrs {
		family := byte(unix.AF_INET6)
		if a.Addr().Is4() {
			family, q.onlyIPv6 = unix.AF_INET, false
		}
		conditions = append(conditions, socketFilterCondition(diagLocal, a.Port(), family, a.Addr().AsSlice()))
	}
	q.filter = filterMatchingAny(conditions)
	return q
}

// ResetConnsOnLocalAddrs resets this host's connections on the given local addresses and ports, and
// returns their number. Call it before an address moves to another host, while the resets can still
// be sent. Connections on other addresses are not affected. It works in the network namespace of
// the calling thread.
func ResetConnsOnLocalAddrs(ctx context.Context, localAddrs []netip.AddrPort) (int, error) {
	n, err := resetSockets(ctx, localAddrQuery(localAddrs), 1, func(diagSocket) bool { return true })
	if err != nil {
		return n, fmt.Errorf("reset the connections of %v (%d were reset): %w", localAddrs, n, err)
	}
	return n, nil
}

// ResetPeerConns resets this host's connections with peer whose local or remote port is in ports,
// and returns their number. Without a reset, connections to a dead host take minutes to time out,
// and writes to them block until then. The function works in the network namespace of the calling
// thread.
func ResetPeerConns(ctx context.Context, peer netip.Addr, ports []uint16) (int, error) {
	n, err := resetSockets(ctx, diagQuery{states: AnyConnected, filter: portFilter(ports, diagLocal, diagRemote)}, 1,
		func(s diagSocket) bool { return s.Remote.Addr() == peer })
	if err != nil {
		return n, fmt.Errorf("reset the connections with %s (%d were reset): %w", peer, n, err)
	}
	return n, nil
}
