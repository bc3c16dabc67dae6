package node

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/reconcile"
)

func TestCatchUpProgress_IsPublishedUntilRequestEnds(t *testing.T) {
	const progress = "db2 has 15000 transactions still to apply"
	request := cluster.Request{ID: "r", Kind: cluster.RequestSwitchover}
	refused := request
	refused.Refused = "no progress"

	for name, tt := range map[string]struct {
		refusal, wantDetail string
		endRequest          func(*ClusterCache)
	}{
		"stalled candidate": {refused.Refused, progress, func(c *ClusterCache) { c.UpdateRequest(refused, 3, 0) }},
		"caught up":         {"", "db2 has caught up", func(c *ClusterCache) { c.DeleteRequest(request.ID) }},
	} {
		t.Run(name, func(t *testing.T) {
			n := New(Identity{Self: "db1"}, Configuration{}, SavedState{})
			n.ReceiveRecord(cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"}, 1, 0)
			n.Cache.UpdateRequest(request, 2, 0)
			n.CatchUp = cluster.CatchUpState{Request: request.ID, Candidate: "db2"}
			n.SetProgress(progress)

			n.recordCatchUpResult(reconcile.Step{RequestID: request.ID, Node: "db2"}, tt.refusal)
			want := cluster.CatchUpProgress{Request: request.ID, Detail: tt.wantDetail}
			if got := n.switchoverCatchUpProgress(); got == nil || *got != want {
				t.Errorf("published %+v while the request is pending, want %+v", got, want)
			}

			tt.endRequest(&n.Cache)
			if got := n.switchoverCatchUpProgress(); got != nil {
				t.Errorf("published %+v after the request has ended", got)
			}
		})
	}
}
