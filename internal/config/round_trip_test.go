package config

import (
	"strings"
	"testing"
	"time"
)

func TestAdvise_RecommendsFastestProfileThatToleratesRoundTrip(t *testing.T) {
	for _, tt := range []struct {
		roundTrip time.Duration
		external  bool
		want      Profile
	}{
		{2 * time.Millisecond, false, FastProfile},
		{3 * time.Millisecond, false, BalancedProfile},
		{50 * time.Millisecond, false, BalancedProfile},
		{51 * time.Millisecond, false, WANProfile},
		{62 * time.Millisecond, true, BalancedProfile},
		{63 * time.Millisecond, true, WANProfile},
		{time.Second, false, WANProfile},
	} {
		if got := profileDefaults(ShortProfile, tt.external).NetworkTiming().Advise(tt.roundTrip).Profile; got != tt.want {
			t.Errorf("%s, external store %t: got %s, want %s", tt.roundTrip, tt.external, got, tt.want)
		}
	}
}

func TestCheckRoundTrip_WarnsAboutTimingThatDoesNotSuitLink(t *testing.T) {
	shortElection := profileDefaults(BalancedProfile, false)
	shortElection.Store.Election = 250 * time.Millisecond
	for name, tt := range map[string]struct {
		config *Config
		millis time.Duration
		want   string
	}{
		"balanced at 20 ms": {profileDefaults(BalancedProfile, false), 20, ""},
		"balanced in a LAN": {profileDefaults(BalancedProfile, false), 1, ""},
		"wan at 80 ms":      {profileDefaults(WANProfile, false), 80, ""},
		"wan at 20 ms": {profileDefaults(WANProfile, false), 20,
			"the lease of 10s is longer than necessary, and delays every failover after the loss of a host; profile: balanced replaces a lost host after about 2s"},
		"fast at 30 ms": {profileDefaults(FastProfile, false), 30,
			"is 30ms, but store.heartbeat allows only 20ms, so the store can time out and cause needless failovers; use profile: balanced"},
		"wan at 150 ms": {profileDefaults(WANProfile, false), 150,
			"use profile: wan, and store.heartbeat of at least 150ms, and store.election of at least 1.5s"},
		"an override is too short": {shortElection, 30, "remove store.election"},
	} {
		t.Run(name, func(t *testing.T) {
			found := tt.config.CheckRoundTrip(tt.millis * time.Millisecond)
			if got := found.String(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") || found.Err() != nil {
				t.Errorf("got %q, want a warning with %q", got, tt.want)
			}
		})
	}
}

func TestDescribeMissingWitnesses_GivesOtherSitesMajority(t *testing.T) {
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
