package fence

import (
	"context"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// Socket is one TCP connection, seen from this host. IPv4 addresses are plain
// also where the server listens on [::].
type Socket struct {
	Local, Remote netip.AddrPort
}

// destroyPasses bounds how often it is looked for sockets that
// came to be while it worked. Behind a closed gate the second look finds none.
const destroyPasses = 3

// DestroyClientSockets resets every client connection on the database ports,
// in both families, and returns how many there were. Each client has its reset
// within a millisecond or so, if its address is still on this host. Connections
// of other nodes to this node's own addresses stay; one that came through a
// virtual address goes, whoever's it is. Listening sockets stay. It works in
// the network namespace of the calling thread.
//
// It is for the clients' sake and no fence: a statement that is running commits
// all the same. Close the gate first, so that nobody comes back.
//
// Needs CAP_NET_ADMIN and CONFIG_INET_DIAG_DESTROY (EOPNOTSUPP without it).
func DestroyClientSockets(ctx context.Context, scope Scope) (int, error) {
	n, err := resetSockets(ctx, diagQuery{in: Any, filter: onPorts(scope.Ports, diagLocal)}, destroyPasses, scope.isClient)
	if err != nil {
		return n, fmt.Errorf("destroy client sockets on ports %v (%d are): %w", scope.Ports, n, err)
	}
	return n, nil
}

func (s Scope) isClient(c diagSocket) bool { return !s.nodeTraffic(c.Local.Addr(), c.Remote.Addr()) }

// resetSockets destroys the connections of a query that match wants, over a connection to
// the kernel of its own.
func resetSockets(ctx context.Context, q diagQuery, passes int, match func(diagSocket) bool) (int, error) {
	c, err := nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return destroy(ctx, c, q, passes, match)
}

// destroy destroys the connections of a query that match wants. With several passes it looks
// again for those that came to be meanwhile.
func destroy(ctx context.Context, c *nlconn.Conn, q diagQuery, passes int, match func(diagSocket) bool) (total int, err error) {
	for range passes {
		var found []diagSocket
		err := list(ctx, c, q, func(s diagSocket) {
			if match(s) {
				found = append(found, s)
			}
		})
		if err != nil {
			return total, fmt.Errorf("list the connections: %w", err)
		}
		n, err := destroySockets(ctx, c, found)
		total += n
		if err != nil || len(found) == 0 {
			return total, err
		}
	}
	return total, nil
}
