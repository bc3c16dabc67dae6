// Package nodetest builds nodes in a healthy cluster, as a starting point for tests.
package nodetest

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// Second is one second on a node's monotonic clock.
const Second = cluster.Instant(time.Second)

// SetUpReplica initializes n as db3 at 100 s, in a cluster where db1 is primary in epoch 5, and db2
// and db3 replicate from it. It returns the reconcile input of db3.
func SetUpReplica(n *node.Node) reconcile.Input {
	n.Self, n.Settings.HeartbeatInterval, n.Cache = "db3", time.Second, node.NewClusterCache()
	n.Settings.Nodes = []cluster.Node{{Name: "db1", Role: cluster.DataRole}, {Name: "db2", Role: cluster.DataRole},
		{Name: "db3", Role: cluster.DataRole}}
	n.Cache.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"}
	n.PrimaryHistory.Add(80*Second, gtid.MustParse("0-1-100"))
	n.PrimaryHistory.Add(95*Second, gtid.MustParse("0-1-200"))

	replica := func(name cluster.NodeName) cluster.Fact {
		return cluster.Fact{Node: name, Mode: cluster.ModeActive, Gate: string(reconcile.GateOpenRead),
			Server: cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true, Executed: gtid.MustParse("0-1-200"),
				Replica: cluster.ReplicaFact{Source: "db1", Receiver: true, Applier: true, Receiving: true}}}
	}
	for i, f := range []cluster.Fact{replica("db2"),
		{Node: "db1", Mode: cluster.ModeActive, ServingEpoch: 5, Server: cluster.ServerFact{State: cluster.ServerUp}}} {
		n.Cache.Facts[f.Node] = decide.ObservedValue[cluster.Fact]{Value: f, Rev: cluster.Revision(41 - i), At: 99 * Second}
	}
	return reconcile.Input{Self: "db3", Now: 100 * Second, Settings: n.Settings, Record: n.Cache.Record, Rev: 51,
		LocalFact: replica("db3")}
}

// EditFact modifies the cached state of a node.
func EditFact(n *node.Node, who cluster.NodeName, edit func(*decide.ObservedValue[cluster.Fact])) {
	seen := n.Cache.Facts[who]
	edit(&seen)
	n.Cache.Facts[who] = seen
}
