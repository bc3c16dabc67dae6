package apitest

import (
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// TwoDistantSites returns a cluster with db1 and db2 in site a, and db3 in site b, which is 20 ms
// away and acknowledges the commits. Each site has a VIP.
func TwoDistantSites() api.Snapshot {
	s := HealthyCluster()
	s.Settings.Nodes, s.Settings.AcrossSites = s.Settings.Nodes[:3], true
	delete(s.Facts, "w1")
	s.Store = api.StoreStatus{Leader: "db1", Members: 3, Healthy: 3}
	s.Record.Quorums[0].Members = []cluster.NodeName{"db3"}
	a, b := netip.MustParseAddr("10.1.0.50"), netip.MustParseAddr("10.2.0.50")
	s.Addresses.Writers, s.Addresses.Sites = []netip.Addr{a, b}, map[netip.Addr]string{a: "a", b: "b"}
	primary := s.Facts["db1"]
	primary.Value.Addresses = []string{a.String()}
	primary.Value.RoundTrips = map[cluster.NodeName]time.Duration{"db3": 20 * time.Millisecond}
	s.Facts["db1"] = primary
	return WithDecisionInput(s)
}
