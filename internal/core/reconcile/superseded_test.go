package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func TestPlanSupersededServer_StopsReplicationBeforeComparing(t *testing.T) {
	backlog, err := gtid.Parse("0-1-5")
	if err != nil {
		t.Fatal(err)
	}
	started := cluster.ReplicaFact{Started: true}
	for name, tt := range map[string]struct {
		mode   cluster.Mode
		server cluster.ServerFact
		want   SupersededAction
	}{
		"replicating":  {cluster.ModeActive, cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true, Replica: started}, SupersededStopReplication},
		"observe mode": {cluster.ModeObserve, cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true, Replica: started}, SupersededWait},
		"writable":     {cluster.ModeActive, cluster.ServerFact{State: cluster.ServerUp, Replica: started}, SupersededWait},
		"no response":  {cluster.ModeActive, cluster.ServerFact{ReadOnly: true, Replica: started}, SupersededWait},
		"applying": {cluster.ModeActive, cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true,
			Replica: cluster.ReplicaFact{Applier: true, Received: backlog}}, SupersededWait},
		"stopped": {cluster.ModeActive, cluster.ServerFact{State: cluster.ServerUp, ReadOnly: true}, SupersededCompare},
	} {
		if got := PlanSupersededServer(cluster.Fact{Mode: tt.mode, Server: tt.server}); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
