package public_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
)

// inService makes a node part of a service cluster.
func inService(n *fakeNode, s api.Snapshot) *fakeNode {
	n.observation.Service, n.snapshot = true, &s
	return n
}

func TestHealthChecks_ReportStateOfServiceNode(t *testing.T) {
	active, standby := inService(primaryNode(), apitest.HealthyService()), inService(replicaNode(), apitest.HealthyService())
	for _, tt := range []struct {
		node *fakeNode
		path string
		code int
		want string
	}{
		{active, "/active", http.StatusOK, "db1 is active"},
		{active, "/primary", http.StatusOK, "db1 is active"},
		{active, "/standby", http.StatusServiceUnavailable, "no: "},
		{standby, "/standby", http.StatusOK, "db2 is a standby"},
		{standby, "/replica", http.StatusOK, "db2 is a standby"},
		{standby, "/active", http.StatusServiceUnavailable, "no: "},
		{standby, "/replica?lag=10s", http.StatusConflict, "a lag limit is only for database clusters"},
		{active, "/throttle", http.StatusConflict, "the throttle check is only for database clusters"},
	} {
		if got := doRequest(tt.node.handler(), "GET", tt.path); got.Code != tt.code || !strings.HasPrefix(got.Body.String(), tt.want) {
			t.Errorf("%s: got %d %q, want %d %q", tt.path, got.Code, got.Body, tt.code, tt.want)
		}
	}
}

func TestMetrics_DescribeServiceCluster(t *testing.T) {
	s := apitest.WithClosedPort(apitest.WithFailingCheck(apitest.HealthyService(), "lb1", "status 503"), "lb2")
	got := scrapeSeries(t, inService(replicaNode(), s))
	for name, want := range map[string]string{
		`baton_service_check_state{check="page",node="lb1",state="failing"}`:    "1",
		`baton_service_check_state{check="page",node="lb1",state="passing"}`:    "0",
		`baton_service_check_state{check="backend",node="lb1",state="passing"}`: "1",
		`baton_service_check_failures{check="page",node="lb1"}`:                 "3",
		`baton_service_port_listening{node="lb2",port="80"}`:                    "1",
		`baton_service_port_listening{node="lb2",port="443"}`:                   "0",
		`baton_condition{node="lb1",reason="check-failed",severity="warning"}`:  "1",
		`baton_cluster_primary{primary="lb1"}`:                                  "1",

		`baton_node_receiving{node="lb2"}`: "", `baton_node_server_read_only{node="lb2"}`: "", "baton_replica_lag_seconds": "",
		"baton_cluster_acknowledging_replicas": "", "baton_failover_may_lose_writes": "",
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
}
