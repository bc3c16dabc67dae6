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

// TestTheLastTimeStandsNextToWhatWasForeseen: by the history before it, not by itself.
func TestTheLastTimeStandsNextToWhatWasForeseen(t *testing.T) {
	past := []timeline.Switch{
		failover(cluster.PrimaryResigned, timeline.Confirmed, 5, timeline.Fenced, 15, timeline.Promised, 20, timeline.Chosen,
			10, timeline.Promoted, 8, timeline.GateOpen, 40),
		failover(cluster.PrimaryResigned, timeline.Confirmed, 5, timeline.Fenced, 10, timeline.Promised, 20, timeline.Chosen,
			10, timeline.Promoted, 8, timeline.GateOpen, 90, timeline.Marked, 70),
	}

	past[0].Epoch = 8
	b := api.BudgetOf(apitest.Shop(), past, api.Surroundings{})
	w := find(t, b, "the server dies, and its agent does not")
	l := w.Last
	if l == nil || l.Epoch != 9 || l.Furthest != "gate and addresses" {
		t.Fatalf("the last time was %+v", l)
	}
	then := l.Of(l.Furthest)
	if off, ok := then.Off(); !ok || off != millis(50) || *then.Foreseen != millis(40) || *then.Took != millis(90) {
		t.Errorf("that part was %+v", then)
	}
	var sum timeline.Millis
	for _, p := range l.Parts {
		if p.Took != nil {
			sum += *p.Took
		}
	}

	if whole := millis(15 + 30 + 8 + 90); sum != whole {
		t.Errorf("the parts of the last time are %s together, want %s", sum.D(), whole.D())
	}
	for _, p := range b.Afterwards {
		if p.Name == "the first commit: until a replica acknowledges" && (p.Takes == nil || *p.Takes != 0) {
			t.Errorf("the term was marked with the end of the switch; got %+v", p)
		}
	}

	if gone := find(t, b, "the host is gone, or cut off"); gone.Last != nil {
		t.Errorf("no host was ever lost, and the last time was %+v", gone.Last)
	}
}

// host is a neighbour with settings as Linux has them.
func host(n cluster.NodeName, settings convergence.Sysctls) convergence.Host {
	s := convergence.Sysctls{"base_reachable_time_ms": 30000, "delay_first_probe_time": 5, "ucast_solicit": 3,
		"retrans_time_ms": 1000, "drop_gratuitous_arp": 0}
	for name, v := range settings {
		s[name] = v
	}
	return convergence.Host{Node: n, Paths: []convergence.AddressPath{
		{Address: netip.MustParseAddr("10.77.0.50"), Interface: "eth0", Sysctls: s}}}
}

