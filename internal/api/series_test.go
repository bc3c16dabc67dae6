package api_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// snapshotAfter returns a cluster whose primary has committed 50 transactions per second for the given time.
func snapshotAfter(elapsed time.Duration, primary cluster.NodeName) api.Snapshot {
	s := apitest.HealthyCluster()
	s.Record.Primary, s.Wall, s.WorldAt = primary, s.Wall.Add(elapsed), s.WorldAt.Add(elapsed)
	f := s.Facts[primary]
	f.Age, f.Value.Connections = 0, new(7)
	f.Value.Server.Executed = gtid.MustParse(fmt.Sprintf("0-1-%d", 5000+50*elapsed/time.Second))
	s.Facts[primary] = f
	return s
}

func TestLoadSeries_KeepsOneHourAcrossFailoverAndRestart(t *testing.T) {
	var survivor, restarted api.SeriesRecorder
	const end = 2 * time.Hour
	for elapsed := time.Duration(0); elapsed <= end; elapsed += 5 * time.Second {
		primary := cluster.NodeName("db1")
		if elapsed >= end-time.Minute {
			primary = "db2"
		}
		survivor.Observe(snapshotAfter(elapsed, primary))
	}
	s := snapshotAfter(end, "db2")
	s.WorldAt, s.Wall = cluster.Instant(time.Second), s.Wall.Add(time.Hour) // the host has rebooted, and its clock is wrong
	restarted.Observe(s)
	restarted.Prepend(survivor.Series())

	for name, got := range map[string]api.Series{"survivor": survivor.Series(), "restarted": restarted.Series()} {
		if len(got.Samples) != 360 || !got.Samples[359].At.Equal(got.At) {
			t.Fatalf("%s: %d samples", name, len(got.Samples))
		}
		for _, sample := range got.Samples[:359] {
			if *sample.WriteRate != 50 || *sample.Connections != 7 || sample.LagSeconds["db3"] != 0.9 {
				t.Fatalf("%s: got %+v with the rate %v", name, sample, *sample.WriteRate)
			}
		}
		if len(got.Switches) != 1 || got.Switches[0].From != "db1" || got.At.Sub(got.Switches[0].At) != time.Minute {
			t.Errorf("%s: got the marks %+v", name, got.Switches)
		}
	}
}

func TestLoadSeries_HasGapWhilePrimaryIsUnreachable(t *testing.T) {
	var r api.SeriesRecorder
	r.Observe(apitest.PausedWithPrimaryDown())
	if got := r.Series().Samples[0]; got.Connections != nil || got.WriteRate != nil || len(got.LagSeconds) > 0 {
		t.Errorf("got %+v", got)
	}
}
