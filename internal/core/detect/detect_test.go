package detect

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Short names keep each scenario step compact.
const (
	ms = time.Millisecond

	unknown = cluster.HealthUnknown
	up      = cluster.HealthUp
	suspect = cluster.HealthSuspect
	down    = cluster.HealthDown
)

// testLimits are the limits of the profile fast. The observer's loop runs every 100 ms.
var testLimits = HealthCheckLimits{Normal: time.Second, Suspect: 250 * ms, Critical: 100 * ms, HangTimeout: time.Second,
	SlowAfter: 250 * ms, MaxObserverDelay: 150 * ms}

// scenarioStep is one step of a scenario: its time, its action, and the expected state afterwards.
type scenarioStep struct {
	at   time.Duration
	what func(HealthTracker, cluster.Instant) HealthTracker
	want cluster.HealthState
}

// scenarioStart is the start time of all scenarios, so that no instant is zero.
const scenarioStart = cluster.Instant(time.Hour)

func startProbe(t HealthTracker, now cluster.Instant) HealthTracker { return t.ProbeStarted(now, 0) }
func startBlockingProbe(t HealthTracker, now cluster.Instant) HealthTracker {
	return t.ProbeStarted(now, 500*ms)
}
func tickOnce(t HealthTracker, now cluster.Instant) HealthTracker { return t.Tick(now) }

func startLongProbe(t HealthTracker, now cluster.Instant) HealthTracker {
	return t.ProbeStarted(now, 900*ms)
}

func endProbe(o ProbeOutcome, sent time.Duration, err string) func(HealthTracker, cluster.Instant) HealthTracker {
	return func(t HealthTracker, now cluster.Instant) HealthTracker {
		s := scenarioStart.Add(sent)
		return t.Observe(now, ProbeResult{Sent: s, ProbeOutcome: o, Latency: now.Sub(s), Error: err})
	}
}
func probeResponded(sent time.Duration) func(HealthTracker, cluster.Instant) HealthTracker {
	return endProbe(Responded, sent, "")
}
func probeRefused(sent time.Duration) func(HealthTracker, cluster.Instant) HealthTracker {
	return endProbe(Refused, sent, "connection refused")
}
func probeTimedOut(sent time.Duration) func(HealthTracker, cluster.Instant) HealthTracker {
	return endProbe(NoResponse, sent, "deadline passed")
}

// tickBetween calls Tick every 100 ms from one time to another.
func tickBetween(from, to time.Duration) func(HealthTracker, cluster.Instant) HealthTracker {
	return func(t HealthTracker, _ cluster.Instant) HealthTracker {
		for at := from; at <= to; at += 100 * ms {
			t = t.Tick(scenarioStart.Add(at))
		}
		return t
	}
}

func runScenario(t *testing.T, track HealthTracker, story []scenarioStep) HealthTracker {
	t.Helper()
	for i, e := range story {
		track = e.what(track, scenarioStart.Add(e.at))
		if got := track.Evaluate(scenarioStart.Add(e.at)); got.State != e.want {
			t.Fatalf("line %d, at %s: %q (%s), want %q", i+1, e.at, got.State, got.Evidence, e.want)
		}
	}
	return track
}

