package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

func TestStatus_ShowsCurrentRoleOfEachNode(t *testing.T) {
	parts := func(s api.Snapshot) map[cluster.NodeName]api.RuntimeRole {
		got := map[cluster.NodeName]api.RuntimeRole{}
		for _, r := range api.NewStatus(s).Nodes {
			got[r.Name] = r.RuntimeRole
		}
		return got
	}

	promoting := apitest.HealthyCluster()
	promoting.Record.Epoch, promoting.Record.Phase, promoting.Record.Primary = 8, cluster.PhasePromoting, "db2"
	handoff := apitest.HealthyCluster()
	handoff.Record.Phase, handoff.Record.Candidate = cluster.PhaseHandoff, "db3"
	for name, tt := range map[string]struct {
		in   api.Snapshot
		want map[cluster.NodeName]api.RuntimeRole
	}{
		"healthy cluster": {apitest.HealthyCluster(),
			map[cluster.NodeName]api.RuntimeRole{"db1": api.RolePrimary, "db2": api.RoleReplica,
				"db3": api.RoleReplica, "w1": api.RoleWitness}},
		"elected primary, not serving yet": {promoting,
			map[cluster.NodeName]api.RuntimeRole{"db1": api.RoleStandalone, "db2": api.RolePromoting,
				"db3": api.RoleReplica, "w1": api.RoleWitness}},
		"a switchover": {handoff,
			map[cluster.NodeName]api.RuntimeRole{"db1": api.RolePrimary, "db2": api.RoleReplica,
				"db3": api.RoleCandidate, "w1": api.RoleWitness}},
		"an election": {apitest.BrokenCluster(),
			map[cluster.NodeName]api.RuntimeRole{"db1": api.RoleUnreachable, "db2": api.RoleReplica, "db3": api.RoleHeld, "w1": api.RoleUnreachable}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, parts(tt.in)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestStatus_ShowsOnlyMeasuredLag(t *testing.T) {
	s := apitest.HealthyCluster()
	s.World.Lags = map[cluster.NodeName]cluster.Lag{"db3": {Known: true}}
	for _, r := range api.NewStatus(s).Nodes {
		if r.Name == "db3" && (r.Behind == nil || *r.Behind != 0 || r.LagText() != "0s") {
			t.Errorf("db3 has no lag, but is shown %v transactions behind", r.Behind)
		}
		if r.Name == "db2" && (r.Behind != nil || r.Lag != nil) {
			t.Error("the lag of db2 is unknown, and a figure is shown")
		}
	}
}

func TestStatus_CountsMissingTransactions(t *testing.T) {
	for _, r := range api.NewStatus(apitest.HealthyCluster()).Nodes {
		switch r.Name {
		case "db1", "w1":
			if r.Behind != nil {
				t.Errorf("%s cannot lag, but is shown %d transactions behind", r.Name, *r.Behind)
			}
		case "db2":
			if r.Behind == nil || *r.Behind != 0 {
				t.Errorf("db2: behind = %v, want 0", r.Behind)
			}
		case "db3":
			if r.Behind == nil || *r.Behind != 9 {
				t.Errorf("db3: behind = %v, want 9", r.Behind)
			}
		}
	}
}

func TestStatus_ListsPrimaryAndLocalEndpoints(t *testing.T) {
	s := apitest.HealthyCluster()
	setEndpoints := func(n cluster.NodeName, endpoints ...cluster.EndpointStatus) {
		f := s.Facts[n]
		f.Value.EndpointStatuses = endpoints
		s.Facts[n] = f
	}
	app := cluster.EndpointStatus{Endpoint: "app", Wanted: "db1", To: "db1", Settled: true}
	proxy := func(on cluster.NodeName) cluster.EndpointStatus {
		return cluster.EndpointStatus{On: on, Endpoint: "proxy", Wanted: "db1"}
	}
	setEndpoints("db1", proxy("db1"), app)
	setEndpoints("db2", cluster.EndpointStatus{Endpoint: "app", Wanted: "db2"}, proxy("db2")) // db2 is no longer the primary
	s.Record.Primary = "db1"
	want := []cluster.EndpointStatus{app, proxy("db1"), proxy("db2")}
	if diff := cmp.Diff(want, api.NewStatus(s).Endpoints); diff != "" {
		t.Error(diff)
	}
}

func TestStatus_ReportsWhetherClusterIsStable(t *testing.T) {
	shop := api.NewStatus(apitest.HealthyCluster())
	with := func(change func(*api.Status)) api.Status {
		s := shop
		s.Nodes = append([]api.NodeStatus(nil), shop.Nodes...)
		change(&s)
		return s
	}
	withLag := func(seconds time.Duration, atLeast bool, delay int) api.Status {
		return with(func(s *api.Status) {
			n := &s.Nodes[1]
			n.Lag, n.LagAtLeast, n.DelaySeconds = new(timeline.Millis(seconds*time.Second)), atLeast, delay
		})
	}

	for name, tt := range map[string]struct {
		status api.Status
		want   bool
	}{
		"healthy cluster":                       {shop, true},
		"an election":                           {api.NewStatus(apitest.BrokenCluster()), false},
		"a server without a replication source": {with(func(s *api.Status) { s.Nodes[1].RuntimeRole = api.RoleStandalone }), false},
		"a replica that is not receiving":       {with(func(s *api.Status) { s.Nodes[1].Receiving = false }), false},
		"a stopped applier":                     {with(func(s *api.Status) { s.Nodes[1].ApplierStopped = true }), false},
		"a replication error":                   {with(func(s *api.Status) { s.Nodes[1].ReplError = "1062" }), false},
		"a writable replica":                    {with(func(s *api.Status) { s.Nodes[1].ReadOnly = false }), false},
		"a source outside the cluster":          {with(func(s *api.Status) { s.Nodes[1].Source = "other:3306" }), false},
		"a primary that does not serve":         {with(func(s *api.Status) { s.Nodes[0].Serving = 0 }), false},
		"a lagging replica":                     {withLag(50, false, 0), false},
		"a small lag":                           {withLag(2, false, 0), true},
		"a small lower bound of the lag":        {withLag(2, true, 0), false},
		"a delayed replica":                     {withLag(3602, false, 3600), true},
		"a delayed replica after a restart":     {withLag(2, true, 3600), true},
		"a delayed replica that lags":           {withLag(3650, false, 3600), false},
		"an unknown lag":                        {with(func(s *api.Status) { s.Nodes[1].Lag, s.Nodes[1].Behind = nil, nil }), false},
		"an older agent without a backlog":      {with(func(s *api.Status) { s.Nodes[1].Lag, s.Nodes[1].Behind = nil, new(uint64) }), true},
		"an older agent with a backlog":         {with(func(s *api.Status) { s.Nodes[1].Lag, s.Nodes[1].Behind = nil, new(uint64(9)) }), false},
		"no replica acknowledges yet":           {with(func(s *api.Status) { s.Acks.Members, s.Nodes[1].Acks = nil, false }), false},
		"no replica is meant to acknowledge":    {with(func(s *api.Status) { s.Acks, s.Nodes[1].Acks = api.AckStatus{}, false }), true},
		"a rejoin in progress":                  {with(func(s *api.Status) { s.Rejoin = &api.RejoinStatus{} }), false},
		"a member of the store is missing":      {with(func(s *api.Status) { s.Store.Members, s.Store.Healthy = 3, 2 }), false},
		"the store is unreachable":              {with(func(s *api.Status) { s.Store.Unreachable = true }), false},
		"observe mode": {with(func(s *api.Status) {
			s.HasRecord, s.Phase, s.Mode, s.Nodes[0].RuntimeRole = false, "", cluster.ModeObserve, api.RoleStandalone
		}), true},
		"observe mode with an unreachable agent": {with(func(s *api.Status) {
			s.HasRecord, s.Phase, s.Mode, s.Nodes[0].RuntimeRole = false, "", cluster.ModeObserve, api.RoleUnreachable
		}), false},
		"no record yet": {with(func(s *api.Status) { s.HasRecord, s.Phase = false, "" }), false},
	} {
		if got := tt.status.IsSettled(); got != tt.want {
			t.Errorf("%s: settled %v, want %v", name, got, tt.want)
		}
	}
}

func TestStatus_NamesRecoveryInsteadOfBootstrap(t *testing.T) {
	for epoch, want := range map[cluster.Epoch]string{1: "first primary", 1_000_001: "baton recover"} {
		s := apitest.HealthyCluster()
		s.Record.Epoch, s.Record.Reason = epoch, cluster.Bootstrapped
		if got := api.NewStatus(s).Detail; !strings.Contains(got, want) {
			t.Errorf("in epoch %d, the detail is %q, want %q", epoch, got, want)
		}
	}
}
