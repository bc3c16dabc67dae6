package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

func TestForcedFailover_PromotesOnlySurvivingNode(t *testing.T) {
	t.Parallel()
	skipUnlessEtcdInstalled(t)
	l, ctx := startLab(t, lab.Options{Store: lab.StoreExternal, Sites: []string{"a", "a", "b"}}), testContext(t)
	const survivor = "db3"
	noError(t, l.WaitSteady(ctx))
	if currentPrimary(t, l) == survivor {
		noError(t, l.Agents.Switchover(ctx, "db1"))
		noError(t, l.WaitSteady(ctx))
	}
	waitForLeaseVoters(t, l, len(l.Nodes()))
	clients, err := l.Load.Start(ctx, load.Options{})
	noError(t, err)
	defer clients.Stop()
	requireClientsCanWrite(t, clients)

	mustInjectFault(t, l, "site", "db1")
	mustRunBaton(t, l, survivor, "failover", "--force", "--yes")
	waitUntilPrimary(t, l, survivor)
	requireClientsCanWrite(t, clients)

	_, err = l.Faults.Heal(ctx)
	noError(t, err)
	waitForLeaseVoters(t, l, len(l.Nodes()))
	v, err := l.Load.Evaluate(ctx, clients.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	noError(t, err)
	assertSafetyGuarantees(t, v)
}
