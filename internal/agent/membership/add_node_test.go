package membership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
)

func TestAddNodeWarnings_OmitExistingProblemsAndEvenVoterWarning(t *testing.T) {
	findings := func(nodes int) config.Findings {
		text := "node: db1\ncluster: shop\nserver: {user: baton, replication: {user: r, password_file: r}, probe: {user: p, password_file: p}}\nnodes:\n"
		for i := 1; i <= nodes; i++ {
			text += fmt.Sprintf("  - {name: db%d, address: 10.0.0.%d}\n", i, i)
		}
		_, found := config.Parse("/etc/baton/baton.yaml", []byte(text))
		if err := found.Err(); err != nil {
			t.Fatal(err)
		}
		return found
	}
	three, four := findings(3), findings(4)
	if len(four) != len(three)+1 {
		t.Fatalf("a fourth node must add one warning: %v, then %v", three, four)
	}
	if got := describeNewFindings(three, four); len(got) != 0 {
		t.Errorf("a fourth node: got %q, want nothing", got)
	}
	if got := describeNewFindings(findings(8), findings(9)); len(got) != 1 || !strings.Contains(got[0], "with 9 voters") {
		t.Errorf("a ninth node: got %q, want the warning about the number of voters", got)
	}
}
