package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestAStoreThatIsAskedSeldomOwesNothingMeanwhile: nobody is to mend its connections for that.
func TestAStoreThatIsAskedSeldomOwesNothingMeanwhile(t *testing.T) {
	start := cluster.Instant(time.Hour)
	h := Hearing{Every: time.Second, Call: 100 * time.Millisecond}
	h.Heard(start)
	if got := h.Overdue(start.Add(1400 * time.Millisecond)); got > 0 {
		t.Errorf("it is asked every second, which is looked at twice a second: overdue for %s", got)
	}
	if got := h.Overdue(start.Add(1600 * time.Millisecond)); got != 100*time.Millisecond {
		t.Errorf("it owes an answer: overdue for %s", got)
	}
	h.Missed()
	if got := h.Overdue(start.Add(300 * time.Millisecond)); got != 300*time.Millisecond {
		t.Errorf("it was asked and did not answer: overdue for %s", got)
	}
}
