package verify

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/compare"
)

func (f *fixture) requireBaselineAfterRestart(want string) {
	f.Helper()
	f.restart()
	if got := f.published.Load().summary.Baseline; got != want {
		f.Fatalf("the baseline is %q, want %q", got, want)
	}
}

func TestBaseline_ChangesWhenPrimaryServesWithoutGTIDs(t *testing.T) {
	withFixture(t, config.Verify{}, func(f *fixture) {
		f.record.Primary = "db2"
		var last string
		for _, f.own.Server.GTIDsDisabled = range []bool{true, false} {
			f.tick()
			now := f.published.Load().summary.Baseline
			if now == "" || now == last {
				f.Errorf("the baseline went from %q to %q", last, now)
			}
			last = now
		}
		f.requireBaselineAfterRestart(last)
	})
}

func TestBaseline_IsAdoptedOnlyByCompleteComparisonOrReclone(t *testing.T) {
	withFixture(t, config.Verify{}, func(f *fixture) {
		f.started(api.TriggerAdoption).finish(reportOf(compare.Equal))
		f.primary.Verification.Baseline = "a"
		f.tick()
		f.started(api.TriggerRepair).finish(reportOf(compare.SampleEqual))
		f.requireBaselineAfterRestart("")
		f.requireIdle(time.Hour)

		f.primary.Verification.Baseline = "b"
		f.tick()
		f.started(api.TriggerRepair).finish(reportOf(compare.Equal))
		f.requireBaselineAfterRestart("b")

		f.donor.Verification.Baseline = "a"
		f.rejoin("r1", cluster.RejoinReclone, "")
		f.requireBaselineAfterRestart("a")
	})
}

func TestBaseline_ChangesAfterIncompleteBinaryLog(t *testing.T) {
	for name, damage := range map[string]func(*cluster.ServerFact){
		"filter":        func(s *cluster.ServerFact) { s.Filters = []string{"binlog_ignore_db = app"} },
		"no binary log": func(s *cluster.ServerFact) { s.BinLog = false },
	} {
		withFixture(t, config.Verify{}, func(f *fixture) {
			f.record.Primary = "db2"
			healthy := f.own.Server
			for _, f.own.Server = range []cluster.ServerFact{{State: cluster.ServerUp, LoginError: "denied"}, healthy} {
				f.requireBaselineAfterRestart("")
			}
			damage(&f.own.Server)
			f.restart()
			during := f.published.Load().summary.Baseline
			f.own.Server = healthy
			f.restart()
			if now := f.published.Load().summary.Baseline; now == "" || now == during {
				f.Errorf("%s: the baseline went from %q to %q", name, during, now)
			}
		})
	}
}
