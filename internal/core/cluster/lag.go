package cluster

import (
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
)

// Lag is a replica's replication lag at the time when its GTID position was last read. The zero
// value means that the lag is unknown.
type Lag struct {
	Known bool
	// PrimaryPosition is the primary's newest known GTID position when the lag was measured.
	// Transactions is the number of transactions in that position that the replica had not applied.
	PrimaryPosition gtid.Set
	Transactions    uint64
	// Time is the age of the oldest unapplied transaction, or 0 if all are applied.
	Time time.Duration
	// LowerBound is true if the real lag may exceed Time, because the oldest unapplied transaction
	// was written before any of the running agents started.
	LowerBound bool
}

// IsExact reports whether Time is the lag, and not merely a lower bound.
func (l Lag) IsExact() bool { return l.Known && !l.LowerBound }
