package reconcile

import (
	"reflect"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

func TestPlanCommitDelay_KeepsOperatorSettings(t *testing.T) {
	type settings = cluster.GroupCommitSettings
	const ms = time.Millisecond
	own := settings{Wait: ms, Count: 5}
	delayed := func(d time.Duration) settings { return settings{Wait: d, Count: cluster.MaxGroupCommitCount} }
	saved := func(waits ...time.Duration) *SavedGroupCommitSettings {
		return &SavedGroupCommitSettings{Original: own, Waits: waits}
	}
	for name, tt := range map[string]struct {
		saved    *SavedGroupCommitSettings
		current  settings
		delay    time.Duration
		want     settings
		wantSave *SavedGroupCommitSettings
	}{
		"first delay, in whole microseconds": {nil, own, 4*ms + 1, delayed(4 * ms), saved(4 * ms)},
		"second delay":                       {saved(4 * ms), delayed(4 * ms), 8 * ms, delayed(8 * ms), saved(4*ms, 8*ms)},
		"restore":                            {saved(4 * ms), delayed(4 * ms), 0, own, nil},
		"the last delay was never set":       {saved(4*ms, 8*ms), delayed(4 * ms), 0, own, nil},
		"the operator set another wait":      {saved(4 * ms), delayed(3 * ms), 0, settings{Wait: 3 * ms, Count: 5}, nil},
		"the server restarted":               {saved(4 * ms), settings{}, 0, settings{}, nil},
	} {
		if got, save := PlanCommitDelay(tt.saved, tt.current, tt.delay); got != tt.want || !reflect.DeepEqual(save, tt.wantSave) {
			t.Errorf("%s: sets %+v and saves %+v, want %+v and %+v", name, got, save, tt.want, tt.wantSave)
		}
	}
}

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
