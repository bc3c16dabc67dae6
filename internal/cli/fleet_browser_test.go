//go:build lab

package cli

import (
	"os"
	"os/exec"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/fleet/fleettest"
)

// TestFleetPage_WorksInRealBrowser opens the page of `baton fleet serve` in Chromium.
func TestFleetPage_WorksInRealBrowser(t *testing.T) {
	if os.Getenv("BATON_BROWSER") == "" {
		t.Skip("run `make test-browser` for this test")
	}

	f := fleettest.New(t)
	f.Add("auth", apitest.HealthyCluster())
	f.Add("shop", apitest.HealthyService(), "tier=gold")
	f.Add("crm", pausedWithMarkup())
	f.Add("search", apitest.BrokenCluster())
	dropConnections(f.Add("mail", apitest.HealthyCluster()).Agent)
	s := startFleetServe(t, "--fleet", f.WriteFile(), "--token-cluster", "auth")
	s.waitForHealth("search=critical mail=unknown crm=warning auth=ok shop=ok")

	out, err := exec.CommandContext(t.Context(), "node", "../web/browser/fleet.mjs", s.url, fleettest.Token).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
