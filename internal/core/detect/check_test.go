package detect

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/baton-db/baton/internal/core/cluster"
)

const checkSecond = cluster.Instant(time.Second)

func TestCheckTracker_AppliesFailureAndSuccessThresholds(t *testing.T) {
	outcomes := map[rune]cluster.CheckState{'+': cluster.CheckPassing, '-': cluster.CheckFailing, '?': cluster.CheckInconclusive}
	for runs, want := range map[string]cluster.CheckState{
		"": cluster.CheckPending, "+": cluster.CheckPassing, "-": cluster.CheckSuspect, "--": cluster.CheckSuspect,
		"---": cluster.CheckFailing, "--+": cluster.CheckPassing, "--+--": cluster.CheckSuspect,
		"---+": cluster.CheckFailing, "---++": cluster.CheckPassing, "---+-": cluster.CheckFailing, "---+-+": cluster.CheckFailing,
		"---?": cluster.CheckInconclusive, "--?-": cluster.CheckSuspect,
	} {
		tracker := NewCheckTracker("page", CheckLimits{Every: time.Second, Fall: 3, Rise: 2})
		for i, run := range runs {
			tracker = tracker.Observe(outcomes[run], "status 503", cluster.Instant(i+1)*checkSecond)
		}
		got := tracker.Result()
		if got.State != want || (got.Failures > 0) != strings.HasSuffix(runs, "-") {
			t.Errorf("after the runs %q: got %+v, want the state %s", runs, got, want)
		}
	}
}

func TestCheckTracker_RateLimitsUpdatesOfCheckOutput(t *testing.T) {
	tracker, changes := NewCheckTracker("script", CheckLimits{Every: time.Second, Fall: 1, Rise: 1}), 0
	for i := range 30 {
		before := tracker.Result()
		if tracker = tracker.Observe(cluster.CheckFailing, fmt.Sprint("run ", i), cluster.Instant(i+1)*checkSecond); tracker.Result() != before {
			changes++
		}
	}
	if got := tracker.Result(); changes != 3 || got.Detail != "run 20" || got.Failures != 21 {
		t.Errorf("the result changed %d times in 30 s and is %+v, want a change every 10 s", changes, got)
	}
}

func TestCheckTracker_TruncatesLongDetailText(t *testing.T) {
	got := NewCheckTracker("script", CheckLimits{Fall: 1}).Observe(cluster.CheckFailing, strings.Repeat("错", 1<<10), checkSecond).Result().Detail
	if got == "" || len(got) > maxCheckDetail || !utf8.ValidString(got) {
		t.Errorf("the detail has %d bytes: %q", len(got), got)
	}
}

func TestFlapDetector_RequiredHealthyTimeGrowsAndResets(t *testing.T) {
	var d FlapDetector
	now := checkSecond
	failOnce := func() {
		d = d.Observe(true, now).Observe(true, now+checkSecond).Observe(false, now+2*checkSecond)
		now += 3 * checkSecond
	}
	for i, want := range []time.Duration{0, 0, 10, 20, 40, 80, 160, 300, 300} {
		if failOnce(); d.RequiredHealthyDuration(now) != want*time.Second {
			t.Fatalf("after failure %d, the hold time is %s, want %s", i+1, d.RequiredHealthyDuration(now), want*time.Second)
		}
	}
	if now = now.Add(maxFlapHold); d.RequiredHealthyDuration(now) != 0 {
		t.Errorf("the node is still flapping after it has passed for the hold time")
	}
	if failOnce(); d.RequiredHealthyDuration(now) != maxFlapHold {
		t.Errorf("the earlier failures were forgotten too soon: the hold time is %s", d.RequiredHealthyDuration(now))
	}
	now = now.Add(flapMemory)
	d = d.Observe(false, now)
	if failOnce(); d.RequiredHealthyDuration(now) != 0 {
		t.Errorf("failures from before a long healthy period still count: the hold time is %s", d.RequiredHealthyDuration(now))
	}
}
