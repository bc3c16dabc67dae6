package netcheck

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A link is lost after 750 ms and 3 failed checks, and recovers after 2 successful checks. Each
// check takes 10 ms.
func TestLinkHealthTracker_DetectsNetworkLossAndRecovery(t *testing.T) {
	type check struct {
		at      int // ms
		healthy bool
	}
	bad := func(at ...int) (all []check) {
		for _, ms := range at {
			all = append(all, check{ms, false})
		}
		return all
	}

	for name, tt := range map[string]struct {
		checks     []check
		lost       bool
		recovering bool // recovered but not trusted yet
	}{
		"no checks":                         {nil, false, false},
		"healthy link":                      {[]check{{0, true}, {250, true}}, false, false},
		"one failed check":                  {bad(0), false, false},
		"bad for the limit, but only twice": {bad(0, 900), false, false},
		"often bad, but not for the limit":  {bad(0, 50, 100, 150, 700), false, false},
		"bad for the limit":                 {bad(0, 50, 100, 740), true, true},
		"brief outage that ends within the limit": {
			append(bad(0, 50, 100, 600), check{650, true}, check{700, false}, check{800, false}), false, false},
		"brief outage, then healthy": {append(bad(0, 50, 100, 600), check{650, true}), false, false},
		"lost, and good once":        {append(bad(0, 400, 800), check{850, true}), true, true},
		"lost, and good twice": {
			append(bad(0, 400, 800), check{850, true}, check{900, true}), false, true},
		"lost, and good for nearly the limit": {
			append(bad(0, 400, 800), check{850, true}, check{900, true}, check{1580, true}), false, true},
		"lost, and good for the limit": {
			append(bad(0, 400, 800), check{850, true}, check{900, true}, check{1590, true}), false, false},
		"lost, good once for the limit": {append(bad(0, 400, 800), check{1600, true}), true, true},
		"lost, good once, and bad again": {
			append(bad(0, 400, 800), check{850, true}, check{900, false}), true, true},
		"lost, recovered, and failing again": {
			append(bad(0, 400, 800), check{850, true}, check{900, true}, check{950, false}, check{1000, true}, check{1590, true}),
			false, true},
		"the limit counts from the start of the first check": {bad(1, 2, 741), true, true},
	} {
		t.Run(name, func(t *testing.T) {
			var track linkHealthTracker
			for _, l := range tt.checks {
				began := cluster.Instant(0).Add(time.Duration(l.at+1) * time.Millisecond)
				track.recordCheck(l.healthy, began, began.Add(10*time.Millisecond), 750*time.Millisecond, 3, 2)
			}
			if track.isLost != tt.lost {
				t.Errorf("lost: %t, want %t", track.isLost, tt.lost)
			}
			if track.recovering != tt.recovering {
				t.Errorf("recovering: %t, want %t", track.recovering, tt.recovering)
			}
			if n := len(tt.checks); n > 0 && (track.state() == cluster.HealthUp) != (tt.checks[n-1].healthy && !tt.lost && !tt.recovering) {
				t.Errorf("state %s after a last check with healthy = %t", track.state(), tt.checks[n-1].healthy)
			}
		})
	}
}

func TestWorstState_CombinesAllTrackedNetworks(t *testing.T) {
	up, suspect := cluster.HealthResult{State: cluster.HealthUp},
		cluster.HealthResult{State: cluster.HealthSuspect, Evidence: "eth2 is slow"}
	down := cluster.HealthResult{State: cluster.HealthDown, Evidence: "eth1 has no carrier"}
	for name, tt := range map[string]struct {
		all  []cluster.HealthResult
		want cluster.HealthResult
	}{
		"not checked yet": {[]cluster.HealthResult{{}, {}}, cluster.HealthResult{}},
		"all are healthy": {[]cluster.HealthResult{up, up}, up},
		"one is suspect":  {[]cluster.HealthResult{up, suspect}, suspect},
		"one is down":     {[]cluster.HealthResult{down, suspect, up}, down},
		"two are down": {[]cluster.HealthResult{down, down},
			cluster.HealthResult{State: cluster.HealthDown, Evidence: "eth1 has no carrier; eth1 has no carrier"}},
		"one is not checked yet": {[]cluster.HealthResult{up, {}}, up},
	} {
		if got := worstState(tt.all); got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}
