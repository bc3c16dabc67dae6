package timeline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// BackFill is the result of recovering unreplicated transactions from a failed primary's binary
// log, after an epoch with asynchronous replication.
type BackFill struct {
	From      cluster.NodeName `json:"from"`
	Reason    cluster.Reason   `json:"reason"`
	Detail    string           `json:"detail,omitempty"`
	Recovered uint64           `json:"brought"`         // number of transactions applied on the new primary
	GTIDs     string           `json:"gtids,omitempty"` // the GTIDs of those transactions

	// Known is true if the number of unrecovered transactions could be determined. Missing is then
	// that number. The missing transactions may be lost although clients received a commit
	// confirmation.
	Known        bool   `json:"known"`
	Missing      uint64 `json:"left"`
	MissingGTIDs string `json:"left_gtids,omitempty"`
}

// String describes the result for an operator.
func (f BackFill) String() string {
	var parts []string
	if f.Recovered > 0 {
		parts = append(parts, fmt.Sprintf("%s recovered from the binary log of %s: %s",
			formatTransactionCount(f.Recovered), f.From, f.GTIDs))
	}
	switch {
	case !f.Known:
		parts = append(parts, fmt.Sprintf("possibly lost: an unknown number of the newest transactions of %s, which no replica had received", f.From))
	case f.Missing > 0:
		parts = append(parts, fmt.Sprintf("possibly lost: %s of %s: %s", formatTransactionCount(f.Missing), f.From, f.MissingGTIDs))
	default:
		parts = append(parts, fmt.Sprintf("no transaction in the binary log of %s was lost", f.From))
	}

	if f.Reason != cluster.BackFilled || f.Detail != "" {
		parts = append(parts, FormatReason(f.Reason, f.Detail))
	}
	return strings.Join(parts, "; ")
}

func formatTransactionCount(n uint64) string {
	if n == 1 {
		return "1 transaction"
	}
	return fmt.Sprintf("%d transactions", n)
}

// RecordBackFill attaches a back-fill result (the transactions recovered from the failed primary's
// binary log) to the running or most recent back-fill step.
func (r *Recorder) RecordBackFill(f BackFill) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range slices.Backward(r.epochTimelines) {
		for _, e := range slices.Backward(p.events) {
			if e.Step == StepBackFill {
				e.BackFill, e.Detail = &f, f.String()
				p.Seq++
				return
			}
		}
	}
}
