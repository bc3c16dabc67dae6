package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestChooseDonor_AvoidsLaggingAndIncompleteReplicas(t *testing.T) {
	lag := func(d time.Duration) worldOption {
		return func(w *World) { w.Lags = map[cluster.NodeName]cluster.Lag{"db2": {Known: true, Time: d}} }
	}
	for name, tt := range map[string]struct {
		change worldOption
		want   cluster.NodeName
	}{
		"normal lag":     {lag(time.Second), "db2"},
		"high lag":       {lag(4 * time.Second), "db3"},
		"a filter":       {editFact("db2", func(f *cluster.Fact) { f.Server.Filters = []string{"replicate_do_db = a"} }), "db3"},
		"different data": {editFact("db2", func(f *cluster.Fact) { f.Conditions = []cluster.Condition{{Reason: cluster.DataDiffers}} }), "db3"},
	} {
		if got, _, refusal := newWorld(tt.change).chooseDonor(cluster.Request{Node: "db4"}, testNow); got != tt.want {
			t.Errorf("%s: the donor is %q (%s), want %s", name, got, refusal, tt.want)
		}
	}
}