func TestHealthTracker_DerivesStateFromProbeResults(t *testing.T) {
	for name, tt := range map[string]struct {
		layer ProbeKind
		story []scenarioStep
	}{
		"unknown before the first result": {PortProbe, []scenarioStep{
			{0, tickOnce, unknown}, {0, startProbe, unknown}, {5 * ms, probeResponded(0), up}}},
		"one lost probe gives only suspect": {PortProbe, []scenarioStep{
			{0, probeResponded(0), up}, {1000 * ms, startBlockingProbe, up}, {1500 * ms, probeTimedOut(1000 * ms), suspect},
			{1750 * ms, probeResponded(1740 * ms), up}}},
		"one lost probe with a timeout near the hang timeout gives only suspect": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {1000 * ms, startLongProbe, up}, {1900 * ms, probeTimedOut(1000 * ms), suspect}, {2150 * ms, startProbe, suspect},
			{2160 * ms, probeResponded(2150 * ms), up}}},
		"three consecutive failures give down": {PortProbe, []scenarioStep{
			{0, probeResponded(0), up}, {1000 * ms, probeRefused(1000 * ms), suspect}, {1250 * ms, probeRefused(1250 * ms), suspect},
			{1350 * ms, probeTimedOut(1350 * ms), down}}},
		"failures that are not consecutive do not give down": {PortProbe, []scenarioStep{
			{0, probeRefused(0), suspect}, {250 * ms, probeRefused(250 * ms), suspect}, {350 * ms, probeResponded(350 * ms), up},
			{1350 * ms, probeRefused(1350 * ms), suspect}, {1600 * ms, probeRefused(1600 * ms), suspect},
			{1700 * ms, probeResponded(1700 * ms), up}}},
		"two consecutive responses recover from down": {HostProbe, []scenarioStep{
			{0, probeRefused(0), suspect}, {100 * ms, probeRefused(100 * ms), suspect}, {200 * ms, probeRefused(200 * ms), down},
			{300 * ms, probeResponded(300 * ms), suspect}, {400 * ms, probeResponded(400 * ms), up}}},
		"one failure during recovery gives down again": {HostProbe, []scenarioStep{
			{0, probeRefused(0), suspect}, {100 * ms, probeRefused(100 * ms), suspect}, {200 * ms, probeRefused(200 * ms), down},
			{300 * ms, probeResponded(300 * ms), suspect}, {400 * ms, probeRefused(400 * ms), down},
			{500 * ms, probeResponded(500 * ms), suspect}, {600 * ms, probeResponded(600 * ms), up}}},
		"refused server probes count as failures": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, probeRefused(100 * ms), suspect}, {200 * ms, probeRefused(200 * ms), suspect},
			{300 * ms, probeRefused(300 * ms), down}}},
		"timed-out server probes give down only at the hang timeout": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {200 * ms, probeTimedOut(100 * ms), suspect}, {300 * ms, probeTimedOut(200 * ms), suspect},
			{400 * ms, probeTimedOut(300 * ms), suspect}, {500 * ms, probeTimedOut(400 * ms), suspect}, {900 * ms, tickBetween(500*ms, 900*ms), suspect},
			{1000 * ms, tickOnce, suspect}, {1010 * ms, probeTimedOut(1000 * ms), down}}},
		"a probe in flight detects a hang": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {300 * ms, tickBetween(100*ms, 300*ms), up}, {350 * ms, tickOnce, suspect},
			{950 * ms, tickBetween(350*ms, 950*ms), suspect}, {1000 * ms, tickOnce, down}}},
		"a host probe in flight detects a hang": {HostProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {1000 * ms, tickBetween(100*ms, 1000*ms), down}}},
		"idle time counts for at most a quarter of the hang timeout": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {900 * ms, startProbe, up}, {1600 * ms, tickBetween(900*ms, 1600*ms), suspect}, {1650 * ms, tickOnce, down}}},
		"without any response the hang counts from the first probe": {ServerProbe, []scenarioStep{
			{0, startProbe, unknown}, {900 * ms, tickBetween(0, 900*ms), suspect}, {1000 * ms, tickOnce, down}}},
		"one response does not recover from a hang": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {0, startProbe, up}, {1000 * ms, tickBetween(0, 1000*ms), down}, {1010 * ms, probeResponded(0), suspect},
			{1110 * ms, probeResponded(1105 * ms), up}}},
		"time without a probe is not evidence": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {900 * ms, tickOnce, up}, {1800 * ms, tickOnce, up}, {2700 * ms, tickOnce, up}}},
		"a late older failure does not override a newer response": {ServerProbe, []scenarioStep{
			{0, startProbe, unknown}, {100 * ms, startProbe, unknown}, {110 * ms, probeResponded(100 * ms), up}, {120 * ms, probeRefused(0), up}}},
		"a late older response does not override a newer failure": {ServerProbe, []scenarioStep{
			{0, startProbe, unknown}, {100 * ms, startProbe, unknown}, {110 * ms, probeRefused(100 * ms), suspect},
			{120 * ms, probeResponded(0), suspect}}},
		"a late older response delays the hang timeout": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {200 * ms, startProbe, up}, {700 * ms, tickBetween(200*ms, 700*ms), suspect},
			{710 * ms, probeTimedOut(200 * ms), suspect},
			{720 * ms, probeResponded(100 * ms), suspect}, {730 * ms, startProbe, suspect},
			{1050 * ms, tickBetween(730*ms, 1050*ms), suspect}, {1100 * ms, tickOnce, down}}},
		"one response leaves a second probe in flight": {ServerProbe, []scenarioStep{
			{0, startProbe, unknown}, {100 * ms, startProbe, unknown}, {150 * ms, probeResponded(100 * ms), up},
			{350 * ms, tickBetween(150*ms, 350*ms), up}, {400 * ms, tickOnce, suspect},
			{1100 * ms, tickBetween(400*ms, 1100*ms), suspect}, {1150 * ms, tickOnce, down}}},
		"a hung server stays down until it responds": {ServerProbe, []scenarioStep{
			{0, startProbe, unknown}, {1000 * ms, tickBetween(0, 1000*ms), down}, {1010 * ms, probeRefused(0), down}, {1110 * ms, startProbe, down},
			{1210 * ms, probeTimedOut(1110 * ms), down}}},
		"a pause of the observer is not evidence": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {30 * time.Second, tickOnce, up}}},
		"a timeout during an observer pause is ignored": {PortProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {30 * time.Second, probeTimedOut(100 * ms), up}}},
		"a refusal during an observer pause counts": {PortProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {30 * time.Second, probeRefused(100 * ms), suspect}}},
		"an observer pause is excluded from the hang timeout": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {500 * ms, tickBetween(100*ms, 500*ms), suspect}, {30000 * ms, tickOnce, suspect},
			{30400 * ms, tickBetween(30100*ms, 30400*ms), suspect}, {30500 * ms, tickOnce, down}}},
		"an observer pause is excluded without any earlier response": {ServerProbe, []scenarioStep{
			{0, startProbe, unknown}, {500 * ms, tickBetween(0, 500*ms), suspect}, {30000 * ms, tickOnce, suspect},
			{30400 * ms, tickBetween(30000*ms, 30400*ms), suspect}, {30500 * ms, tickOnce, down}}},
		"an announced blocking probe is not a pause": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startBlockingProbe, up}, {600 * ms, probeTimedOut(100 * ms), suspect}, {700 * ms, startBlockingProbe, suspect},
			{1200 * ms, probeTimedOut(700 * ms), down}}},
		"a blocking probe that returns late is a pause": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startBlockingProbe, up}, {751 * ms, probeTimedOut(100 * ms), up}}},
		"a pause is detected in Evaluate": {ServerProbe, []scenarioStep{
			{0, probeResponded(0), up}, {100 * ms, startProbe, up}, {5000 * ms, func(t HealthTracker, _ cluster.Instant) HealthTracker { return t }, up}}},
		"time does not run backwards": {ServerProbe, []scenarioStep{
			{1000 * ms, probeResponded(1000 * ms), up}, {1100 * ms, startProbe, up}, {500 * ms, tickOnce, up}, {1200 * ms, tickOnce, up}}},
	} {
		t.Run(name, func(t *testing.T) { runScenario(t, NewHealthTracker(tt.layer, testLimits), tt.story) })
	}
}

