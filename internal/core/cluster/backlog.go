package cluster

import (
	"cmp"
	"time"

	"github.com/baton-db/baton/internal/core/gtid"
)

// Default apply rates of a replica. They are used until a rate has been measured, and for agents of
// earlier Baton versions, which do not measure rates.
const (
	AssumedTransactionRate = 100     // transactions per second
	AssumedByteRate        = 1 << 20 // relay log bytes per second
)

// maxApplySeconds limits an apply time estimate, so that it does not overflow time.Duration.
const maxApplySeconds = 1e9

// Backlog describes the transactions that a replica has received but not applied, and the replica's
// apply rate. These values change constantly, so they are sent in heartbeats and never cause a
// write to the store. Backlog is zero for an idle replica and for agents of earlier versions.
type Backlog struct {
	Bytes uint64 `json:"bytes,omitempty"` // unapplied bytes in the relay log, including the current transaction
	// ByteRate and TransactionRate are the recent apply rates per second; 0 if not measured.
	ByteRate        float64 `json:"byte_rate,omitempty"`
	TransactionRate float64 `json:"transaction_rate,omitempty"`
	// Current describes the long transaction that is being applied. It is set while the applier has
	// work but has not committed anything for about a second.
	Current LongTransaction `json:"current,omitzero"`
	// RelayPosition is the applier's position in the relay log. Only the local agent uses it.
	RelayPosition LogPosition `json:"-"`
}

// ApplierState describes what a replica's applier (SQL thread) is doing while its GTID position
// does not change.
type ApplierState string

// The states of an applier within one transaction.
const (
	ApplierRows      ApplierState = "rows"      // the applier is changing rows
	ApplierStatement ApplierState = "statement" // the applier works without changing rows: DDL, a table scan, a commit
	ApplierRollback  ApplierState = "rollback"
	ApplierBlocked   ApplierState = "blocked" // the applier waits for a lock, hangs or is stopped
)

// LongTransaction describes a long-running transaction that a replica is applying. Fields whose
// value is unknown are zero.
type LongTransaction struct {
	State     ApplierState `json:"state"`
	Seconds   float64      `json:"seconds"` // time since the applier's last commit
	Tables    []string     `json:"tables,omitempty"`
	Bytes     uint64       `json:"bytes,omitempty"`      // size of the transaction in the relay log
	Rows      uint64       `json:"rows,omitempty"`       // number of rows changed so far
	TotalRows uint64       `json:"total_rows,omitempty"` // number of rows in the transaction, estimated from the relay log
	RowRate   float64      `json:"row_rate,omitempty"`   // rows changed per second
	// SourceSeconds is how long the statement ran on the source. It is set for statements that the
	// binary log contains as SQL text, such as DDL.
	SourceSeconds float64 `json:"source_seconds,omitempty"`
}

// IsProgressing reports whether the applier is making progress within a long transaction.
func (t LongTransaction) IsProgressing() bool { return t.State != "" && t.State != ApplierBlocked }

// SecondsLeft estimates the time until the transaction commits.
func (t LongTransaction) SecondsLeft() (seconds float64, known bool) {
	switch {
	case t.State == ApplierBlocked, t.State == ApplierRollback:
		return 0, false
	case t.RowRate > 0 && t.TotalRows > t.Rows:
		return float64(t.TotalRows-t.Rows) / t.RowRate, true
	case t.SourceSeconds > t.Seconds:
		return t.SourceSeconds - t.Seconds, true
	}
	return 0, false
}

// EstimateApplyTime estimates how long the server needs to apply all transactions in target.
// Examples of target are the server's own Replica.Received and the primary's Executed. Transactions
// written later are not included.
//
// known is false if the applier is broken or blocked, or if the end of its current transaction
// cannot be estimated. The estimate extrapolates the recent apply rate. So a statement that is
// small in the log but runs for a long time, such as DDL, is recognized only about a second after
// the applier has begun it.
func (s ServerFact) EstimateApplyTime(target gtid.Set) (estimate time.Duration, known bool) {
	left := float64(target.CountMissingFrom(s.Executed))
	if left == 0 {
		return 0, true
	}
	if s.Replica.IsDelayedOrBroken() {
		return 0, false
	}

	b := s.Replica.Backlog
	relayed := float64(s.Replica.Received.CountMissingFrom(s.Executed))
	var seconds float64
	if b.Current.State != "" {
		if seconds, known = b.Current.SecondsLeft(); !known {
			return 0, false
		}
		left, relayed = left-1, max(relayed-1, 0)
		b.Bytes -= min(b.Bytes, b.Current.Bytes)
	}
	if relayed > 0 {
		seconds += b.estimateApplySeconds(relayed) * min(left/relayed, 1)
	}
	seconds += max(left-relayed, 0) / cmp.Or(b.TransactionRate, AssumedTransactionRate)
	return time.Duration(min(seconds, maxApplySeconds) * float64(time.Second)), true
}

// estimateApplySeconds estimates the time to apply b.Bytes, which contain the given number of
// transactions.
func (b Backlog) estimateApplySeconds(transactions float64) float64 {
	if b.Bytes > 0 && b.ByteRate > 0 {
		return float64(b.Bytes) / b.ByteRate
	}
	return max(transactions/cmp.Or(b.TransactionRate, AssumedTransactionRate), float64(b.Bytes)/AssumedByteRate)
}

// LogPosition is a position in a binary log or a relay log.
type LogPosition struct {
	File   string
	Offset uint64
}