func TestWhoWaitsLonger(t *testing.T) {
	primary := host("db1", nil)
	primary.Paths[0].IsLocal = true
	primary.TCP = convergence.Sysctls{"tcp_keepalive_time": 7200, "tcp_keepalive_intvl": 75, "tcp_keepalive_probes": 9}
	minutes := convergence.KeepaliveStats{PeriodMillis: 600_000, Idle: 4, Probed: 4, IntervalMillis: 60_000}
	for name, tt := range map[string]struct {
		around api.Surroundings
		want   map[string]string // a part: how long, and where from
		most   string            // of the advice
	}{
		"nobody could be asked": {api.Surroundings{Hosts: []convergence.Host{{Node: "db2", ReadError: "no link"}}}, nil, ""},
		"all is as usual": {api.Surroundings{Tickle: true,
			Hosts: []convergence.Host{with(primary, convergence.ClientConnections{Connections: 3, WithKeepalive: 2, WithOtherTimer: 1, Longest: 7_000_000}),
				host("db2", nil)}},
			map[string]string{
				"neighbours that heed the announcement":                             "? the history has no switch that another node has watched, as seen from other nodes; such neighbours are db2",
				"neighbours that do not":                                            "53s at most, 23s at the least",
				"idle connections to a host that is gone":                           "? they are told",
				"those that the tickle misses: the client's own keepalive":          "? not known: no connection was idle",
				"the other way round: until the server knows that a client is gone": "2h11m15s keepalive runs on 2 of 3 connections",
			}, ""},
		"a neighbour is deaf": {api.Surroundings{Tickle: true,
			Hosts: []convergence.Host{primary, host("db2", convergence.Sysctls{"drop_gratuitous_arp": 1}), host("db3", nil)}},
			map[string]string{"neighbours that heed the announcement": "? the history has no switch that another node has watched, as seen from other nodes; such neighbours are db2, db3, of which db2 would not"}, "53s clients on such hosts"},
		"nobody tells idle clients": {api.Surroundings{
			Hosts: []convergence.Host{with(primary, convergence.ClientConnections{Connections: 3, WithoutTimer: 3,
				ClientProbes: &convergence.KeepaliveStats{PeriodMillis: 600_000, Idle: 3}})}},
			map[string]string{
				"idle connections to a host that is gone":                           "? connections.tickle is off",
				"those that the tickle misses: the client's own keepalive":          "? none has asked on any of 3 idle connections in 10m0s",
				"the other way round: until the server knows that a client is gone": "? never: none of 3 connections has a keepalive timer",
			}, "2h11m15s idle clients"},
		"nobody tells them, but they ask": {api.Surroundings{
			Hosts: []convergence.Host{with(primary, convergence.ClientConnections{Connections: 4, ClientProbes: &minutes})}},
			map[string]string{"those that the tickle misses: the client's own keepalive": "1m0s 4 of 4 idle connections have asked in 10m0s"}, "1m0s idle clients"},
	} {
		t.Run(name, func(t *testing.T) {
			b := api.BudgetOf(apitest.Shop(), nil, tt.around)
			got := map[string]string{}
			for _, p := range b.Afterwards {
				takes := "?"
				if p.Takes != nil {
					takes = p.Takes.D().String()
				}
				got[p.Name] = takes + " " + p.From
			}

			for part, want := range tt.want {
				if !strings.HasPrefix(got[part], want) {
					t.Errorf("%s: %q, want %q…", part, got[part], want)
				}
			}

			most := ""
			if a := b.Advice[0]; a.Saves > 0 {
				most = a.Saves.D().String() + " " + a.Of
			}
			if !strings.HasPrefix(most, tt.most) || tt.most == "" && most != "" {
				t.Errorf("what helps most is %q, want %q", most, tt.most)
			}
		})
	}
}

func with(h convergence.Host, c convergence.ClientConnections) convergence.Host {
	h.ClientConnections = &c
	return h
}

// TestEveryAdviceHasItsFigure: what saves most comes first, from the figures given.
func TestEveryAdviceHasItsFigure(t *testing.T) {
	s := apitest.Shop()
	s.Settings.Lease, s.Settings.HangTimeout = 2*time.Second, 3*time.Second
	s.Endpoints = []api.EndpointSetting{{Name: "dns", Kind: "dns", Cached: 20 * time.Second}}
	wait := int64(150_000)
	primary := host("db1", nil)
	primary.Paths[0].IsLocal, primary.ServerLimits = true, &convergence.ServerLimits{AckWait: &wait}
	other := host("db2", nil)
	other.EndpointLatency = []convergence.EndpointLatency{{Endpoint: "dns", Set: convergence.Distribution{Count: 9, Median: 600_000, Worst: 900_000}}}
	around := api.Surroundings{Tickle: true, Hosts: []convergence.Host{primary, other}, Deadline: 500 * time.Millisecond}
	around.Limits.Normal, around.Limits.Suspect, around.Limits.Critical, around.Limits.Failures = time.Second,
		250*time.Millisecond, 100*time.Millisecond, 3
	past := []timeline.Switch{failover(cluster.LeaseExpired, timeline.Fenced, 2000, timeline.Chosen, 10,
		timeline.GateOpen, 40, timeline.Marked, 300)}
	*past[0].Serving -= millis(300) // it is marked afterwards

	var got []string
	for _, a := range api.BudgetOf(s, past, around).Advice {
		got = append(got, a.Saves.D().String()+" "+a.Of)
	}
	want := []string{"15s clients that go by dns", "2s the server hangs",
		"1.85s nobody reaches the server", "1.25s the host is gone",
		"600ms clients that go by dns", "300ms the first commits", "150ms every commit", "0s "}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	probed := find(t, api.BudgetOf(s, past, around), "no other node reaches the server, and its agent lives").Parts[0]
	if probed.Takes == nil || probed.Takes.D() != 2850*time.Millisecond {
		t.Errorf("the others are sure after %+v", probed)
	}
}
