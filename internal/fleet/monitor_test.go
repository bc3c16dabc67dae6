package fleet_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/fleettest"
)

func TestMonitor_ShowsOldObservationAsUnknown(t *testing.T) {
	f := fleettest.New(t)
	f.Add("frozen", apitest.HealthyCluster()).Hang()
	f.Add("shop", apitest.HealthyCluster())
	all := fleet.New(fleet.Sources{File: f.WriteFile(), Timeout: time.Hour})
	defer all.Close()
	m, err := fleet.NewMonitor(t.Context(), all, fleet.Filter{}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	running.Go(func() { m.Run(ctx) })

	endpointtest.WaitUntil(t, "shop is observed while another cluster hangs", func() bool { return m.View(time.Now()).Observations[1].IsCurrent() })
	if _, isComplete := m.PrometheusTargets(fleet.Filter{}); isComplete {
		t.Error("the targets count as complete before every cluster was queried")
	}
	if s := m.View(time.Now().Add(m.MaxAge() + time.Second)).Observations[1].Summary(); s.Health != fleet.HealthUnknown || s.Primary != "" {
		t.Errorf("an old observation is shown as %+v", s)
	}
}
