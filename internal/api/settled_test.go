package api_test

import (
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestStatus_IsSettled(t *testing.T) {
	shop := api.NewStatus(apitest.HealthyCluster())
	with := func(change func(*api.Status)) api.Status {
		s := shop
		s.Nodes = append([]api.NodeStatus(nil), shop.Nodes...)
		change(&s)
		return s
	}

	for name, tt := range map[string]struct {
		status api.Status
		want   bool
	}{
		"healthy cluster":                       {shop, true},
		"an election":                           {api.NewStatus(apitest.BrokenCluster()), false},
		"a server without a replication source": {with(func(s *api.Status) { s.Nodes[1].Part = api.RoleStandalone }), false},
		"a replica that is not receiving":       {with(func(s *api.Status) { s.Nodes[1].Receiving = false }), false},
		"a rejoin in progress":                  {with(func(s *api.Status) { s.Rejoin = &api.RejoinStatus{} }), false},
		"a member of the store is missing":      {with(func(s *api.Status) { s.Store.Members, s.Store.Healthy = 3, 2 }), false},
		"the store is unreachable":              {with(func(s *api.Status) { s.Store.Unreachable = true }), false},
		"observe mode": {with(func(s *api.Status) {
			s.HasRecord, s.Phase, s.Mode, s.Nodes[0].Part = false, "", cluster.ModeObserve, api.RoleStandalone
		}), true},
		"observe mode with an unreachable agent": {with(func(s *api.Status) {
			s.HasRecord, s.Phase, s.Mode, s.Nodes[0].Part = false, "", cluster.ModeObserve, api.RoleUnreachable
		}), false},
		"no record yet": {with(func(s *api.Status) { s.HasRecord, s.Phase = false, "" }), false},
	} {
		if got := tt.status.IsSettled(); got != tt.want {
			t.Errorf("%s: settled %v, want %v", name, got, tt.want)
		}
	}
}
