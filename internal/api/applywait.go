package api

import (
	"math"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// ApplyProgress describes the relay log that must be applied before a promotion can finish. Unknown
// values are omitted.
type ApplyProgress struct {
	// Node is the new primary, or the replica from which the new primary fetches transactions.
	Node         cluster.NodeName `json:"node"`
	Transactions uint64           `json:"transactions"`
	Bytes        uint64           `json:"bytes,omitempty"` // size of the unapplied relay log
	// TransactionsPerSecond is the recent apply rate.
	TransactionsPerSecond float64 `json:"transactions_per_second,omitempty"`
	// State and the following fields describe the transaction being applied, if it takes longer
	// than about a second.
	State         cluster.ApplierState `json:"state,omitempty"`
	Tables        []string             `json:"tables,omitempty"`
	Rows          uint64               `json:"rows,omitempty"`
	TotalRows     uint64               `json:"total_rows,omitempty"`
	RowsPerSecond float64              `json:"rows_per_second,omitempty"`
	// Estimate is the estimated time until the relay log is applied.
	Estimate *timeline.Millis `json:"estimate_ms,omitempty"`
}

// newApplyProgress returns the progress of the replication applier that a promotion is waiting for,
// or nil if no promotion is waiting for an applier.
func newApplyProgress(s Snapshot) *ApplyProgress {
	if s.World == nil {
		return nil
	}
	w, waits := s.World.PromotionBacklog()
	if !waits {
		return nil
	}
	tenths := func(rate float64) float64 { return math.Round(10*rate) / 10 }
	t := w.Backlog.Current
	a := &ApplyProgress{Node: w.Node, Transactions: w.Transactions, Bytes: w.Backlog.Bytes, TransactionsPerSecond: tenths(w.Backlog.TransactionRate),
		State: t.State, Tables: t.Tables, Rows: t.Rows, TotalRows: t.TotalRows, RowsPerSecond: tenths(t.RowRate)}
	if w.HasEstimate {
		a.Estimate = new(timeline.Millis(w.Estimate))
	}
	return a
}
