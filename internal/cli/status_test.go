package cli

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func statusWithoutSites(s api.Snapshot) api.Status {
	st := api.NewStatus(s)
	for i := range st.Nodes {
		st.Nodes[i].Site = ""
	}
	st.Sites, st.Nodes[0].Gate, st.Nodes[0].Addresses = nil, "leased", []string{"192.168.100.150"}
	return st
}

func statusText(e *Env, st api.Status) string {
	var b strings.Builder
	e.printStatus(&b, st)
	return b.String()
}

func TestStatus_Fits80Columns(t *testing.T) {
	terminal := &Env{IsTerminal: true, noColor: true, width: func() int { return 80 }}
	text := statusText(&Env{}, statusWithoutSites(apitest.HealthyCluster())) + statusText(terminal, statusWithoutSites(apitest.ReplicasBroken()))
	for line := range strings.SplitSeq(text, "\n") {
		if line, _, _ = strings.Cut(line, "#"); len(line) > 80 { // a command keeps its comment on the same line
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}

func TestStatus_MarksOldReports(t *testing.T) {
	st := statusWithoutSites(apitest.HealthyCluster())
	former := &st.Nodes[1]
	former.Serving, former.ReadOnly, former.Addresses = st.Epoch-1, false, st.Nodes[0].Addresses
	st.Nodes[2].AgentAgeMS = new(int64(2500))
	want := `db1 +primary +writable .* now\ndb2 +\? +\? .* \? +900 ms ago\ndb3 +replica +read-only .* 2.50 s ago\n`
	if text := statusText(&Env{}, st); !regexp.MustCompile(want).MatchString(text) {
		t.Errorf("want %s:\n%s", want, text)
	}
}

func TestStatus_HasNoProtocolTerms(t *testing.T) {
	for _, s := range []api.Snapshot{apitest.BrokenCluster(), apitest.ReplicasBroken(), apitest.OneHostDown(), apitest.QuorumLost(), apitest.ObserveModeHealthy()} {
		if text := statusText(&Env{}, api.NewStatus(s)); regexp.MustCompile(`(?i)promise|ack.set|marker`).MatchString(text) {
			t.Errorf("the status has a term of the protocol:\n%s", text)
		}
	}
}

func TestVerdictTracker_WaitsUntilProblemsStopChanging(t *testing.T) {
	v := verdictTracker{settleTime: problemSettleTime}
	for _, step := range []struct {
		second   time.Duration
		snapshot api.Snapshot
		want     bool
	}{{0, apitest.OneHostDown(), false}, {2, apitest.ReplicasBroken(), false}, {4, apitest.ReplicasBroken(), false}, {5, apitest.ReplicasBroken(), true}, {6, apitest.HealthyCluster(), true}} {
		if got := v.isFinal(api.NewStatus(step.snapshot).Health, apitest.WallTime().Add(step.second*time.Second)); got != step.want {
			t.Errorf("second %d: final is %t", step.second, got)
		}
	}
}

func TestStatusWait_FailsOnlyWhileProblemsChange(t *testing.T) {
	for name, tt := range map[string]struct {
		timeout, changesFor, wantElapsed time.Duration
		wantTimeout                      bool
	}{
		"unchanged":         {time.Minute, 0, 3 * time.Second, false},
		"short wait":        {time.Second, 0, 0, false},
		"changing at first": {time.Minute, 10 * time.Second, 13 * time.Second, false},
		"always changing":   {time.Minute, time.Hour, time.Minute, true},
	} {
		testsuite.RunInVirtualTime(t, func(t *testing.T) {
			began := time.Now()
			_, timeoutErr, err := waitForStableStatus(t.Context(), func(context.Context) (api.Status, error) {
				s := apitest.HealthyCluster()
				s.Record.Paused = apitest.PausedWithPrimaryDown().Record.Paused
				if min(time.Since(began), tt.changesFor)/time.Second%2 == 1 {
					s.Record.Maintenance = []cluster.Maintenance{{Node: "db3"}}
				}
				return api.NewStatus(s), nil
			}, tt.timeout, api.DefaultMaxLag)
			if elapsed := time.Since(began).Truncate(time.Second); err != nil || (timeoutErr != nil) != tt.wantTimeout || elapsed != tt.wantElapsed {
				t.Errorf("%s: returned %v and %v after %s", name, timeoutErr, err, elapsed)
			}
		})
	}
}
