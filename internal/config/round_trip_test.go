package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestAdviseForRoundTrip_RecommendsFastestTimingThatToleratesRoundTrip(t *testing.T) {
	for _, tt := range []struct {
		roundTrip time.Duration
		external  bool
		want      string
	}{
		{2 * time.Millisecond, false, "profile: fast"},
		{3 * time.Millisecond, false, "profile: balanced with timing.lease: 1.6s"},
		{50 * time.Millisecond, false, "profile: balanced with timing.lease: 1.6s"},
		{51 * time.Millisecond, false, "profile: wan"},
		{62 * time.Millisecond, true, "profile: balanced"},
		{150 * time.Millisecond, true, "profile: wan"},
		{150 * time.Millisecond, false, "profile: wan with store.heartbeat of at least 150ms and store.election of at least 1.5s"},
	} {
		if got := profileDefaults(ShortProfile, 0, tt.external).NetworkTiming().AdviseForRoundTrip(tt.roundTrip).Settings; got != tt.want {
			t.Errorf("%s, external store %t: got %s, want %s", tt.roundTrip, tt.external, got, tt.want)
		}
	}
}

func TestAdviseForRoundTrip_RecommendedTimingCausesNoFinding(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond} {
		best, settings := fastestTiming(roundTrip, false)
		c, found := Parse("baton.yaml", fmt.Appendf(nil, minimalConfig+"timing: {lease: %s}\n", best.Profile, best.Timing.Lease))
		if len(found) == 0 {
			found = c.CheckRoundTrip(roundTrip)
		}
		if len(found) > 0 {
			t.Errorf("%s at %s: %s", settings, roundTrip, found)
		}
	}
}

func TestCheckRoundTrip_WarnsAboutTimingThatDoesNotSuitLink(t *testing.T) {
	shortElection := profileDefaults(BalancedProfile, 0, false)
	shortElection.Store.Election = 250 * time.Millisecond
	for name, tt := range map[string]struct {
		config *Config
		millis time.Duration
		want   string
	}{
		"balanced at 20 ms": {profileDefaults(BalancedProfile, 0, false), 20, ""},
		"balanced in a LAN": {profileDefaults(BalancedProfile, 0, false), 1, ""},
		"wan at 80 ms":      {profileDefaults(WANProfile, 0, false), 80, ""},
		"wan at 20 ms": {profileDefaults(WANProfile, 0, false), 20,
			"the lease of 10s delays the replacement of a lost host by 8.4s more than necessary; use profile: balanced with timing.lease: 1.6s"},
		"fast at 30 ms": {profileDefaults(FastProfile, 0, false), 30,
			"is 30ms, but store.heartbeat allows only 20ms, so the store can time out and cause needless failovers; use profile: balanced"},
		"wan at 150 ms": {profileDefaults(WANProfile, 0, false), 150,
			"use profile: wan with store.heartbeat of at least 150ms"},
		"an override is too short": {shortElection, 30, "store.election allows only 25ms"},
	} {
		t.Run(name, func(t *testing.T) {
			found := tt.config.CheckRoundTrip(tt.millis * time.Millisecond)
			if got := found.String(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") || found.Err() != nil {
				t.Errorf("got %q, want a warning with %q", got, tt.want)
			}
		})
	}
}

func TestDescribeMissingWitnesses_SuggestsEnoughWitnessesForMajority(t *testing.T) {
	for want, nodes := range map[string]map[string]int{
		"a witness in site b and one in a third location":   {"a": 2, "b": 1},
		"2 witnesses in site b and one in a third location": {"a": 3, "b": 1},
		"a witness in a third location":                     {"a": 2, "b": 2},
		"2 witnesses outside site a":                        {"a": 3, "b": 1, "c": 1},
	} {
		if got := describeMissingWitnesses(nodes, "a"); got != want {
			t.Errorf("%v: got %q, want %q", nodes, got, want)
		}
	}
}
