package sqlbase

import (
	"math"
	"time"

	"github.com/baton-db/baton/internal/db"
)

// ReceiverTimeoutSeconds returns how many seconds the replication receiver waits for data before it
// reconnects.
func ReceiverTimeoutSeconds(source db.Source) int {
	return int(max(2, math.Ceil(durationOrDefault(source.NetTimeout, 4*time.Second).Seconds())))
}

// HeartbeatIntervalSeconds returns the interval, in seconds, at which an idle source sends
// heartbeats.
func HeartbeatIntervalSeconds(source db.Source) float64 {
	return durationOrDefault(source.Heartbeat, 500*time.Millisecond).Seconds()
}

// BoolToInt returns 1 for true and 0 for false, as replication options require.
func BoolToInt(on bool) int {
	if on {
		return 1
	}
	return 0
}

func durationOrDefault(d, otherwise time.Duration) time.Duration {
	if d <= 0 {
		return otherwise
	}
	return d
}
