//go:build lab

package e2e_test

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestDoctor_InspectsEveryHost checks that the agents of all nodes inspect their hosts on request,
// over the peer link. When a host ignores gratuitous ARP, that must become the most important
// advice.
func TestDoctor_InspectsEveryHost(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	ignoringNode, queriedNode := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	before := fetchDoctorReport(ctx, t, l, queriedNode)
	if len(before.Hosts) != len(l.DataNodes()) {
		t.Errorf("the report covers %d hosts, want %d", len(before.Hosts), len(l.DataNodes()))
	}
	for _, h := range before.Hosts {
		if h.ReadError != "" || len(h.Missing) > 0 || h.ServerLimits == nil || h.ServerLimits.Wait == nil ||
			h.ClientConnections == nil || h.TCP["tcp_retries2"] == 0 {
			t.Errorf("incomplete report for host %s: %+v", h.Node, h)
		}
		for _, p := range h.Paths {
			if here := string(h.Node) == primary; p.IsLocal != here || p.IsOnLink() == here ||
				p.Sysctls["base_reachable_time_ms"] == 0 {
				t.Errorf("unexpected network path for host %s: %+v", h.Node, p)
			}
		}
	}

	setDropGratuitousARP := func(value string) {
		t.Helper()
		out, err := exec.Command("ip", "netns", "exec", "baton-"+l.Name+"-"+ignoringNode, "sh", "-c",
			"echo "+value+" >/proc/sys/net/ipv4/conf/eth0/drop_gratuitous_arp").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	setDropGratuitousARP("1")
	t.Cleanup(func() { setDropGratuitousARP("0") })
	now := fetchDoctorReport(ctx, t, l, queriedNode)
	if len(now.Advice) == 0 || !strings.Contains(now.Advice[0].Text, "are ignored on "+ignoringNode) ||
		now.Advice[0].Saves.Duration().Seconds() != 53 {
		t.Errorf("got advice %+v, want the ignored gratuitous ARP first", now.Advice)
	}
}

func fetchDoctorReport(ctx context.Context, t *testing.T, l *lab.Lab, at string) api.OutageEstimate {
	t.Helper()
	c := api.NewClient(l.ControlSocket(at))
	defer c.Close()
	b, err := c.OutageEstimate(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
