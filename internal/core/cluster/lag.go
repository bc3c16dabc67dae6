package cluster

import (
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
)

// Lag is a replica's replication lag when its position was last read. The zero value is unknown.
type Lag struct {
	Known bool
	// Due is the newest position that the primary is known to have had at that time, and
	// Transactions counts what the replica had not applied of it.
	Due          gtid.Set
	Transactions uint64
	// Time is the age of the oldest of these transactions; 0 if there is none.
	Time time.Duration
	// AtLeast marks Time as a lower bound: that transaction is older than every running agent.
	AtLeast bool
}

// IsExact reports whether Time is the lag, and not merely a lower bound.
func (l Lag) IsExact() bool { return l.Known && !l.AtLeast }