func TestHealthTracker_ComputesNextProbeInterval(t *testing.T) {
	track := NewHealthTracker(PortProbe, testLimits)
	for i, tt := range []struct {
		scenarioStep
		next time.Duration
	}{
		{scenarioStep{0, probeResponded(0), up}, time.Second},
		{scenarioStep{1000 * ms, probeRefused(1000 * ms), suspect}, 250 * ms},
		{scenarioStep{1250 * ms, probeRefused(1250 * ms), suspect}, 100 * ms},
		{scenarioStep{1350 * ms, probeRefused(1350 * ms), down}, 100 * ms},
		{scenarioStep{1450 * ms, probeResponded(1450 * ms), suspect}, 100 * ms},
		{scenarioStep{1550 * ms, probeResponded(1550 * ms), up}, time.Second},
		{scenarioStep{2550 * ms, startProbe, up}, time.Second},
		{scenarioStep{2850 * ms, tickBetween(2550*ms, 2850*ms), suspect}, 250 * ms},
	} {
		track = runScenario(t, track, []scenarioStep{tt.scenarioStep})
		if got := track.NextInterval(); got != tt.next {
			t.Errorf("line %d: the next probe is due after %s, want %s", i+1, got, tt.next)
		}
	}
}

func TestHealthTracker_RecoversAfterEnoughSuccessfulProbes(t *testing.T) {
	slow := testLimits
	slow.RecoverAfter = 3
	runScenario(t, NewHealthTracker(PortProbe, slow), []scenarioStep{
		{0, probeRefused(0), suspect}, {100 * ms, probeRefused(100 * ms), suspect}, {200 * ms, probeRefused(200 * ms), down},
		{300 * ms, probeResponded(300 * ms), suspect}, {400 * ms, probeResponded(400 * ms), suspect}, {500 * ms, probeResponded(500 * ms), up}})
	quick := testLimits
	quick.RecoverAfter = 1
	runScenario(t, NewHealthTracker(PortProbe, quick), []scenarioStep{
		{0, probeRefused(0), suspect}, {100 * ms, probeRefused(100 * ms), suspect}, {200 * ms, probeRefused(200 * ms), down},
		{300 * ms, probeResponded(300 * ms), up}})
}

