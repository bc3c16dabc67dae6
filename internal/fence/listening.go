package fence

import (
	"context"
	"fmt"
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
