package node

import (
	"maps"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestRecordRoundTrip_PublishesShortestRecentRoundTripToOtherSites(t *testing.T) {
	var n Node
	n.Self, n.Settings.Nodes = "a1", []cluster.Node{{Name: "a1", Site: "a"}, {Name: "a2", Site: "a"}, {Name: "b1", Site: "b"}}
	record := func(want time.Duration, samples ...time.Duration) {
		t.Helper()
		for _, took := range samples {
			n.RecordRoundTrip("a2", time.Millisecond)
			n.RecordRoundTrip("b1", took*time.Millisecond)
		}
		if got := n.links.roundTrips.published; !maps.Equal(got, map[cluster.NodeName]time.Duration{"b1": want * time.Millisecond}) {
			t.Errorf("after %d: published %v, want only b1 with %d ms", samples, got, want)
		}
	}
	record(20, 90, 20, 300)
	record(20, 19)
	record(20, 40, 40, 40, 40, 40, 40, 40, 40, 40)
	record(40, 40)
}
