package decide

import (
	"fmt"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestStoreLeaderPolicy_ListsBetterLeadersInOrder(t *testing.T) {
	settings := cluster.Settings{Nodes: []cluster.Node{
		{Name: "a1", Site: "a", Role: cluster.DataRole}, {Name: "a2", Site: "a", Role: cluster.DataRole},
		{Name: "b1", Site: "b", Role: cluster.DataRole}, {Name: "w1", Site: "c", Role: cluster.WitnessRole},
	}}
	for name, tt := range map[string]struct {
		primary, leader                  cluster.NodeName
		hasSites, storeLease, isElecting bool
		want                             string
	}{
		"the primary prefers a witness":                {primary: "a1", leader: "a1", want: "[w1 a2 b1]"},
		"any other node remains the leader":            {primary: "a1", leader: "b1", want: "[]"},
		"the primary prefers its site":                 {primary: "a1", leader: "a1", hasSites: true, want: "[a2 w1 b1]"},
		"the other data centre gives up the role":      {primary: "a1", leader: "b1", hasSites: true, want: "[a2 w1]"},
		"the primary's site keeps the role":            {primary: "a1", leader: "a2", hasSites: true, want: "[]"},
		"a witness keeps it if the primary is alone":   {primary: "b1", leader: "w1", hasSites: true, want: "[]"},
		"the primary leads if the store grants leases": {primary: "a1", leader: "a2", hasSites: true, storeLease: true, want: "[a1]"},
		"the primary then keeps the role":              {primary: "a1", leader: "a1", hasSites: true, storeLease: true, want: "[]"},
		"no transfer during an election":               {primary: "a1", leader: "b1", hasSites: true, isElecting: true, want: "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := cluster.Settings{Nodes: slices.Clone(settings.Nodes)}
			if !tt.hasSites {
				for i := range s.Nodes {
					s.Nodes[i].Site = ""
				}
			}
			r := cluster.Record{Primary: tt.primary, Phase: cluster.PhaseSteady}
			if !tt.storeLease {
				r.Voters = settings.NodeNames()
			}
			if tt.isElecting {
				r.Phase = cluster.PhaseElecting
			}
			if got := fmt.Sprint(StoreLeaderPolicy{r, s}.BetterLeaders(tt.leader)); got != tt.want {
				t.Errorf("better leaders %s, want %s", got, tt.want)
			}
		})
	}
}
