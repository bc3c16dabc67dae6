package api_test

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
)

// TestInventory_ListsConfiguredItems checks that configured hosts and endpoints are listed even
// when there is no primary and the endpoints have no target.
func TestInventory_ListsConfiguredItems(t *testing.T) {
	for name, tt := range map[string]struct {
		of                             api.Snapshot
		role, writers, readers, target string // the role of db1, and the targets of the endpoints
	}{
		"steady":      {apitest.HealthyCluster(), "primary", "db1", "db2", "db1"},
		"an election": {apitest.BrokenCluster(), "silent", "", "db2", ""},
	} {
		s := tt.of
		s.Addresses = apitest.HealthyCluster().Addresses
		s.Addresses.Readers = []netip.Addr{netip.MustParseAddr("10.77.0.60")}
		s.Endpoints = []api.EndpointSetting{{Name: "pool", Kind: "haproxy"}}
		for n, change := range map[cluster.NodeName]func(*cluster.Fact){
			"db1": func(f *cluster.Fact) {
				f.Server.Flavor, f.Server.Version, f.Build = "mariadb", "10.11.6", "1.2.0"
				f.EndpointStatuses = []cluster.EndpointStatus{{Endpoint: "pool", Kind: "haproxy", Wanted: "db1", To: "db1"}}
			},
			"db2": func(f *cluster.Fact) { f.Readers = []string{"10.77.0.60"} },
		} {
			seen := s.Facts[n]
			change(&seen.Value)
			s.Facts[n] = seen
		}

		all := api.BuildInventory(s)
		got := append([]api.Item{all[0]}, all[4:]...)
		want := []api.Item{
			{Cluster: "shop", Item: "host", Name: "db1", Kind: "data", Role: tt.role, Address: "10.77.0.11", Site: "a",
				Server: "mariadb", ServerVersion: "10.11.6", BatonVersion: "1.2.0"},
			{Cluster: "shop", Item: "endpoint", Name: "10.77.0.50", Kind: "address", Role: "writers", Address: "10.77.0.50",
				Target: tt.writers},
			{Cluster: "shop", Item: "endpoint", Name: "fd77::50", Kind: "address", Role: "writers", Address: "fd77::50",
				Target: tt.writers},
			{Cluster: "shop", Item: "endpoint", Name: "10.77.0.60", Kind: "address", Role: "readers", Address: "10.77.0.60",
				Target: tt.readers},
			{Cluster: "shop", Item: "endpoint", Name: "pool", Kind: "haproxy", Role: "writers", Target: tt.target},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}
