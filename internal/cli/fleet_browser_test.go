package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/fleet/fleettest"
)

// TestFleetPage_WorksInRealBrowser opens the page of `baton fleet serve` in Chromium.
func TestFleetPage_WorksInRealBrowser(t *testing.T) {
	programs := os.Getenv("BATON_BROWSER")
	if programs == "" {
		t.Skip("run `make test-browser` for this test")
	}
	text, err := os.ReadFile("../api/web/browser/fleet.mjs")
	if err != nil {
		t.Fatal(err)
	}
	script := writeFleetTestFile(t, filepath.Join(programs, "fleet.mjs"), string(text)) // Node.js resolves packages relative to the script

	f := fleettest.New(t)
	f.Add("auth", apitest.HealthyCluster())
	f.Add("shop", apitest.HealthyService(), "tier=gold")
	f.Add("crm", pausedWithMarkup())
	f.Add("search", apitest.BrokenCluster())
	dropConnections(f.Add("mail", apitest.HealthyCluster()).Agent)
	s := startFleetServe(t, "--fleet", f.WriteFile(), "--token-cluster", "auth")
	s.waitForHealth("search=critical mail=unknown crm=warning auth=ok shop=ok")

	out, err := exec.CommandContext(t.Context(), "node", script, s.url, fleettest.Token).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
