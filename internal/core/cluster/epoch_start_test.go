package cluster_test

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestEpochStartTime_ChangesOnlyWithTheEpoch(t *testing.T) {
	first := cluster.Record{Epoch: 4}.WithAuthorAndTime("db1", "10:00", cluster.Record{Epoch: 3})
	paused := first.WithAuthorAndTime("db2", "10:05", first)
	if paused.EpochStartTime() != "10:00" || paused.Since != "10:05" {
		t.Errorf("after a change within the epoch: %+v", paused)
	}
	byOlderAgent := paused
	byOlderAgent.Epoch, byOlderAgent.Since = 5, "10:10"
	if got := byOlderAgent.WithAuthorAndTime("db1", "10:15", byOlderAgent).EpochStartTime(); got != "10:10" {
		t.Errorf("an epoch that an older agent began at 10:10 is shown since %s", got)
	}
}
