package legacyhook

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

func switched(phase cluster.Phase, planned bool) Event {
	server := func(name, ip string) Server {
		return Server{Node: cluster.NodeName(name), Host: name, IP: netip.MustParseAddr(ip), Port: 3306}
	}
	return Event{Moment{Cluster: "shop", Node: "db2", Phase: phase, Epoch: 8, From: "db1", To: "db2", Planned: planned},
		[]Server{server("db1", "10.77.0.11"), server("db2", "10.77.0.12"), server("db3", "10.77.0.13")}}
}

// What MHA's scripts hear before a promotion depends on whether ssh to the old host may work.
func TestMHAStopsTheOldMasterAsItCan(t *testing.T) {
	orig := []string{"--orig_master_host=db1", "--orig_master_ip=10.77.0.11", "--orig_master_port=3306"}
	for name, tt := range map[string]struct {
		parameter string
		ssh       bool
		want      []string
	}{
		"over ssh":    {"master_ip_failover_script", true, append(slices.Clone(orig), "--command=stopssh", "--ssh_user=root")},
		"without ssh": {"master_ip_failover_script", false, append(slices.Clone(orig), "--command=stop")},
		"its power": {"shutdown_script", true,
			[]string{"--command=stopssh", "--ssh_user=root", "--host=db1", "--ip=10.77.0.11", "--port=3306"}},
	} {
		t.Run(name, func(t *testing.T) {
			m := MHA{SSHUser: "root", Reachable: func(s Server) bool { return tt.ssh && s.Node == "db1" }}
			calls := m.Calls(switched(cluster.PhasePromoting, false), tt.parameter, "/x --y")
			if len(calls) != 1 {
				t.Fatalf("%d calls", len(calls))
			}
			if diff := cmp.Diff(append([]string{"sh", "-c", `/x --y "$@"`, "sh"}, tt.want...), calls[0].Args); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestNothingRunsWhereTheRoleStays(t *testing.T) {
	for _, from := range []cluster.NodeName{"", "db2"} { // a cluster begins; a planned switch was called off
		e := switched(cluster.PhaseSteady, false)
		e.From = from
		calls := slices.Concat(
			Orchestrator(e, "db2", "PostFailoverProcesses", "bash", []string{"x"}),
			MHA{}.Calls(e, "report_script", "x"),
			ReplicationManager(e, "x"))
		if len(calls) > 0 {
			t.Errorf("from %q: %v", from, calls)
		}
	}
}

// Both ways in which orchestrator tells something have to say the same.
func TestOrchestratorTellsTheSameInBothWays(t *testing.T) {
	e := switched(cluster.PhaseSteady, true)
	for _, f := range orchestratorFacts(e, "db2", true) {
		for _, name := range strings.Fields(f.placeholders) {
			call := Orchestrator(e, "db2", "PostFailoverProcesses", "bash", []string{"<{" + name + "}> &"})[0]
			if got := call.Args[2]; got != "<"+f.value+"> " || !call.Background {
				t.Errorf("{%s} is %q, in the background: %t", name, got, call.Background)
			}
			if f.variable != "" && !slices.Contains(call.Env, "ORC_"+f.variable+"="+f.value) {
				t.Errorf("the environment has no ORC_%s=%s", f.variable, f.value)
			}
		}
	}
}
