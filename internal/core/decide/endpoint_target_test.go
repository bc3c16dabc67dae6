package decide

import (
	"reflect"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestLocalEndpointTarget_IsPrimaryOnceItAcceptsClients(t *testing.T) {
	promoting := func(w *World) {
		w.Record.Epoch, w.Record.Phase, w.Record.Primary, w.Record.Previous = 6, cluster.PhasePromoting, "db3", "db1"
	}
	serves := func(e cluster.Epoch) worldOption {
		return editFact("db3", func(f *cluster.Fact) { f.ServingEpoch = e })
	}
	announcement := func(of cluster.NodeName, e cluster.Epoch) worldOption {
		return func(w *World) { w.Announcement = PrimaryAnnouncement{of, e} }
	}
	for name, tt := range map[string]struct {
		world World
		want  cluster.NodeName
	}{
		"the primary of a steady epoch": {newWorld(), "db1"},
		"the old primary during a handoff": {
			newWorld(inPhase(cluster.PhaseHandoff, time.Second)), "db1"},
		"unchanged during an election":                              {newWorld(electingAfterDb1), ""},
		"unchanged while the new primary does not serve":            {newWorld(promoting), ""},
		"unchanged if the new primary served only in another epoch": {newWorld(promoting, serves(5)), ""},
		"the new primary once it serves":                            {newWorld(promoting, serves(6)), "db3"},
		"the new primary after its announcement":                    {newWorld(promoting, announcement("db3", 6)), "db3"},
		"an announcement for another epoch is ignored":              {newWorld(promoting, announcement("db3", 5)), ""},
		"an announcement from another node is ignored":              {newWorld(promoting, announcement("db2", 6)), ""},
		"an announcement during an election is ignored":             {newWorld(electingAfterDb1, announcement("", 6)), ""},
		"an announcement without the store is ignored": {
			newWorld(promoting, announcement("db3", 6), func(w *World) { w.StoreUnavailable = true }), ""},
		"unchanged without the store":         {newWorld(func(w *World) { w.StoreUnavailable = true }), ""},
		"unchanged after a store rollback":    {newWorld(func(w *World) { w.StoreRollback = "it did" }), ""},
		"unchanged with an unreadable record": {newWorld(func(w *World) { w.DecodeError = "odd" }), ""},
		"unchanged without a record":          {newWorld(func(w *World) { w.RecordRev = 0 }), ""},
		"unchanged with a newer schema":       {newWorld(func(w *World) { w.Record.SchemaVersion = cluster.MaxSchemaVersion + 1 }), ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := LocalEndpointTarget(tt.world); got != tt.want {
				t.Errorf("got target %q, want %q", got, tt.want)
			}
			unannounced := tt.world
			unannounced.Announcement = PrimaryAnnouncement{}
			if got, want := Next(tt.world, testNow), Next(unannounced, testNow); !reflect.DeepEqual(got, want) {
				t.Errorf("the announcement changed the decision: got %+v, want %+v", got, want)
			}
		})
	}
}
