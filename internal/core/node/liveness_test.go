package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A long poll interval must not make the store look overdue, which would trigger a reconnect.
func TestStoreLiveness_ResponseIsNotOverdueBetweenPolls(t *testing.T) {
	start := cluster.Instant(time.Hour)
	h := StoreLiveness{PollInterval: time.Second, CallTimeout: 100 * time.Millisecond}
	h.RecordResponse(start)
	if got := h.ResponseOverdueBy(start.Add(1400 * time.Millisecond)); got > 0 {
		t.Errorf("want no overdue time within 1.5 poll intervals, got %s", got)
	}
	if got := h.ResponseOverdueBy(start.Add(1600 * time.Millisecond)); got != 100*time.Millisecond {
		t.Errorf("want 100ms overdue after 1.6 poll intervals, got %s", got)
	}
	h.RecordFailure()
	if got := h.ResponseOverdueBy(start.Add(300 * time.Millisecond)); got != 300*time.Millisecond {
		t.Errorf("want 300ms overdue after a failed poll, got %s", got)
	}
}
