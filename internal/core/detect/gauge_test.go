package detect

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestThresholdTracker_AppliesHysteresis(t *testing.T) {
	type sample struct {
		at    int // seconds
		value float64
	}
	above := Threshold{Name: "connections", Description: " % are in use", Limit: 90, For: 20 * time.Second}
	below := Threshold{Name: "room", Description: " GB are free", Limit: 10, IsLowerBound: true, For: 20 * time.Second}
	for name, tt := range map[string]struct {
		threshold Threshold
		samples   []sample
		want      string // the detail of the breach; empty if there is no breach
	}{
		"nothing was measured": {above, nil, ""},
		"below the limit":      {above, []sample{{0, 50}, {60, 50}}, ""},
		"exactly at the limit": {above, []sample{{0, 90}, {60, 90}}, ""},
		"exceeded too briefly": {above, []sample{{0, 95}, {19, 95}}, ""},
		"exceeded long enough": {above, []sample{{0, 95}, {10, 99}, {20, 96}},
			"connections: 96 % are in use, above 90 for 20s"},
		"one good value restarts the timer": {above, []sample{{0, 95}, {10, 80}, {12, 95}, {31, 95}}, ""},
		"the detail stays the same": {above, []sample{{0, 95}, {20, 96}, {40, 99}},
			"connections: 96 % are in use, above 90 for 20s"},
		"the breach continues just below the limit": {above, []sample{{0, 95}, {20, 96}, {40, 85}, {90, 85}},
			"connections: 96 % are in use, above 90 for 20s"},
		"recovered too briefly": {above, []sample{{0, 95}, {20, 96}, {40, 50}, {44, 50}},
			"connections: 96 % are in use, above 90 for 20s"},
		"recovered long enough": {above, []sample{{0, 95}, {20, 96}, {40, 50}, {45, 50}}, ""},
		"an interrupted recovery restarts": {above, []sample{{0, 95}, {20, 96}, {40, 50}, {43, 85}, {46, 50}, {50, 50}},
			"connections: 96 % are in use, above 90 for 20s"},
		"lower limit breached":            {below, []sample{{0, 4.5}, {20, 3.5}}, "room: 3.5 GB are free, below 10 for 20s"},
		"lower limit not breached":        {below, []sample{{0, 40}, {20, 30}}, ""},
		"a zero limit disables the check": {Threshold{Name: "cpu"}, []sample{{0, 100}, {1000, 100}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var g ThresholdTracker
			for _, l := range tt.samples {
				g = g.Observe(l.value, cluster.Instant(time.Hour+time.Duration(l.at)*time.Second), tt.threshold)
			}
			got := ""
			if s := g.CurrentBreach(tt.threshold); s != nil {
				got = s.Detail
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
