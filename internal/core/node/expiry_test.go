package node

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

func TestRestartedAgent_DelaysPromiseUnlessItTookNewestLease(t *testing.T) {
	for name, tt := range map[string]struct {
		holder, grantedTo cluster.NodeName
		waits             bool
	}{
		"another node took the newest lease":     {"db1", "", true},
		"this node took it":                      {"db2", "", false},
		"it has since granted it to a successor": {"db2", "db3", true},
	} {
		n := newReplicaNode()
		n.Cache.Record.Phase, n.Cache.Record.Primary, n.Cache.Record.Voters = cluster.PhaseElecting, "", testVoters
		n.Cache.UpdateLease(cluster.Lease{SchemaVersion: 1, Epoch: 5, Holder: tt.holder, Length: time.Second}, 91, testNow)
		voter := lease.NewVoter(testNow, n.Cache.Record, n.Cache.Lease, n.Settings)
		voter.GrantedTo = tt.grantedTo

		until := n.ReconcileInput(TickInput{Now: testNow, Vote: voter}).VoteGrantedUntil
		if waits := until > testNow; waits != tt.waits {
			t.Errorf("%s: the promise waits: %t, want %t", name, waits, tt.waits)
		}
	}
}
