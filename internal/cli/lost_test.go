package cli

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
)

func TestLost_NeverShowsUncomparedRowsAsZero(t *testing.T) {
	for want, report := range map[string]api.LostReport{
		"  not compared  ":                   {Rows: 1, Comparison: &api.RowComparison{}},
		"  0 of 2 rows, 3 more not compared": {Rows: 5, Comparison: &api.RowComparison{Unchanged: 2, NotCompared: 3}},
		"  0 rows, statements not compared":  {Rows: 1, Statements: 1, Comparison: &api.RowComparison{Same: 1}},
	} {
		var b strings.Builder
		if printLostTransactionReports(&b, []api.LostReport{report}); !strings.Contains(b.String(), want) {
			t.Errorf("the list lacks %q:\n%s", want, &b)
		}
	}
}
