package preflight

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCheckAgentStartup_ChecksOnlyVIPsOfOwnSite(t *testing.T) {
	cfg := parseTestConfig(t, `sites: [a, b]
addresses:
  - {address: 10.88.0.50, interface: eth9, site: b}
  - {address: 10.77.0.255, interface: eth0, site: a}
`)
	cfg.Nodes[0].Site, cfg.Nodes[1].Site = "a", "b"
	var got []string
	runInTestNamespace(t, func() error {
		for _, f := range CheckAgentStartup(t.Context(), cfg) {
			if strings.HasPrefix(f.Key, "addresses") {
				got = append(got, f.Key+": "+f.Problem)
			}
		}
		return nil
	})
	want := []string{"addresses[1].address: 10.77.0.255 is the network address or the broadcast address of 10.77.0.0/24"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
