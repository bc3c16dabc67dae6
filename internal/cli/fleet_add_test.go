package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/fleettest"
)

func TestFleetAdd_AddsAllAgentsAndKeepsExistingFileContent(t *testing.T) {
	f := fleettest.New(t)
	shop, crm, twin := f.Add("shop", apitest.HealthyCluster()), f.Add("crm", apitest.HealthyCluster()), f.Add("shop", apitest.HealthyCluster())
	second := shop.AddAgent(apitest.HealthyCluster())
	shop.SetSnapshot(withAgentURLs(shop.Snapshot(), shop.URL, second.URL))
	file := writeFleetTestFile(t, filepath.Join(t.TempDir(), "fleet.yaml"), "# production\ntoken_file: "+f.Dir+"/fleet.token # shared\n")
	add := func(c *fleettest.Cluster, args ...string) fleetResult {
		return execFleet(t, append([]string{"add", c.URL, "--fleet", file, "--ca", c.Entry.CA}, args...)...)
	}

	var operators sync.WaitGroup
	for _, c := range []*fleettest.Cluster{shop, crm} {
		operators.Go(func() { wantContains(t, add(c, "--label", "note="+markup).stdout, c.Entry.Name+" was added to "+file) })
	}
	operators.Wait()
	wantContains(t, execFleet(t, "add", shop.URL, "--fleet", file, "--label", "tier=gold").stdout, "shop was updated in")
	before, _ := os.ReadFile(file)
	wantContains(t, string(before), "# production", "# shared", "ca: ca/shop.crt")
	loaded, err := fleet.LoadFile(file)
	i := slices.IndexFunc(loaded.Clusters, func(e fleet.ClusterEntry) bool { return e.Name == "shop" })
	if err != nil || len(loaded.Clusters) != 2 || !slices.Equal(loaded.Clusters[i].Agents, []string{shop.URL, second.URL}) ||
		loaded.Clusters[i].Labels["note"] != markup || loaded.Clusters[i].Labels["tier"] != "gold" {
		t.Fatalf("%v in:\n%s", err, before)
	}

	if got := add(twin); got.code != exitRefused || !strings.Contains(got.stderr, "another cluster with this name") {
		t.Errorf("a second cluster with the same name: %+v", got)
	}
	if got := add(twin, "--ca", crm.Entry.CA); got.code != exitFailed || !strings.Contains(got.stderr, "is not trusted") {
		t.Errorf("a wrong CA: %+v", got)
	}
	if after, _ := os.ReadFile(file); string(after) != string(before) {
		t.Errorf("a failed command changed the file to:\n%s", after)
	}
	dropConnections(shop.Agent)
	if got := healthList(readFleetStatus(t, "--fleet", file)); got != "crm=ok shop=ok" {
		t.Errorf("with the first agent down: %s", got)
	}
}

func TestTokenAdd_RegistersOneTokenInManyClusters(t *testing.T) {
	f := fleettest.New(t)
	shop, crm := f.Add("shop", apitest.HealthyCluster()), f.Add("crm", apitest.HealthyCluster())
	file := f.WriteFile()
	token := writeFleetTestFile(t, filepath.Join(f.Dir, "fleet.token"), execBaton(t, "token", "add", "all", "--socket", shop.Socket).stdout)
	if got := healthList(readFleetStatus(t, "--fleet", file)); got != "crm=unknown shop=ok" {
		t.Errorf("before the registration: %s", got)
	}
	wantContains(t, execBaton(t, "token", "add", "all", "--from-file", token, "--socket", crm.Socket).stdout, "all is registered")
	if got := healthList(readFleetStatus(t, "--fleet", file)); got != "crm=ok shop=ok" {
		t.Errorf("after the registration: %s", got)
	}

	if got := execBaton(t, "token", "add", "again", "--from-file", token, "--socket", crm.Socket); got.code != exitRefused {
		t.Errorf("the same token under another name: %+v", got)
	}
	password := writeFleetTestFile(t, filepath.Join(f.Dir, "weak"), "hunter2\n")
	if got := execBaton(t, "token", "add", "weak", "--from-file", password, "--socket", crm.Socket); got.code != exitUsage || strings.Contains(got.stderr, "hunter2") {
		t.Errorf("a password instead of a token: %+v", got)
	}
}
