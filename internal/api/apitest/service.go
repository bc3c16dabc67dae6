package apitest

import (
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
)

// HealthyService returns a snapshot of the service cluster "edge": the active node lb1, the standby
// node lb2 and a witness. The service has two ports and two health checks.
func HealthyService() api.Snapshot {
	s := HealthyCluster()
	s.Node, s.Lease.Value.Holder = "lb1", "lb1"
	s.Settings.Cluster, s.Settings.Service, s.Settings.Durability = "edge", true, cluster.Async
	s.Settings.Nodes = []cluster.Node{
		{Name: "lb1", Role: cluster.DataRole}, {Name: "lb2", Role: cluster.DataRole}, {Name: "w1", Role: cluster.WitnessRole}}
	s.Record.Primary, s.Record.Previous, s.Record.By, s.Record.Detail = "lb1", "lb2", "w1", "nothing listens on port 80"
	s.Record.Quorums = []cluster.AckQuorum{{Epoch: 7, Primary: "lb1"}}
	s.Store = api.StoreStatus{Leader: "w1", Members: 3, Healthy: 3}
	s.Preview.Switchover.Candidate, s.Preview.Switchover.DecidedBy, s.Preview.Switchover.Rejected = "lb2", cluster.OnlyCandidate, nil
	s.LastSwitch.From, s.LastSwitch.To = "lb2", "lb1"
	s.Addresses = api.ConfiguredAddresses{Writers: []netip.Addr{netip.MustParseAddr("10.77.0.60")}}
	s.Facts = map[cluster.NodeName]api.ValueWithAge[cluster.Fact]{"w1": s.Facts["w1"]}
	for _, n := range s.Settings.DataNodes() {
		f := newNodeFact(n, cluster.ServerUp, "")
		f.Server = cluster.ServerFact{State: cluster.ServerUp, ReadOnly: n != "lb1"}
		f.Service = cluster.ServiceFact{Ports: []cluster.PortState{{Port: 80, Listening: true}, {Port: 443, Listening: true}},
			Checks: []cluster.CheckResult{{Name: "page", State: cluster.CheckPassing}, {Name: "backend", State: cluster.CheckPassing}}}
		if n == "lb1" {
			f.ServingEpoch, f.Addresses = 7, []string{"10.77.0.60"}
		}
		s.Facts[n] = nodeFactWithAge(f, 100*time.Millisecond)
	}
	return WithDecisionInput(s)
}

// WithFailingCheck returns the snapshot of a service in which the first check of node n has failed
// three times.
func WithFailingCheck(s api.Snapshot, n cluster.NodeName, detail string) api.Snapshot {
	f := s.Facts[n]
	f.Value.Service.Checks[0] = cluster.CheckResult{Name: "page", State: cluster.CheckFailing, Failures: 3, Detail: detail}
	f.Value.Conditions = []cluster.Condition{{Reason: cluster.CheckFailed, Detail: "page: " + detail}}
	s.Facts[n] = f
	return WithDecisionInput(s)
}

// WithClosedPort returns the snapshot of a service in which nothing listens on the last port of
// node n.
func WithClosedPort(s api.Snapshot, n cluster.NodeName) api.Snapshot {
	f := s.Facts[n]
	f.Value.Server.State, f.Value.Service.Ports[1].Listening = cluster.ServerStopped, false
	f.Value.Conditions = []cluster.Condition{{Reason: cluster.ServerDown, Detail: f.Value.Service.DescribeClosedPorts()}}
	s.Facts[n] = f
	return WithDecisionInput(s)
}
