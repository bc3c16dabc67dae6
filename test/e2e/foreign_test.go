package e2e_test

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// attachForeignReplica starts a semi-synchronous replica of the VIP, and clients that write.
func attachForeignReplica(t *testing.T, l *lab.Lab, options ...string) (*outsideServer, *load.Client) {
	t.Helper()
	noError(t, l.WaitSteady(inTime(t)))
	noError(t, l.Servers.Do(inTime(t), primaryOf(t, l), replicationAccount...))
	foreign := startOutsideServer(t, l, options...)
	foreign.exec(t, changeSource(l.Flavor, "", l.Addresses()[0].String())...)
	clients, err := l.Load.Start(inTime(t), load.Options{})
	noError(t, err)
	t.Cleanup(func() { clients.Stop() })
	return foreign, clients
}

func requireWrites(t *testing.T, clients *load.Client) {
	t.Helper()
	noError(t, clients.UntilEach(inTime(t), clients.Now()))
}

// MariaDB cannot wait for more than one acknowledgement.
func TestForeignReplica_MariaDB(t *testing.T) {
	t.Parallel()
	l, ctx := up(t, lab.Options{Flavor: config.MariaDB, Rewind: true}), inTime(t)
	foreign, clients := attachForeignReplica(t, l, "--rpl-semi-sync-slave-enabled=ON", "--rpl-semi-sync-slave-kill-conn-timeout=1")
	old := primaryOf(t, l)
	requireCondition(t, l, old, cluster.SemiSyncForeignReplica, "server_id 900", foreign.host, "SET GLOBAL rpl_semi_sync_slave_enabled = OFF")

	// On request it is disconnected and stays away. Clients on its host are not affected.
	baton(t, l, old, "config", "set", "durability.disconnect_foreign_replicas=true")
	const dumpThreads = "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'outside'"
	waitValue(t, l, old, dumpThreads, "0")
	requireNoCondition(t, l, old, cluster.SemiSyncForeignReplica)
	requireWrites(t, clients)
	baton(t, l, old, "config", "set", "durability.disconnect_foreign_replicas=false")
	if n, err := l.Servers.Ask(ctx, old, dumpThreads); err != nil || n != "0" {
		t.Errorf("the disconnected replica has %s connections, %v", n, err)
	}
	foreign.exec(t, "STOP SLAVE", "START SLAVE")
	requireCondition(t, l, old, cluster.SemiSyncForeignReplica, "server_id 900")

	// The primary commits on the foreign acknowledgement until its lease ends.
	inject(t, l, "partition-nodes", old)
	anotherServes(t, l, old)
	clients.Stop()
	noError(t, l.Agents.Stop(ctx, old))
	noError(t, l.Agents.Start(ctx, old))
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	lost := written(t, l, old, 1)
	if lost.Acknowledged != "possibly" || !strings.Contains(lost.AckWhy, "outside the cluster") {
		t.Errorf("acknowledged: %s (%s), want possibly, because of the foreign replica", lost.Acknowledged, lost.AckWhy)
	}
	noError(t, letAgentsLook(ctx, l, 2))
	waitHeld(t, l, old)
	if st, err := l.Agents.Status(ctx, old); err != nil || st.Rejoin != nil {
		t.Errorf("the old primary is rewound automatically: %+v, %v", st.Rejoin, err)
	}
}

func TestForeignReplica_MySQL(t *testing.T) {
	t.Parallel()
	l, ctx := up(t, lab.Options{Flavor: config.MySQL}), inTime(t)
	foreign, clients := attachForeignReplica(t, l, "--rpl-semi-sync-replica-enabled=ON", "--replicate-do-db=none")
	const waitCount = "SELECT @@rpl_semi_sync_source_wait_for_replica_count"
	old := primaryOf(t, l)
	requireCondition(t, l, old, cluster.SemiSyncCompensated, "server_id 900", foreign.host, "2 acknowledgements")

	// The old primary stays cut off, so that the ack set has one member from here on.
	inject(t, l, "partition-nodes", old)
	primary := anotherServes(t, l, old)
	foreign.exec(t, "STOP REPLICA", "START REPLICA")
	requireCondition(t, l, primary, cluster.SemiSyncCompensated)
	requireWrites(t, clients)

	// It leaves.
	foreign.exec(t, "STOP REPLICA")
	waitValue(t, l, primary, waitCount, "1")
	requireWrites(t, clients)

	// It stays connected and stops acknowledging.
	foreign.exec(t, "START REPLICA")
	waitValue(t, l, primary, waitCount, "2")
	noError(t, foreign.Signal(unix.SIGSTOP))
	requireCondition(t, l, primary, cluster.SemiSyncForeignReplica, "SET GLOBAL rpl_semi_sync_replica_enabled = OFF")
	requireWrites(t, clients)

	v, err := l.Load.Judge(ctx, clients.Stop(), lab.WholeRun(), lab.ShortestTerm)
	noError(t, err)
	sound(t, v)
}
