package decide

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// With an external store, a lost node that returns publishes its state with the old settings.
func TestFailover_IsNotBlockedBySupersededNode(t *testing.T) {
	for name, tt := range map[string]struct {
		epoch cluster.Epoch
		want  cluster.Reason
	}{
		"a superseded node is ignored":          {cluster.Generation(1).StartEpoch(), cluster.LeaseExpired},
		"any other unknown node blocks":         {5, cluster.ConfigDiffers},
		"an unknown node without a record, too": {0, cluster.ConfigDiffers},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(withLeaseAge(time.Hour))
			lost := w.Facts["db3"]
			lost.Value = cluster.Fact{Node: "a1", Epoch: tt.epoch, ConfigHash: "c2"}
			w.Facts["a1"] = lost
			if got := Next(w, testNow); got.Why != tt.want {
				t.Errorf("the reason is %q (%s), want %q", got.Why, got.Detail, tt.want)
			}
		})
	}
}
