package public_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestDashboard_FleetTableRanksClusters evaluates the queries of the dashboard's first panel with promtool.
func TestDashboard_FleetTableRanksClusters(t *testing.T) {
	var board struct {
		Panels []struct {
			Targets []struct{ RefID, Expr string }
		}
	}
	text, err := os.ReadFile(dashboardFile)
	if err == nil {
		err = json.Unmarshal(text, &board)
	}
	if err != nil {
		t.Fatal(err)
	}
	if text, err = os.ReadFile("testdata/fleet_table.yaml"); err != nil {
		t.Fatal(err)
	}
	cases := string(text)
	for _, target := range board.Panels[0].Targets {
		cases = strings.Replace(cases, "QUERY_"+target.RefID, "'"+target.Expr+"'", 1)
	}
	file := filepath.Join(t.TempDir(), "fleet_table.yaml")
	if err := os.WriteFile(file, []byte(cases), 0o600); err != nil {
		t.Fatal(err)
	}
	runPromtool(t, nil, "test", "rules", file)
}
