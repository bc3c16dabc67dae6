package fence

import (
	"context"
	"fmt"
	"net/netip"
	"time"
)

// ResetStalledConns destroys the stalled TCP connections with peer whose local or remote port is in
// ports, and returns their number. A connection is stalled if it is retransmitting, or if it has
// received nothing for idleLimit. An idleLimit of 0 disables the second condition. The peer
// receives a reset if the network works. The function works in the network namespace of the calling
// thread.
//
// Baton uses it for its own connections after a brief network outage. TCP retransmits only after
// 200, 600, 1400 ms and so on, so a new connection recovers much sooner than a stalled one.
//
// It needs the same privileges as DestroyClientSockets.
func ResetStalledConns(ctx context.Context, peer netip.Addr, ports []uint16, idleLimit time.Duration) (int, error) {
	q := diagQuery{states: AnyConnected, filter: portFilter(ports, diagLocal, diagRemote), includeTCPInfo: true}
	// Scan the sockets only once, because a client whose connection is reset reconnects
	// immediately.
	n, err := resetSockets(ctx, q, 1, func(s diagSocket) bool {
		return s.Remote.Addr() == peer && (s.retransmitting || idleLimit > 0 && s.timeSinceLastReceive() >= idleLimit)
	})
	if err != nil {
		return n, fmt.Errorf("reset stalled connections with %s on ports %v (%d were reset): %w", peer, ports, n, err)
	}
	return n, nil
}
