package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestElection_ReportsLossRisks(t *testing.T) {
	for name, tt := range map[string]struct {
		world World
		want  []cluster.Reason
	}{
		"lossless": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), withPromise("db3", "0-1-100")), nil},
		"forced": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), editRecord(func(r *cluster.Record) { r.Force = true })),
			[]cluster.Reason{cluster.FailoverRequested}},
		"asynchronous": {newWorld(electingAfterDb1, withPromise("db2", "0-1-100"), asyncMode, inPhase(cluster.PhaseElecting, 2*time.Second)),
			[]cluster.Reason{cluster.Asynchronous}},
	} {
		out := Next(tt.world, testNow)
		var got []cluster.Reason
		for _, risk := range out.LossRisks {
			got = append(got, risk.Reason)
		}
		if out.Why != cluster.ElectionDecided || !slices.Equal(got, tt.want) {
			t.Errorf("%s: the outcome is %s with the risks %v, want %v", name, out.Why, got, tt.want)
		}
	}
}
