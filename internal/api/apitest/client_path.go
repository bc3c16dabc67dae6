package apitest

import (
	"context"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/detect"
)

// InspectClientPath implements server.Agent. It returns hosts with the Linux defaults: one ignores
// gratuitous ARP, one is behind a router, and one does not respond.
func (c *Cluster) InspectClientPath(context.Context) api.ClientPath {
	v := func(n int64) *int64 { return &n }
	settings := func(dropGratuitousARP int64) convergence.Sysctls {
		return convergence.Sysctls{"arp_announce": 2, "arp_ignore": 0, "drop_gratuitous_arp": dropGratuitousARP, "rp_filter": 0,
			"base_reachable_time_ms": 30000, "delay_first_probe_time": 5, "ucast_solicit": 3, "retrans_time_ms": 1000}
	}
	address := netip.MustParseAddr("10.77.0.50")
	tcp := convergence.Sysctls{"tcp_keepalive_time": 7200, "tcp_keepalive_intvl": 75,
		"tcp_keepalive_probes": 9, "tcp_retries2": 15}
	db1 := convergence.Host{Node: "db1", Paths: []convergence.AddressPath{
		{Address: address, Interface: "eth0", IsLocal: true, Sysctls: settings(0)}}, TCP: tcp,
		ServerLimits: &convergence.ServerLimits{Wait: v(28800), BackLog: v(90), Keepalive: v(0)},
		ClientConnections: &convergence.ClientConnections{Connections: 120, WithKeepalive: 100, WithOtherTimer: 20, Longest: 7_199_000,
			ClientProbes: &convergence.KeepaliveStats{PeriodMillis: 600_000, Idle: 90, Probed: 60, IntervalMillis: 90_000}},
		EndpointLatency: []convergence.EndpointLatency{{Endpoint: "app-name", Kind: "dns",
			Set:     convergence.Distribution{Count: 4, Failed: 1, Median: 21_000, Worst: 640_000, Sum: 700_000},
			Observe: convergence.Distribution{Count: 300, Median: 2_000, Worst: 9_000, Sum: 600_000}}}}

	db2 := convergence.Host{Node: "db2", Paths: []convergence.AddressPath{
		{Address: address, Interface: "eth0", Entry: "stale", MAC: "02:00:00:00:00:01", Sysctls: settings(1)}}, TCP: tcp,
		Missing: []string{"connection tracking: permission denied"}}
	w1 := convergence.Host{Node: "w1", Paths: []convergence.AddressPath{
		{Address: address, Interface: "eth0", Gateway: netip.MustParseAddr("10.78.0.1"), Sysctls: settings(0)}}, TCP: tcp}
	var slowest api.HealthCheckTiming
	if c.Snapshot().Settings.Service {
		db1.ServerLimits, slowest = nil, api.HealthCheckTiming{Name: "page", Every: 500 * time.Millisecond, Timeout: time.Second, Fall: 3}
	}
	return api.ClientPath{
		Hosts: []convergence.Host{db1, db2, {Node: "db3", ReadError: "call db3 (surroundings): context deadline exceeded"}, w1},
		Limits: detect.HealthCheckLimits{Normal: 250 * time.Millisecond, Suspect: 100 * time.Millisecond,
			Critical: 50 * time.Millisecond, Failures: 3},
		ConnectTimeout: 200 * time.Millisecond, Tickle: true, SlowestCheck: slowest,
		Timing: config.NetworkTiming{Profile: config.FastProfile, Lease: 750 * time.Millisecond, MaxRoundTrip: 20 * time.Millisecond, LimitedBy: "store.heartbeat"},
	}
}
