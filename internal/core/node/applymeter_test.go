package node

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func TestApplyRateMeter_MeasuresReplicaApplyRates(t *testing.T) {
	var j ServerMonitor
	at := testNow
	for _, step := range []struct {
		name               string
		after              time.Duration
		executed, received uint64
		rate               float64
		state              cluster.ApplierState
	}{
		{"first reading", time.Second, 100, 100, 0, ""},
		{"a low arrival rate is ignored", time.Second, 105, 105, 0, ""},
		{"a high arrival rate is a lower bound", time.Second, 605, 900, 500, ""},
		{"a short interval is not measured", 100 * time.Millisecond, 605, 950, 500, ""},
		{"busy throughout", 900 * time.Millisecond, 645, 990, 40, ""},
		{"averaged", time.Second, 705, 990, 50, ""},
		{"blocked", 30 * time.Second, 705, 990, 50, cluster.ApplierBlocked},
		{"blocked time is not counted", time.Second, 755, 990, 50, ""},
		{"caught up", time.Second, 990, 990, 235, ""},
		{"idle", time.Second, 990, 990, 0, ""},
	} {
		at = at.Add(step.after)
		position := func(n uint64) gtid.Set { return gtid.MustParse(fmt.Sprint("0-1-", n)) }
		const size = 20_000
		got := j.RecordStatus(cluster.ServerFact{Executed: position(step.executed), Replica: cluster.ReplicaFact{
			Received: position(step.received), AppliedTo: cluster.LogPosition{File: "bin.000001", Offset: size * step.executed},
			Backlog: cluster.Backlog{Bytes: 300 + size*(step.received-step.executed)}}}, "", at).Replica.Backlog
		if got.TransactionRate != step.rate || got.ByteRate != size*step.rate || got.Current.State != step.state {
			t.Errorf("%s: got %+v, want %g transactions/s and state %q", step.name, got, step.rate, step.state)
		}
		if step.name == "idle" && !reflect.DeepEqual(got, cluster.Backlog{}) {
			t.Errorf("an idle replica reports %+v", got)
		}
	}
}

func TestReplicationBacklogChange_CausesNoStoreWrite(t *testing.T) {
	var busy cluster.Fact
	busy.Server.Replica.Backlog = cluster.Backlog{Bytes: 1, ByteRate: 2, Current: cluster.LongTransaction{Rows: 3}}
	busy.Server.Replica.AppliedTo.Offset = 4
	if got := withoutVolatileFields(busy, true); !reflect.DeepEqual(got, cluster.Fact{}) {
		t.Errorf("a write is caused by %+v", got.Server.Replica)
	}
}
