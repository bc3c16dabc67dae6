package db

import (
	"context"
	"time"
)

// NetTimeoutSetter is a Server whose replication network timeout can be changed. Some flavors need
// it, because their source server sends no heartbeats while it searches its binary log.
type NetTimeoutSetter interface {
	// SetNetTimeout changes Source.NetTimeout. The change takes effect when the receiver next
	// connects. It is one of the TemporarySettings, and 0 ends it.
	SetNetTimeout(ctx context.Context, timeout time.Duration) error
}
