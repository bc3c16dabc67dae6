package detect

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestCheckTracker_ReportsIntermittentFailures(t *testing.T) {
	// Each character is one run: x failed, . passed.
	for runs, want := range map[string]bool{
		strings.Repeat("x.", 4):                           false,
		strings.Repeat("x.", 5):                           true,
		strings.Repeat("x.", 5) + strings.Repeat(".", 29): true,
		strings.Repeat("x.", 5) + strings.Repeat(".", 30): false,
		strings.Repeat("x..........", 9):                  false,
		strings.Repeat("xxx..", 9):                        false, // FlapDetector handles a check that reaches its fall count
	} {
		tracker := NewCheckTracker("page", CheckLimits{Fall: 3, Rise: 2})
		for _, run := range runs {
			tracker = tracker.Observe(map[rune]cluster.CheckState{'x': cluster.CheckFailing, '.': cluster.CheckPassing}[run], "", 1)
		}
		if got := tracker.Result().Intermittent; got != want {
			t.Errorf("%s: intermittent is %t, want %t", runs, got, want)
		}
	}
}
