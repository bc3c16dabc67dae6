package public_test

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestThrottleCheck_Returns429IfReplicaLagExceedsLimit(t *testing.T) {
	type change func(*fakeNode)
	lag := func(of cluster.NodeName, l cluster.Lag) change {
		return func(n *fakeNode) { n.snapshot.World.Lags[of] = l }
	}
	fact := func(of cluster.NodeName, edit func(*api.ValueWithAge[cluster.Fact])) change {
		return func(n *fakeNode) {
			f := n.snapshot.Facts[of]
			edit(&f)
			n.snapshot.Facts[of] = f
		}
	}
	view := func(by cluster.NodeName, state cluster.HealthState, age time.Duration) change {
		return func(n *fakeNode) {
			n.snapshot.Views[by] = api.ValueWithAge[cluster.View]{Age: age,
				Value: cluster.View{Nodes: map[cluster.NodeName]cluster.NodeView{"db3": {Server: cluster.HealthResult{State: state}}}}}
		}
	}
	maintenance := func(of cluster.NodeName) change {
		return func(n *fakeNode) {
			n.snapshot.Record.Maintenance = append(n.snapshot.Record.Maintenance, cluster.Maintenance{Node: of, Why: "secret"})
		}
	}
	lagging := lag("db3", cluster.Lag{Known: true, Time: 15 * time.Second, Transactions: 5597})
	unknown := lag("db3", cluster.Lag{})
	unreachable := func(f *api.ValueWithAge[cluster.Fact]) { f.Age = time.Minute }
	stopped := func(f *api.ValueWithAge[cluster.Fact]) { f.Value.Server.State = cluster.ServerStopped }

	for name, tt := range map[string]struct {
		changes []change
		query   string
		code    int
		body    string
	}{
		"current replicas": {nil, "", 200, "the highest lag is 900ms (db3), within the limit of 2s"},
		"a lagging replica": {[]change{lagging}, "", 429,
			"no: the lag of db3 is 15s (5597 transactions), above the limit of 2s"},
		"a higher limit":              {[]change{lagging}, "?lag=15s", 200, "within the limit of 15s"},
		"a lower limit":               {nil, "?lag=500ms", 429, "above the limit of 500ms"},
		"a longer heartbeat interval": {[]change{func(n *fakeNode) { n.snapshot.Settings.HeartbeatInterval = 5 * time.Second }}, "", 200, "limit of 10s"},
		"unknown lag":                 {[]change{unknown}, "?lag=1h", 429, "the lag of db3 is unknown"},
		"a lower bound": {[]change{lag("db3", cluster.Lag{Known: true, LowerBound: true, Time: time.Second})}, "?lag=1h", 429,
			"the lag of db3 is unknown"},
		"a broken applier counts": {[]change{lagging, fact("db3", func(f *api.ValueWithAge[cluster.Fact]) {
			f.Value.Server.Replica.Broken = true
		})}, "", 429, "the lag of db3"},

		"maintenance": {[]change{lagging, maintenance("db3")}, "", 200, "; ignored: db3 (maintenance)"},
		"a delayed replica": {[]change{lagging, fact("db3", func(f *api.ValueWithAge[cluster.Fact]) {
			f.Value.Server.Replica.Delay = 3600
		})}, "", 200, "ignored: db3 (delayed)"},
		"a held replica": {[]change{lagging, fact("db3", func(f *api.ValueWithAge[cluster.Fact]) { f.Value.HoldReason = "secret" })},
			"", 200, "ignored: db3 (held)"},
		"a reclone": {[]change{unknown, func(n *fakeNode) { n.snapshot.Record.Rejoin = &cluster.Rejoin{Node: "db3"} }},
			"", 200, "ignored: db3 (rejoining)"},
		"a stopped server": {[]change{lagging, fact("db3", stopped)}, "", 200, "ignored: db3 (down)"},
		"a lost host": {[]change{unknown, fact("db3", unreachable), view("db1", cluster.HealthDown, 0), view("w1", cluster.HealthUp, time.Hour)},
			"", 200, "ignored: db3 (down)"},
		"an unreachable agent whose server responds": {
			[]change{unknown, fact("db3", unreachable), view("db1", cluster.HealthDown, 0), view("db2", cluster.HealthUp, 0)}, "", 429, "unknown"},
		"all replicas in maintenance": {[]change{maintenance("db2"), maintenance("db3")}, "", 200, "no replica is included"},
		"the last replica is down":    {[]change{maintenance("db2"), fact("db3", stopped)}, "", 429, "no replica is included"},

		"a switchover": {[]change{func(n *fakeNode) { n.snapshot.Record.Phase = cluster.PhaseHandoff }}, "", 429, "phase handoff"},
		"an election":  {[]change{func(n *fakeNode) { n.snapshot.Record.Primary = "" }}, "", 429, "no primary is serving"},
		"a fenced primary": {[]change{fact("db1", func(f *api.ValueWithAge[cluster.Fact]) { f.Value.ServingEpoch = 0 })}, "", 429,
			"no primary is serving"},
		"an unreachable primary agent": {[]change{fact("db1", unreachable)}, "", 429, "no current data from the primary db1"},
		"an expired lease":             {[]change{func(n *fakeNode) { n.snapshot.Lease.Age = time.Second }}, "", 429, "no current data"},
		"a stalled agent":              {[]change{func(n *fakeNode) { n.now = 110 * second }}, "", 429, "has not checked its host for 10s"},
		"a starting agent":             {[]change{func(n *fakeNode) { n.snapshot, n.observation = nil, nil }}, "", 429, "has not checked its host yet"},
		"a limit without a unit":       {nil, "?lag=5", 400, "write it as lag=10s"},
		"a limit of zero":              {nil, "?lag=0s", 400, "write it as lag=10s"},
		"two limits":                   {nil, "?lag=1h&lag=1s", 400, "lag is given 2 times"},
		"an unknown argument":          {nil, "?max=5s", 400, "unknown parameter \"max\"; use /throttle?lag=10s"},
	} {
		n := replicaNode()
		n.snapshot = new(apitest.HealthyCluster())
		for _, c := range tt.changes {
			c(n)
		}
		got := doRequest(n.handler(), "GET", "/throttle"+tt.query)
		if body := got.Body.String(); got.Code != tt.code || !strings.Contains(body, tt.body) || strings.Contains(body, "secret") {
			t.Errorf("%s: %d %q, want %d with %q", name, got.Code, body, tt.code, tt.body)
		}
		if head := doRequest(n.handler(), "HEAD", "/throttle"+tt.query); head.Code != tt.code || head.Body.Len() > 0 {
			t.Errorf("%s: HEAD responded with %d %q, want %d", name, head.Code, head.Body, tt.code)
		}
	}
}
