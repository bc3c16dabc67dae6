package reconcile

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The old primary of a switchover has two VIPs in site a.
func TestPlanVIPRelease_WaitsUntilNewPrimaryHasAllVIPsOfItsSite(t *testing.T) {
	for name, tt := range map[string]struct {
		vipsInSiteB, bound int
		wantRelease        bool
	}{
		"the new site has fewer VIPs": {1, 1, true},
		"the new site has no VIP":     {0, 0, true},
		"a VIP is not bound yet":      {3, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Self: "a1", Record: cluster.Record{Epoch: 6, Primary: "b1"},
				Settings: cluster.Settings{Lease: time.Second, Grace: time.Second, Nodes: []cluster.Node{{Name: "a1", Site: "a"}, {Name: "b1", Site: "b"}}},
				Host:     Host{AddressCount: 2, BoundCount: 2, ARPSilenced: true, AddressCountBySite: map[string]int{"a": 2, "b": tt.vipsInSiteB}},
				Peers:    map[cluster.NodeName]cluster.Fact{"b1": {ServingEpoch: 6, Addresses: slices.Repeat([]string{"10.2.0.50"}, tt.bound)}}}
			var plan Plan
			planVIPRelease(in, &plan)
			if releases := len(plan.Steps) == 1 && plan.Steps[0].StepKind == StepReleaseAddresses; releases != tt.wantRelease {
				t.Errorf("the old primary releases its VIPs: %t, want %t", releases, tt.wantRelease)
			}
		})
	}
}
