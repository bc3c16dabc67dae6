package decide

import (
	"fmt"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

func TestBootstrapClusterRecord_DoesNotTrustUnverifiedServers(t *testing.T) {
	newCluster := func(w *World) {
		w.RecordRev, w.Record, w.Lease.Rev = 0, cluster.Record{}, 0
		for _, n := range w.Settings.DataNodes() {
			editFact(n, func(f *cluster.Fact) {
				f.Epoch, f.NewestSeenEpoch, f.ServingEpoch, f.Server.Marker = 0, 0, 0, 0
				f.Server.Executed, f.Server.Replica.Received = gtid.Set{}, gtid.Set{}
			})(w)
		}
	}
	byFile := func(n, source cluster.NodeName, isRunning bool) worldOption {
		return editFact(n, func(f *cluster.Fact) {
			f.Server.UnverifiedPosition = cluster.ByFilePosition
			f.Server.Replica = cluster.ReplicaFact{Source: source, Receiver: isRunning, Applier: isRunning}
		})
	}
	readOnly := editFact("db1", func(f *cluster.Fact) { f.Server.ReadOnly = true })
	inContainer := editFact("db2", func(f *cluster.Fact) { f.Isolation.Data = "other files" })
	for name, tt := range map[string]struct {
		changes []worldOption
		want    string // the primary and its ack set, or the reason for waiting
	}{
		"running channel":      {[]worldOption{byFile("db2", "db1", true)}, "db1 [db2 db3]"},
		"stopped channel":      {[]worldOption{byFile("db2", "db1", false)}, "db1 [db3]"},
		"read-only source":     {[]worldOption{readOnly, byFile("db2", "db1", false)}, "db1 [db3]"},
		"writable may lag":     {[]worldOption{byFile("db1", "db2", false)}, "position-unverified"},
		"read-only ring":       {[]worldOption{readOnly, byFile("db1", "db2", true), byFile("db2", "db1", true)}, "position-unverified"},
		"auto-positioned ring": {[]worldOption{readOnly, editFact("db1", func(f *cluster.Fact) { f.Server.Replica.Source = "db2" })}, "position-unverified"},
		"commits would block": {[]worldOption{byFile("db2", "db1", false), byFile("db3", "db1", false),
			func(w *World) { w.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait }}, "position-unverified"},
		"permissive gtid_mode": {[]worldOption{editFact("db3", func(f *cluster.Fact) { f.Server.GTIDsDisabled = true })}, "gtids-disabled"},
		"container":            {[]worldOption{inContainer}, "server-files-differ"},
		"container, new store": {[]worldOption{inContainer, editFact("db1", func(f *cluster.Fact) { f.Server.Marker = 4 })}, "db1 [db2 db3]"},
	} {
		out := Next(newWorld(append([]worldOption{newCluster}, tt.changes...)...), testNow)
		got := string(out.Why)
		if out.Next != nil {
			got = fmt.Sprintf("%s %v", out.Next.Primary, out.Next.CurrentAckQuorum().Members)
		}
		if got != tt.want {
			t.Errorf("%s: got %s (%s), want %s", name, got, out.Detail, tt.want)
		}
	}
}
