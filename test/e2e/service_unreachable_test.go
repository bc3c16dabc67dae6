//go:build lab

package e2e_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// TestService_VIPLeavesNodeBehindHostFirewall switches over to a node whose local checks pass, but
// whose firewall blocks the service. It then blocks the service on both nodes, after only the witness
// has reached it in the current epoch.
func TestService_VIPLeavesNodeBehindHostFirewall(t *testing.T) {
	t.Parallel()
	l, ctx := startServiceLab(t, lab.Options{Service: &lab.ServiceOptions{Program: lab.HAProxy}}), testContext(t)
	active := currentPrimary(t, l)
	standby := replicaNames(l, active)[0]
	before, err := l.Agents.Status(ctx, active)
	noError(t, err)
	witness := api.NewClient(l.ControlSocket("w1"))
	defer witness.Close()
	nft := func(node, command string) {
		noError(t, process.Run(ctx, "ip", "netns", "exec", l.Network.Namespace(node), "nft", command))
	}
	block := func(node, match string) {
		nft(node, fmt.Sprintf("table inet host { chain input { type filter hook input priority 0; %s tcp dport %d drop; }; }", match, before.Nodes[0].Ports[0].Port))
	}
	waitUntilReached := func() {
		waitForCondition(t, "the witness reaches the VIP", func(ctx context.Context) error {
			facts, err := witness.RawFacts(ctx)
			if port := facts.Views["w1"].Nodes[facts.Record.Primary].Port; err == nil && port.State != cluster.HealthUp {
				err = fmt.Errorf("its probe says %+v", port)
			}
			return err
		})
	}

	waitUntilReached()
	block(standby, "iifname != lo")
	block(active, "ip saddr "+l.HostAddress(standby))
	mustRunBaton(t, l, active, "switchover", "--to", standby)
	noError(t, waitStatus(oneMinuteContext(t), l, "the VIP has moved back", l.Nodes(), func(st api.Status) error {
		if st.Phase != cluster.PhaseSteady || string(st.Primary) != active || st.Epoch == before.Epoch {
			return fmt.Errorf("the cluster is %s and %s", st.Headline(), st.Health.State)
		}
		return nil
	}))

	waitUntilReached()
	block(active, "iifname != lo")
	var last string
	noError(t, waitStatus(oneMinuteContext(t), l, "the VIP stays once both nodes were tried", []string{"w1"}, func(st api.Status) error {
		facts, err := witness.RawFacts(ctx)
		if err == nil && facts.Record.Epoch != st.Epoch {
			return fmt.Errorf("the epoch changed from %d to %d between the two reads", st.Epoch, facts.Record.Epoch)
		}
		last = string(st.Primary)
		if err == nil && (st.Verdict == nil || st.Verdict.Reason != cluster.ServiceUnreachable || len(facts.Record.Unreached) == 0 ||
			facts.Views["w1"].Nodes[st.Primary].Unreached.Epoch != st.Epoch) {
			err = fmt.Errorf("the cluster is %s with the verdict %v", st.Headline(), st.Verdict)
		}
		return err
	}))
	requireCondition(t, l, last, cluster.ServiceUnreachable, "w1", replicaNames(l, last)[0])
	nft(last, "delete table inet host")
	requireNoCondition(t, l, last, cluster.ServiceUnreachable)
	if now := currentPrimary(t, l); now != last {
		t.Errorf("the VIP has moved again, from %s to %s", last, now)
	}
}
