package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

func TestForcedFailover_ExternalStoreAndOneSurvivor(t *testing.T) {
	t.Parallel()
	needEtcd(t)
	l, ctx := up(t, lab.Options{Store: lab.StoreExternal, Sites: []string{"a", "a", "b"}}), inTime(t)
	const survivor = "db3"
	noError(t, l.WaitSteady(ctx))
	if primaryOf(t, l) == survivor {
		noError(t, l.Agents.Switchover(ctx, "db1"))
		noError(t, l.WaitSteady(ctx))
	}
	keptBy(t, l, len(l.Nodes()))
	clients, err := l.Load.Start(ctx, load.Options{})
	noError(t, err)
	defer clients.Stop()
	requireWrites(t, clients)

	inject(t, l, "site", "db1")
	baton(t, l, survivor, "failover", "--force", "--yes")
	becomesPrimary(t, l, survivor)
	requireWrites(t, clients)

	_, err = l.Faults.Heal(ctx)
	noError(t, err)
	keptBy(t, l, len(l.Nodes()))
	v, err := l.Load.Judge(ctx, clients.Stop(), lab.WholeRun(), lab.ShortestTerm)
	noError(t, err)
	sound(t, v)
}
