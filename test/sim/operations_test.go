package sim

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestRun_InvariantsHoldAcrossOperations runs every operation six times on each flavor. make sim runs more.
func TestRun_InvariantsHoldAcrossOperations(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	sums := map[string]*Summary{flavor.MariaDB: {}, flavor.MySQL: {}}
	for seed := range uint64(6 * 2 * len(operations)) {
		r := Run(Options{Seed: seed, Operations: true})
		sums[r.Flavor].Add(r)
		if r.Violation != "" {
			t.Errorf("%s", FormatFailure(r, 60))
		}
	}
	var both Summary
	for name, sum := range sums {
		for _, o := range operations {
			if len(sum.Coverage[o.name]) == 0 {
				t.Errorf("%s never ran on %s", o.name, name)
			}
		}
		assertReached(t, name, sum, RewindCompleted, RecloneCompleted, PrimaryReset, NodeRemoved)
		both.Add(Result{Reached: sum.Reached})
	}
	assertReached(t, flavor.MySQL, sums[flavor.MySQL], ReplicaReset, ConfirmedByShutdown, RelayLogLost, PromotedWithTwoAcks, GTIDAdopted)
	assertReached(t, "either flavor", &both, RemovalRefused, forecastChecked(cluster.LossNoChange), forecastChecked(cluster.LossCommitsStall),
		forecastChecked(cluster.LossFailover), forecastChecked(cluster.LossNeedsOperator))
}

// TestRun_WriteOnReplicaRegressions runs seeds that have found bugs. Mutants restore those bugs.
func TestRun_WriteOnReplicaRegressions(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a MySQL election does not require the write":                  15,
		"a MariaDB replica does not replicate past the winner's write": 36,
	} {
		t.Run(name, func(t *testing.T) {
			r := Run(Options{Seed: seed, Operations: true})
			if len(r.Coverage[StrayWrite]) == 0 {
				t.Errorf("seed %d no longer writes on a replica: %s", seed, r.Description)
			}
			if r.Violation != "" {
				t.Errorf("%s", FormatFailure(r, 60))
			}
		})
	}
}

// In this seed, the server crashes after its node has entered maintenance for the removal.
func TestRun_NodeWithStoppedServerIsRemoved(t *testing.T) {
	if r := Run(Options{Seed: 471, Operations: true}); r.Violation != "" || r.Reached[NodeRemoved] == 0 {
		t.Errorf("the removal failed: %s", FormatFailure(r, 60))
	}
}

func assertReached(t *testing.T, servers string, sum *Summary, situations ...Situation) {
	t.Helper()
	for _, s := range situations {
		if sum.Reached[s] == 0 {
			t.Errorf("no seed on %s reached the situation %q", servers, s)
		}
	}
}
