//go:build lab

package e2e_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/scenario"
)

// quickScenarios lists the scenarios that are part of every test run.
var quickScenarios = []string{"host-death-seen-late", "transactions-left-behind"}

// TestScenarioScripts_PassOnRealServers runs the simulator's scenario scripts in a lab with real servers.
func TestScenarioScripts_PassOnRealServers(t *testing.T) {
	files, err := filepath.Glob("../scenario/scripts/*.scenario")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenario scripts found: %v", err)
	}
	all := isExtendedRun()
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".scenario")
		if !all && !slices.Contains(quickScenarios, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			s, err := scenario.Parse(string(b))
			if err != nil {
				t.Fatal(err)
			}
			if !s.RunsIn(scenario.InLab) {
				t.Skipf("this scenario runs only in the %s: %s", s.OnlyIn, s.OnlyInReason)
			}
			if err := useSharedLab(t, flavor.MariaDB).RunScenario(testContext(t), s, t.Logf); err != nil {
				t.Fatal(err)
			}
		})
	}
}
