package db

import (
	"context"
	"time"
)

// SilenceSetter is a Server whose source sends no heartbeat while it searches its binary log.
type SilenceSetter interface {
	// SetSilence changes Source.Silence from the receiver's next connection on.
	SetSilence(ctx context.Context, silence time.Duration) error
}
