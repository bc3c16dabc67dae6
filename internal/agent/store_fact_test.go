package agent

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSummarizeStoreMembers_ListsMembersByNode(t *testing.T) {
	nodes := []config.Node{{Name: "db1", Address: netip.MustParseAddr("10.0.0.1")},
		{Name: "db2", Address: netip.MustParseAddr("10.0.0.2")}}
	got := summarizeStoreMembers(store.Status{
		Members: []store.Member{
			{Name: "db1"},
			{Name: "colocated", PeerURLs: []string{"https://10.0.0.2:2380"}, Err: errors.New("refused")},
			{Name: "balanced", PeerURLs: []string{"https://10.0.0.9:2380"}, Err: store.ErrNotAnEndpoint},
			{Name: "learner", Learner: true},
		},
		Alarms: []store.Alarm{{Member: "db1", Kind: "NOSPACE"}},
	}, nodes)
	want := cluster.StoreFact{Members: []cluster.NodeName{"db1", "db2", "balanced"}, Unreachable: []cluster.NodeName{"db2"},
		Alarm: "db1 raises NOSPACE"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
