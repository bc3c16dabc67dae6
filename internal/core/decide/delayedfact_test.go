package decide

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// db1's agent fenced itself and was killed. Its report was still in flight when the next agent took
// the lease. The report is newer than the latest renewal, but is no evidence about the new agent.
func TestFenceReport_IsIgnoredIfSentByPreviousAgentProcess(t *testing.T) {
	word := func(agent string) worldOption {
		return func(w *World) {
			editFact("db1", func(f *cluster.Fact) { f.Agent, f.FencedEpoch = agent, 5 })(w)
			s := w.Facts["db1"]
			s.Rev = w.Lease.Rev + 1
			w.Facts["db1"] = s
		}
	}

	fencing := func(w *World) {
		electingAfterDb1(w)
		w.Record.Phase = cluster.PhaseFencing
	}
	for name, tt := range map[string]struct {
		w    World
		acts bool
	}{
		"the renewing agent resigns":                   {newWorld(word("a-db1")), true},
		"an earlier agent resigned":                    {newWorld(word("earlier")), false},
		"the renewing agent reports that it is fenced": {newWorld(fencing, word("a-db1")), true},
		"an earlier agent reported that it is fenced":  {newWorld(fencing, word("earlier")), false},
		"the lease is from a version without agent IDs": {
			newWorld(word("earlier"), func(w *World) { w.Lease.Agent = "" }), true},
		"another node holds the lease": {
			newWorld(fencing, word("earlier"), func(w *World) { w.Lease.Holder = "db3" }), true},
	} {
		t.Run(name, func(t *testing.T) {
			if out := Next(tt.w, testNow); (out.Next != nil) != tt.acts {
				t.Errorf("got %+v", out)
			}
		})
	}
}
