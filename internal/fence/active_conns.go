package fence

import (
	"context"
	"fmt"
	"time"
)

// CountActiveConns counts the client connections that were opened or received data within the last
// period. It works in the network namespace of the calling thread.
func CountActiveConns(ctx context.Context, scope TrafficScope, period time.Duration) (n int, err error) {
	err = forEachClientConn(ctx, scope, true, func(s diagSocket) {
		if s.timeSinceLastReceive() < period {
			n++
		}
	})
	if err != nil {
		return 0, fmt.Errorf("count the active connections on ports %v: %w", scope.Ports, err)
	}
	return n, nil
}

// CountClientConns counts the established client connections. It works in the network namespace of
// the calling thread.
func CountClientConns(ctx context.Context, scope TrafficScope) (n int, err error) {
	if err = forEachClientConn(ctx, scope, false, func(diagSocket) { n++ }); err != nil {
		return 0, fmt.Errorf("count the connections on ports %v: %w", scope.Ports, err)
	}
	return n, nil
}
