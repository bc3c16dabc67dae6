package api_test

import (
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSettled(t *testing.T) {
	shop := api.StatusOf(apitest.Shop())
	with := func(change func(*api.Status)) api.Status {
		s := shop
		s.Nodes = append([]api.Row(nil), shop.Nodes...)
		change(&s)
		return s
	}

	for name, tt := range map[string]struct {
		status api.Status
		want   bool
	}{
		"all is well":                      {shop, true},
		"an election":                      {api.StatusOf(apitest.Broken()), false},
		"a server that follows nobody":     {with(func(s *api.Status) { s.Nodes[1].Part = api.IsAlone }), false},
		"a replica that hears nothing":     {with(func(s *api.Status) { s.Nodes[1].Receiving = false }), false},
		"a copy of data is under way":      {with(func(s *api.Status) { s.Rejoin = &api.RejoinStatus{} }), false},
		"a member of the store is missing": {with(func(s *api.Status) { s.Store.Members, s.Store.Healthy = 3, 2 }), false},
		"the store does not answer":        {with(func(s *api.Status) { s.Store.Silent = true }), false},
		"all only observe": {with(func(s *api.Status) {
			s.Known, s.Phase, s.Mode, s.Nodes[0].Part = false, "", cluster.ModeObserve, api.IsAlone
		}), true},
		"one of them is not heard of": {with(func(s *api.Status) {
			s.Known, s.Phase, s.Mode, s.Nodes[0].Part = false, "", cluster.ModeObserve, api.IsSilent
		}), false},
		"nobody has decided anything yet": {with(func(s *api.Status) { s.Known, s.Phase = false, "" }), false},
	} {
		if got := tt.status.Settled(); got != tt.want {
			t.Errorf("%s: settled %v, want %v", name, got, tt.want)
		}
	}
}
