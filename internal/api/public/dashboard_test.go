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
	checkPanelQueries(t, "Fleet", "fleet_table.yaml")
}

func TestDashboard_ShowsNoPrimaryWithoutQuorum(t *testing.T) {
	checkPanelQueries(t, "Writable primary", "primary_panel.yaml")
}

func TestDashboard_ShowsBoundsOfUncertainOutage(t *testing.T) {
	checkPanelQueries(t, "Last outage", "outage_panel.yaml")
}

// checkPanelQueries runs the promtool tests in a file of testdata with the queries of a panel.
func checkPanelQueries(t *testing.T, title, name string) {
	t.Helper()
	var board struct {
		Panels []struct {
			Title   string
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
	if text, err = os.ReadFile(filepath.Join("testdata", name)); err != nil {
		t.Fatal(err)
	}
	cases := string(text)
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			if panel.Title == title {
				cases = strings.ReplaceAll(cases, "QUERY_"+target.RefID, "'"+strings.ReplaceAll(target.Expr, "$cluster", "shop")+"'")
			}
		}
	}
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(cases), 0o600); err != nil {
		t.Fatal(err)
	}
	runPromtool(t, nil, "test", "rules", file)
}