func TestHealthTracker_DetectsHang(t *testing.T) {
	track := runScenario(t, NewHealthTracker(ServerProbe, testLimits), []scenarioStep{{0, probeResponded(0), up}, {0, startProbe, up},
		{900 * ms, tickBetween(0, 900*ms), suspect}})
	if track.advanceAndDetectHang(scenarioStart.Add(999*ms)).hung || !track.advanceAndDetectHang(scenarioStart.Add(1000*ms)).hung {
		t.Error("the hang must be detected exactly at the hang timeout")
	}
	refusing := runScenario(t, NewHealthTracker(ServerProbe, testLimits), []scenarioStep{{0, probeRefused(0), suspect}, {100 * ms, probeRefused(100 * ms), suspect},
		{200 * ms, probeRefused(200 * ms), down}})
	if refusing.advanceAndDetectHang(scenarioStart.Add(300 * ms)).hung {
		t.Error("a server that refuses probes was marked as hung")
	}
}

func TestHealthTracker_ReportsCauseOfFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		story []scenarioStep
		want  cluster.HealthResult
	}{
		"the latency of the last response": {
			[]scenarioStep{{1500 * time.Microsecond, probeResponded(0), up}}, cluster.HealthResult{State: up, Micros: 1500}},
		"the last error": {
			[]scenarioStep{{2 * ms, probeResponded(0), up}, {5 * ms, probeRefused(3 * ms), suspect}},
			cluster.HealthResult{State: suspect, Evidence: "connection refused", Micros: 2000}},
		"a slow probe": {
			[]scenarioStep{{0, startProbe, unknown}, {400 * ms, tickBetween(0, 400*ms), suspect}},
			cluster.HealthResult{State: suspect, Evidence: "no response for 250ms"}},
		"a hang": {
			[]scenarioStep{{0, startProbe, unknown}, {1300 * ms, tickBetween(0, 1300*ms), down}},
			cluster.HealthResult{State: down, Evidence: "no response for 1s"}},
		"recovering": {
			[]scenarioStep{{0, startProbe, unknown}, {1000 * ms, tickBetween(0, 1000*ms), down}, {1001 * ms, probeResponded(0), suspect}},
			cluster.HealthResult{State: suspect, Evidence: "responds again, 1 of 2 times", Micros: 1001000}},
	} {
		t.Run(name, func(t *testing.T) {
			track := runScenario(t, NewHealthTracker(ServerProbe, testLimits), tt.story)
			if got := track.Evaluate(scenarioStart.Add(tt.story[len(tt.story)-1].at)); got != tt.want {
				t.Errorf("got  %+v\nwant %+v", got, tt.want)
			}
		})
	}
}

func TestHealthCheckLimits_AppliesDefaultsAndRejectsInvalidValues(t *testing.T) {
	want := HealthCheckLimits{Normal: time.Second, Suspect: 250 * ms, Critical: 100 * ms, Failures: 3, RecoverAfter: 2,
		HangTimeout: 3 * time.Second, SlowAfter: 250 * ms, MaxObserverDelay: 750 * ms}
	if got := (HealthCheckLimits{}).withDefaults(); got != want {
		t.Errorf("the defaults are %+v", got)
	}
	for _, l := range []HealthCheckLimits{{}, testLimits, {Normal: 50 * ms}, {HangTimeout: 100 * ms}, {Failures: 2, RecoverAfter: 1}} {
		if err := l.Validate(); err != nil {
			t.Errorf("%+v: %v", l, err)
		}
	}

	for want, l := range map[string]HealthCheckLimits{
		"normal:":   {Normal: -1, Suspect: -2, Critical: -3},
		"suspect:":  {Suspect: 2 * time.Second},
		"critical:": {Critical: 400 * ms},
		"failures:": {Failures: 1},
		"recover:":  {RecoverAfter: -1},
		"hang:":     {HangTimeout: -time.Second},
		"slow:":     {SlowAfter: 4 * time.Second},
		"pause:":    {MaxObserverDelay: 4 * time.Second},
	} {
		if err := l.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error about %q", l, err, want)
		}
	}

	if err := (HealthCheckLimits{Failures: 1, RecoverAfter: -1}).Validate(); err == nil || strings.Count(err.Error(), "\n") != 1 {
		t.Errorf("want both findings at once: %v", err)
	}
}
