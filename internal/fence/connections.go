package fence

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// A Stage says how far connections have to be to be listed.
type Stage uint32

// The stages. In Established a client believes that it is connected and may wait
// for an answer; Any is all that can be destroyed: everything but a listening socket, which
// the kernel would close as well, and TIME_WAIT, of which nobody waits for anything.
const (
	Established Stage = 1<<1 | 1<<8 // ESTABLISHED, CLOSE_WAIT
	Any         Stage = Established |
		1<<2 | // SYN_SENT
		1<<3 | // SYN_RECV
		1<<4 | // FIN_WAIT1
		1<<5 | // FIN_WAIT2
		1<<9 | // LAST_ACK
		1<<11 // CLOSING
	listening Stage = 1 << 10
)

// Connections lists the connections of this host's own sockets at some addresses
// and ports. The kernel chooses them, so that connections elsewhere cost next to
// nothing. One goroutine at a time may use it.
type Connections struct {
	conn  *nlconn.Conn
	at    []netip.AddrPort
	query diagQuery
}

// OpenConnections prepares for listing what is connected to those of this host's
// addresses, in the network namespace of the calling thread.
func OpenConnections(at []netip.AddrPort) (*Connections, error) {
	if len(at) == 0 {
		return nil, errors.New("list connections: no address to look at is given")
	}
	c, err := nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("list the connections of %v: %w", at, err)
	}
	return &Connections{conn: c, at: at, query: atAddresses(at)}, nil
}

// Close ends it.
func (c *Connections) Close() { c.conn.Close() }

// Each hands every connection to f, in no order.
func (c *Connections) Each(ctx context.Context, stage Stage, f func(Socket)) error {
	c.query.in = stage
	if err := list(ctx, c.conn, c.query, func(s diagSocket) { f(s.Socket) }); err != nil {
		return fmt.Errorf("list the connections of %v: %w", c.at, err)
	}
	return nil
}

// atAddresses is for all sockets whose own end is one of those.
func atAddresses(at []netip.AddrPort) diagQuery {
	q := diagQuery{in: Any, only6: true}
	var conditions [][]byte
	for _, a := range at {
		family := byte(unix.AF_INET6)
		if a.Addr().Is4() {
			family, q.only6 = unix.AF_INET, false
		}
		conditions = append(conditions, diagCondition(diagLocal, a.Port(), family, a.Addr().AsSlice()))
	}
	q.filter = anyOf(conditions)
	return q
}

// ResetAt resets the connections of this host's own sockets at some addresses and ports,
// and returns how many there were: before an address goes to another host, as long as the
// resets still leave. Connections at other addresses stay. It works in the network
// namespace of the calling thread.
func ResetAt(ctx context.Context, at []netip.AddrPort) (int, error) {
	n, err := resetSockets(ctx, atAddresses(at), 1, func(diagSocket) bool { return true })
	if err != nil {
		return n, fmt.Errorf("reset the connections of %v (%d are): %w", at, n, err)
	}
	return n, nil
}

// ResetWith resets the connections with another host that have one of the ports on either
// side, and returns how many there were. To a host that is dead none of them ends by itself
// for minutes, and whoever writes there waits. It works in the network namespace of the
// calling thread.
func ResetWith(ctx context.Context, other netip.Addr, ports []uint16) (int, error) {
	n, err := resetSockets(ctx, diagQuery{in: Any, filter: onPorts(ports, diagLocal, diagRemote)}, 1,
		func(s diagSocket) bool { return s.Remote.Addr() == other })
	if err != nil {
		return n, fmt.Errorf("reset the connections with %s (%d are): %w", other, n, err)
	}
	return n, nil
}
