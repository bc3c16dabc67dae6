package api_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// TestEstimateOutage_ComparesLastOutageWithEstimate checks that the last outage is compared with an estimate
// from the earlier history, which excludes that outage.
func TestEstimateOutage_ComparesLastOutageWithEstimate(t *testing.T) {
	past := []timeline.Switch{
		recordedFailover(cluster.PrimaryResigned, timeline.MilestoneFailureConfirmed, 5, timeline.MilestoneFenced, 15, timeline.MilestoneVotesReceived, 20, timeline.MilestoneCandidateChosen,
			10, timeline.MilestonePromoted, 8, timeline.MilestoneFirewallOpened, 40),
		recordedFailover(cluster.PrimaryResigned, timeline.MilestoneFailureConfirmed, 5, timeline.MilestoneFenced, 10, timeline.MilestoneVotesReceived, 20, timeline.MilestoneCandidateChosen,
			10, timeline.MilestonePromoted, 8, timeline.MilestoneFirewallOpened, 90, timeline.MilestoneFirstWriteAcked, 70),
	}

	past[0].Epoch = 8
	b := api.EstimateOutage(apitest.HealthyCluster(), past, api.ClientPath{})
	w := findScenario(t, b, "the server dies, and its agent does not")
	l := w.Last
	if l == nil || l.Epoch != 9 || l.LargestDeviation != "open the gate and bind the VIPs" {
		t.Fatalf("last outage: %+v", l)
	}
	comparison := l.PhaseByName(l.LargestDeviation)
	if off, ok := comparison.Deviation(); !ok || off != millis(50) || *comparison.Estimated != millis(40) || *comparison.Took != millis(90) {
		t.Errorf("phase with the largest deviation: %+v", comparison)
	}
	var sum timeline.Millis
	for _, p := range l.Phases {
		if p.Took != nil {
			sum += *p.Took
		}
	}

	if whole := millis(15 + 30 + 8 + 90); sum != whole {
		t.Errorf("the phases of the last outage sum to %s, want %s", sum.Duration(), whole.Duration())
	}
	if gone := findScenario(t, b, "the host is gone, or cut off"); gone.Last != nil {
		t.Errorf("no host was ever lost, but the last outage is %+v", gone.Last)
	}
}

// neighbourHost returns a host in the VIP's network with the Linux default settings.
func neighbourHost(n cluster.NodeName, settings convergence.Sysctls) convergence.Host {
	s := convergence.Sysctls{"base_reachable_time_ms": 30000, "delay_first_probe_time": 5, "ucast_solicit": 3,
		"retrans_time_ms": 1000, "drop_gratuitous_arp": 0}
	for name, v := range settings {
		s[name] = v
	}
	return convergence.Host{Node: n, Paths: []convergence.AddressPath{
		{Address: netip.MustParseAddr("10.77.0.50"), Interface: "eth0", Sysctls: s}}}
}

func TestEstimateOutage_IncludesClientSideDelays(t *testing.T) {
	primary := neighbourHost("db1", nil)
	primary.Paths[0].IsLocal = true
	primary.TCP = convergence.Sysctls{"tcp_keepalive_time": 7200, "tcp_keepalive_intvl": 75, "tcp_keepalive_probes": 9}
	minutes := convergence.KeepaliveStats{PeriodMillis: 600_000, Idle: 4, Probed: 4, IntervalMillis: 60_000}
	for name, tt := range map[string]struct {
		clientPath api.ClientPath
		want       map[string]string // phase name to duration and source
		topAdvice  string            // expected first advice
	}{
		"no host could be inspected": {api.ClientPath{Hosts: []convergence.Host{{Node: "db2", ReadError: "no link"}}}, nil, ""},
		"default settings": {api.ClientPath{Tickle: true,
			Hosts: []convergence.Host{withClients(primary, convergence.ClientConnections{Connections: 3, WithKeepalive: 2, WithOtherTimer: 1, Longest: 7_000_000}),
				neighbourHost("db2", nil)}},
			map[string]string{
				"neighbours that accept the announcement":                      "? the history has no switch observed by another node, as seen from other nodes; the neighbours are db2",
				"neighbours that ignore the announcement":                      "53s upper bound; the lower bound is 23s",
				"idle connections to a lost host":                              "? clients are notified",
				"clients that were not notified: wait for their own keepalive": "? not known: no connection was idle",
				"server side: detect a dead client":                            "2h11m15s keepalive is active on 2 of 3 connections",
			}, ""},
		"a neighbour ignores announcements": {api.ClientPath{Tickle: true,
			Hosts: []convergence.Host{primary, neighbourHost("db2", convergence.Sysctls{"drop_gratuitous_arp": 1}), neighbourHost("db3", nil)}},
			map[string]string{"neighbours that accept the announcement": "? the history has no switch observed by another node, as seen from other nodes; the neighbours are db2, db3, of which db2 would ignore it"}, "53s clients on such hosts"},
		"tickle off, clients without keepalive": {api.ClientPath{
			Hosts: []convergence.Host{withClients(primary, convergence.ClientConnections{Connections: 3, WithoutTimer: 3,
				ClientProbes: &convergence.KeepaliveStats{PeriodMillis: 600_000, Idle: 3}})}},
			map[string]string{
				"idle connections to a lost host":                              "? connections.tickle is off",
				"clients that were not notified: wait for their own keepalive": "? no keepalive probe on any of 3 idle connections in 10m0s",
				"server side: detect a dead client":                            "? never: none of 3 connections has a keepalive timer",
			}, "2h11m15s idle clients"},
		"tickle off, clients with keepalive": {api.ClientPath{
			Hosts: []convergence.Host{withClients(primary, convergence.ClientConnections{Connections: 4, ClientProbes: &minutes})}},
			map[string]string{"clients that were not notified: wait for their own keepalive": "1m0s 4 of 4 idle connections sent keepalive probes in 10m0s"}, "1m0s idle clients"},
	} {
		t.Run(name, func(t *testing.T) {
			b := api.EstimateOutage(apitest.HealthyCluster(), nil, tt.clientPath)
			got := map[string]string{}
			for _, p := range b.ClientDelays {
				takes := "?"
				if p.Duration != nil {
					takes = p.Duration.Duration().String()
				}
				got[p.Name] = takes + " " + p.Source
			}

			for part, want := range tt.want {
				if !strings.HasPrefix(got[part], want) {
					t.Errorf("%s: %q, want %q…", part, got[part], want)
				}
			}

			most := ""
			if a := b.Advice[0]; a.Saves > 0 {
				most = a.Saves.Duration().String() + " " + a.AppliesTo
			}
			if !strings.HasPrefix(most, tt.topAdvice) || tt.topAdvice == "" && most != "" {
				t.Errorf("the first advice is %q, want %q", most, tt.topAdvice)
			}
		})
	}
}

