package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestNotificationSender_IsLeaseHolderOrFirstLiveNode(t *testing.T) {
	for name, tt := range map[string]struct {
		world World
		want  cluster.NodeName
	}{
		"the holder of the lease": {newWorld(editRecord(func(r *cluster.Record) { r.Primary = "db3" }),
			func(w *World) { w.Lease.Holder = "db3" }), "db3"},
		"without a lease, the first live node":    {newWorld(withLeaseAge(time.Minute)), "db1"},
		"an unresponsive node is skipped":         {newWorld(withLeaseAge(time.Minute), withStaleFact("db1")), "db2"},
		"an unresponsive lease holder is skipped": {newWorld(withStaleFact("db1")), "db2"},
		"no node responds":                        {newWorld(withStaleFact("db1"), withStaleFact("db2"), withStaleFact("db3")), ""},
		"no node has ever held the lease":         {newWorld(func(w *World) { w.Lease.Holder = "" }, withStaleFact("db1")), "db2"},
	} {
		if got := NotificationSender(tt.world, testNow); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
