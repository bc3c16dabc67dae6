package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestMayDelayCommits_OnlyWhileItsSwitchoverCanSucceed(t *testing.T) {
	handoff := func(request string) func(*CommitDelayInput) {
		return func(in *CommitDelayInput) {
			in.Record.Phase, in.Record.Request, in.IsRequestPending = cluster.PhaseHandoff, request, false
		}
	}
	for name, tt := range map[string]struct {
		edit func(*CommitDelayInput)
		want bool
	}{
		"waiting for the candidate": {func(*CommitDelayInput) {}, true},
		"its handoff":               {handoff("s1"), true},
		"another handoff":           {handoff("s2"), false},
		"without the flag":          {func(in *CommitDelayInput) { in.CatchUp.SlowWriters = false }, false},
		"candidate too slow":        {func(in *CommitDelayInput) { in.CatchUp.Refusal = "too slow" }, false},
		"request withdrawn":         {func(in *CommitDelayInput) { in.IsRequestPending = false }, false},
		"replica":                   {func(in *CommitDelayInput) { in.Record.Primary = "db2" }, false},
		"failover":                  {func(in *CommitDelayInput) { in.Record.Phase = cluster.PhaseFencing }, false},
		"agent stops":               {func(in *CommitDelayInput) { in.ShuttingDown = true }, false},
		"store unavailable":         {func(in *CommitDelayInput) { in.StoreUnavailable = true }, false},
	} {
		in := CommitDelayInput{Self: "db1", Record: cluster.Record{Primary: "db1", Phase: cluster.PhaseSteady},
			CatchUp: cluster.CatchUpState{Request: "s1", SlowWriters: true}, IsRequestPending: true}
		tt.edit(&in)
		if got := MayDelayCommits(in); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
