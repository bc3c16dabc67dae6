package api

import (
	"math"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// Applying is the apply work that a promotion waits for. Values that are not known are left out.
type Applying struct {
	// Node is the new primary, or the replica from which it fetches.
	Node         cluster.NodeName `json:"node"`
	Transactions uint64           `json:"transactions"`
	Bytes        uint64           `json:"bytes,omitempty"` // of its relay log
	// TransactionsPerSecond is its recent rate.
	TransactionsPerSecond float64 `json:"transactions_per_second,omitempty"`
	// State and the following fields describe a transaction that takes longer than about a second.
	State         cluster.ApplierState `json:"state,omitempty"`
	Tables        []string             `json:"tables,omitempty"`
	Rows          uint64               `json:"rows,omitempty"`
	TotalRows     uint64               `json:"total_rows,omitempty"`
	RowsPerSecond float64              `json:"rows_per_second,omitempty"`
	// Estimate is the time left.
	Estimate *timeline.Millis `json:"estimate_ms,omitempty"`
}

// applyingOf returns nil unless a promotion waits for an applier.
func applyingOf(s Snapshot) *Applying {
	if s.World == nil {
		return nil
	}
	w, waits := s.World.ApplyWait()
	if !waits {
		return nil
	}
	tenths := func(rate float64) float64 { return math.Round(10*rate) / 10 }
	t := w.Backlog.Current
	a := &Applying{Node: w.Node, Transactions: w.Transactions, Bytes: w.Backlog.Bytes, TransactionsPerSecond: tenths(w.Backlog.TransactionRate),
		State: t.State, Tables: t.Tables, Rows: t.Rows, TotalRows: t.TotalRows, RowsPerSecond: tenths(t.RowRate)}
	if w.HasEstimate {
		a.Estimate = new(timeline.Millis(w.Estimate))
	}
	return a
}
