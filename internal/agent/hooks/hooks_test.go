package hooks

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

// hookFixture holds a node's hooks, their log, and what they report to the main loop.
type hookFixture struct {
	*Set
	log      bytes.Buffer
	verdicts chan [2]string
	// failed is the last reported failure text, or nil if nothing was reported yet.
	failed atomic.Pointer[string]
}

// timelineEvents returns a hook's events in the timeline.
func (h *hookFixture) timelineEvents(name string) string {
	part, _ := h.opts.Timeline.EpochTimeline(6)
	var lines []string
	for _, e := range part.Events {
		if e.Step == timeline.Step("hook "+name) {
			lines = append(lines, string(e.Outcome)+": "+e.Detail)
		}
	}
	return strings.Join(lines, "\n")
}

func newHookFixture(node cluster.NodeName, all ...config.Hook) *hookFixture {
	for i := range all {
		if all[i].Limit == 0 {
			all[i].Limit = time.Minute
		}
	}
	h := &hookFixture{verdicts: make(chan [2]string, 8)}
	h.Set = New(Options{Config: &config.Config{Node: node, Cluster: "shop", Mode: cluster.ModeActive, Hooks: all},
		Log:               slog.New(slog.NewTextHandler(&h.log, nil)),
		Timeline:          timeline.NewRecorder(timeline.Options{Node: node, Now: clock.Now}),
		OnVerdict:         func(request, why string) { h.verdicts <- [2]string{request, why} },
		OnFailuresChanged: func(which string) { h.failed.Store(&which) }})
	h.opts.Timeline.ObserveClusterRecord(cluster.Record{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db1"}, 60)
	return h
}

// drainQueues empties the queues and returns their events as strings.
func (h *hookFixture) drainQueues() []string {
	var all []string
	for _, one := range h.configuredHooks {
		for len(one.queue) > 0 {
			m := <-one.queue
			kind := "failover"
			if m.Planned {
				kind = "planned"
			}
			all = append(all, strings.Join([]string{m.Hook, m.When, string(m.Phase), string(m.From) + ">" + string(m.To), kind},
				" "))
		}
	}
	return all
}

func (h *hookFixture) start(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	h.Run(ctx, running.Go)
	t.Cleanup(func() { stop(); running.Wait() })
}

func everyPhase() []string { return []string{"steady", "handoff", "fencing", "electing", "promoting"} }

func TestHooks_AreQueuedWhenClusterPhaseChanges(t *testing.T) {
	planned := []cluster.Record{
		{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
		{Epoch: 6, Phase: cluster.PhaseHandoff, Primary: "db1", Candidate: "db2"},
		{Epoch: 7, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1", Planned: true},
		{Epoch: 7, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1", Planned: true,
			Detail: "nothing that matters here"},
		{Epoch: 7, Phase: cluster.PhaseSteady, Primary: "db2", Previous: "db1", Planned: true},
	}

	forced := []cluster.Record{
		{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
		{Epoch: 6, Phase: cluster.PhaseElecting, Previous: "db1"},
		{Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2", Previous: "db1"},
		{Epoch: 6, Phase: cluster.PhaseSteady, Primary: "db2", Previous: "db1"},
	}

	all := config.Hook{Name: "all", On: config.HookOnEveryNode, Before: everyPhase(), After: everyPhase()}
	old := config.Hook{Name: "old", On: config.HookOnOldPrimary, After: []string{"steady"}}
	fresh := config.Hook{Name: "new", On: config.HookOnNewPrimary, Before: []string{"steady", "electing"}}
	waits := config.Hook{Name: "waits", On: config.HookOnOldPrimary, Before: []string{"handoff"}, Wait: true}
	for name, tt := range map[string]struct {
		node    cluster.NodeName
		records []cluster.Record
		hooks   []config.Hook
		want    []string
	}{
		"switchover, on every node": {"db3", planned, []config.Hook{all}, []string{
			"all after steady db1>db2 planned", "all before handoff db1>db2 planned",
			"all after handoff db1>db2 planned", "all before promoting db1>db2 planned",
			"all after promoting db1>db2 planned", "all before steady db1>db2 planned",
		}},
		"failover, on every node": {"db3", forced, []config.Hook{all}, []string{
			"all after steady db1> failover", "all before electing db1> failover",
			"all after electing db1>db2 failover", "all before promoting db1>db2 failover",
			"all after promoting db1>db2 failover", "all before steady db1>db2 failover",
		}},
		"on the old primary": {"db1", forced, []config.Hook{old, fresh},
			[]string{"old after steady db1> failover"}},
		"on the new primary": {"db2", forced, []config.Hook{old, fresh},
			[]string{"new before steady db1>db2 failover"}},
		"a blocking hook is not run again at the handoff": {"db1", planned, []config.Hook{waits}, nil},
		"a starting agent runs no hooks":                  {"db1", planned[4:], []config.Hook{all}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHookFixture(tt.node, tt.hooks...)
			before := cluster.Record{}
			for _, r := range tt.records {
				h.OnClusterRecordChange(before, r)
				before = r
			}
			if diff := cmp.Diff(tt.want, h.drainQueues()); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestHooks_ReceiveEventAndRunIndependently(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out")
	h := newHookFixture("db1",
		config.Hook{Name: "hangs", On: config.HookOnEveryNode, Before: []string{"electing"}, Limit: 30 * time.Millisecond,
			Command: []string{"sh", "-c", "echo hunter2; exec sleep 1000"}},
		config.Hook{Name: "reporter", On: config.HookOnEveryNode, Before: []string{"electing"},
			Command: []string{"sh", "-c", `cat > ` + out + `; echo "$BATON_PHASE $BATON_FROM hunter2"`}},
		config.Hook{Name: "missing", On: config.HookOnEveryNode, Before: []string{"electing"}, Command: []string{"/no/such/hook"}})

	ended := make(chan error, 3)
	for i := range h.configuredHooks {
		one := h.configuredHooks[i]
		m := h.newEvent(one, "before", cluster.PhaseElecting,
			cluster.Record{Epoch: 6, Phase: cluster.PhaseElecting, Previous: "db1",
				Reason: cluster.LeaseExpired, Detail: "gone"}, false)
		m.done = func(err error) { ended <- err }
		h.enqueue(one, m)
	}

	h.start(t)
	for range 3 {
		<-ended
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	var got hookEvent
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	want := hookEvent{Cluster: "shop", Node: "db1", Hook: "reporter", When: "before", Phase: cluster.PhaseElecting, Epoch: 6,
		From: "db1", Cause: cluster.LeaseExpired, Detail: "gone"}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(hookEvent{}),
		cmp.FilterPath(func(p cmp.Path) bool { return p.String() == "done" }, cmp.Ignore())); diff != "" {
		t.Error(diff)
	}
}

func TestHookResult_IsReportedWithoutSecrets(t *testing.T) {
	for name, tt := range map[string]struct {
		command []string
		limit   time.Duration
		want    []string
	}{
		"succeeds": {[]string{"sh", "-c", "echo done with hunter2"}, time.Minute,
			[]string{"msg=\"a hook succeeded\"", `printed="done with (secret)"`, "hook=x", "phase=steady"}},
		"it fails": {[]string{"sh", "-c", "echo hunter2 is wrong >&2; exit 4"}, time.Minute,
			[]string{`msg="a hook failed"`, "exit status 4: output: (secret) is wrong"}},
		"it hangs": {[]string{"sleep", "1000"}, 20 * time.Millisecond,
			[]string{"the command timed out and was killed (limit 20ms)"}},
		"it is missing": {[]string{"/no/such/hook"}, time.Minute,
			[]string{"run /no/such/hook", "no such file or directory"}},
		"it is not executable": {[]string{"/etc/passwd"}, time.Minute, []string{"run /etc/passwd", "permission denied"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHookFixture("db1", config.Hook{Name: "x", Command: tt.command, Limit: tt.limit})
			h.runHook(runcmd.WithSecrets(t.Context(), func() []string { return []string{"hunter2"} }), h.configuredHooks[0], hookEvent{When: "before", Phase: cluster.PhaseSteady, Epoch: 6})
			for _, want := range tt.want {
				if !strings.Contains(h.log.String(), want) {
					t.Errorf("the log does not contain %s:\n%s", want, h.log.String())
				}
			}

			status, history := *h.failed.Load(), h.timelineEvents("x")
			if name == "succeeds" {
				if status != "" || history != "ok: before steady" {
					t.Errorf("the status is %q, the timeline %q", status, history)
				}
			} else {
				why := tt.want[len(tt.want)-1]
				if !strings.HasPrefix(status, "x, before steady of epoch 6: ") || !strings.Contains(status, why) {
					t.Errorf("the status is %q, want it to contain %q", status, why)
				}
				if !strings.HasPrefix(history, "failed: before steady: ") || !strings.Contains(history, why) {
					t.Errorf("the timeline has %q, want it to contain %q", history, why)
				}
				h.runHook(t.Context(), hook{Hook: config.Hook{Name: "x", Command: []string{"true"}, Limit: time.Minute}},
					hookEvent{When: "after", Phase: cluster.PhaseSteady, Epoch: 6})
				if status := *h.failed.Load(); status != "" {
					t.Errorf("after a successful run, the status is %q", status)
				}
			}

			if all := h.log.String() + status + history; strings.Contains(all, "hunter2") {
				t.Errorf("a password is shown:\n%s", all)
			}
		})
	}
}

func TestClearFailures_EndsTheFailureWithoutRunningTheHook(t *testing.T) {
	h := newHookFixture("db1", config.Hook{Name: "x", Command: []string{"false"}})
	fail := func() {
		h.runHook(t.Context(), h.configuredHooks[0], hookEvent{When: "after", Phase: cluster.PhaseSteady, Epoch: 6})
	}
	fail()
	runs := h.timelineEvents("x")
	if got := h.ClearFailures(); len(got) != 1 || !strings.HasPrefix(got[0], "x, after steady of epoch 6") || *h.failed.Load() != "" {
		t.Errorf("cleared %q, and the status is %q", got, *h.failed.Load())
	}
	if queued := h.drainQueues(); len(queued) > 0 || h.timelineEvents("x") != runs || len(h.ClearFailures()) > 0 {
		t.Errorf("queued %q, and the timeline has %q", queued, h.timelineEvents("x"))
	}
	if fail(); *h.failed.Load() == "" {
		t.Error("a later failure is not reported")
	}
}

func TestSwitchoverHooks_ReportVeto(t *testing.T) {
	hook := func(name, script string, veto bool) config.Hook {
		return config.Hook{Name: name, Command: []string{"sh", "-c", script}, On: config.HookOnOldPrimary,
			Before: []string{"handoff"}, Wait: true, Veto: veto}
	}
	for name, tt := range map[string]struct {
		hooks []config.Hook
		why   string
	}{
		"all hooks succeed":         {[]config.Hook{hook("a", "true", true), hook("b", "true", false)}, ""},
		"a hook without veto fails": {[]config.Hook{hook("a", "true", true), hook("b", "false", false)}, ""},
		"a hook vetoes with a reason": {[]config.Hook{hook("a", "echo a batch runs; exit 1", true),
			hook("b", "true", false)}, "the hook a vetoed it: run sh: exit status 1: output: a batch runs"},
		"a hook receives the old and new primary": {[]config.Hook{
			hook("a", `test "$BATON_FROM$BATON_TO$BATON_EPOCH" = db1db26`, true)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHookFixture("db1", append(tt.hooks, config.Hook{Name: "other", On: config.HookOnEveryNode, Before: []string{"handoff"},
				Command: []string{"false"}})...)
			h.start(t)
			h.startBlockingHooks("r1", cluster.Record{Epoch: 6, Phase: cluster.PhaseHandoff, Primary: "db1", Candidate: "db2"})
			if got := <-h.verdicts; got != [2]string{"r1", tt.why} {
				t.Errorf("got %q, want %q", got, tt.why)
			}
		})
	}
}

func TestHookQueue_IsBounded(t *testing.T) {
	h := newHookFixture("db1", config.Hook{Name: "x", On: config.HookOnEveryNode, Before: []string{"electing"}})
	for epoch := range cluster.Epoch(100) {
		h.OnClusterRecordChange(cluster.Record{Epoch: epoch + 1, Phase: cluster.PhaseSteady},
			cluster.Record{Epoch: epoch + 2, Phase: cluster.PhaseElecting})
	}
	if n := len(h.configuredHooks[0].queue); n != maxQueuedRuns || !strings.Contains(h.log.String(), "skipping a hook") {
		t.Errorf("%d runs are queued; the log:\n%s", n, h.log.String())
	}
}