func withClients(h convergence.Host, c convergence.ClientConnections) convergence.Host {
	h.ClientConnections = &c
	return h
}

// TestEstimateOutage_SortsAdviceByTimeSaved checks the saving of each advice and that the largest
// saving comes first.
func TestEstimateOutage_SortsAdviceByTimeSaved(t *testing.T) {
	s := apitest.HealthyCluster()
	s.Settings.Lease, s.Settings.HangTimeout = 2*time.Second, 3*time.Second
	s.Endpoints = []api.EndpointSetting{{Name: "dns", Kind: "dns", CacheTTL: 20 * time.Second}}
	wait := int64(150_000)
	primary := neighbourHost("db1", nil)
	primary.Paths[0].IsLocal, primary.ServerLimits = true, &convergence.ServerLimits{AckWait: &wait}
	other := neighbourHost("db2", nil)
	other.EndpointLatency = []convergence.EndpointLatency{{Endpoint: "dns", Set: convergence.Distribution{Count: 9, Median: 600_000, Worst: 900_000}}}
	around := api.ClientPath{Tickle: true, Hosts: []convergence.Host{primary, other}, ConnectTimeout: 500 * time.Millisecond}
	around.Limits.Normal, around.Limits.Suspect, around.Limits.Critical, around.Limits.Failures = time.Second,
		250*time.Millisecond, 100*time.Millisecond, 3
	past := []timeline.Switch{recordedFailover(cluster.LeaseExpired, timeline.MilestoneFenced, 2000, timeline.MilestoneCandidateChosen, 10,
		timeline.MilestoneFirewallOpened, 40, timeline.MilestoneFirstWriteAcked, 300)}
	*past[0].Serving -= millis(300) // the marker is acknowledged after serving starts

	var got []string
	for _, a := range api.EstimateOutage(s, past, around).Advice {
		got = append(got, a.Saves.Duration().String()+" "+a.AppliesTo)
	}
	want := []string{"15s clients that use dns", "2s the server hangs",
		"1.85s the server is unreachable", "1.25s host failure",
		"600ms clients that use dns", "300ms the first commits", "150ms every commit", "0s "}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	probed := findScenario(t, api.EstimateOutage(s, past, around), "the server is unreachable, but its agent is running").Phases[0]
	if probed.Duration == nil || probed.Duration.Duration() != 2850*time.Millisecond {
		t.Errorf("wrong probe detection phase: %+v", probed)
	}
}

func TestOutage_IncludesWaitForFirstCommit(t *testing.T) {
	crash := timeline.Switch{Kind: timeline.KindFailover, Reason: cluster.PrimaryResigned, Ended: true, Took: millis(762),
		Changes: []timeline.Change{{ClusterRecordSummary: timeline.ClusterRecordSummary{Phase: cluster.PhaseElecting}}}, Serving: new(millis(293)), Writing: new(millis(762))}
	b := api.EstimateOutage(apitest.HealthyCluster(), []timeline.Switch{crash}, api.ClientPath{})
	w := findScenario(t, b, api.ScenarioServerCrash)
	if wait := w.Last.PhaseByName("first commit").Took; w.Measured.Median != crash.Took || wait == nil || *wait != millis(469) {
		t.Errorf("a crash of 762 ms is measured as %s, with the phases %+v", w.Measured.Median.Duration(), w.Last.Phases)
	}
}
