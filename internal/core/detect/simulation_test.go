package detect

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/baton-db/baton/internal/core/cluster"
)

// fakeServer returns the latency and outcome of a probe that is sent at the given time.
type fakeServer func(asked time.Duration) (latency time.Duration, outcome ProbeOutcome)

// stateChange records a change of the health state.
type stateChange struct {
	at    time.Duration
	state cluster.HealthState
}

// simulateObserver runs an observer's loop in virtual time. The loop runs every 50 ms unless it is
// paused, and a probe times out after 300 ms.
func simulateObserver(layer ProbeKind, until time.Duration, s fakeServer, paused func(time.Duration) bool) []stateChange {
	const turn, deadline = 50 * ms, 300 * ms
	track := NewHealthTracker(layer, testLimits)
	var changes []stateChange
	var last cluster.HealthState
	var sent, end time.Duration
	var outcome ProbeOutcome
	out := false
	for at := time.Duration(0); at < until; at += turn {
		if paused(at) {
			continue
		}
		now := scenarioStart.Add(at)
		track = track.Tick(now)
		if out && at >= min(end, sent+deadline) {
			r := ProbeResult{Sent: scenarioStart.Add(sent), ProbeOutcome: outcome, Error: "no"}
			if at >= sent+deadline && end > sent+deadline {
				r.ProbeOutcome = NoResponse
			}
			track, out = track.Observe(now, r), false
		}

		if !out && (at == 0 || at >= sent+track.NextInterval()) {
			latency, o := s(at)
			if o == NoResponse {
				latency = time.Hour
			}
			sent, end, outcome, out = at, at+latency, o, true
			track = track.ProbeStarted(now, 0)
		}

		if state := track.Evaluate(now).State; state != last {
			last, changes = state, append(changes, stateChange{at, state})
		}
	}

	return changes
}

func neverPaused(time.Duration) bool { return false }

// firstDownAfter returns the first time, from after on, at which the state became down.
func firstDownAfter(changes []stateChange, after time.Duration) (time.Duration, bool) {
	for _, c := range changes {
		if c.at >= after && c.state == down {
			return c.at, true
		}
	}
	return 0, false
}

func TestHealthTracker_DetectsOnlyRealFailuresInSimulation(t *testing.T) {
	layers := rapid.SampledFrom([]ProbeKind{HostProbe, PortProbe, ServerProbe, BusinessProbe})
	within := func(t *rapid.T, label string, from, to time.Duration) time.Duration {
		return time.Duration(rapid.Int64Range(int64(from/ms), int64(to/ms)).Draw(t, label)) * ms
	}

	t.Run("a responsive server is never down despite observer pauses", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) {
			latency := within(t, "latency", 0, 200*ms)
			from := within(t, "pause begins", 0, 5*time.Second)
			length := within(t, "pause", 0, 20*time.Second)
			changes := simulateObserver(layers.Draw(t, "layer"), 40*time.Second,
				func(time.Duration) (time.Duration, ProbeOutcome) { return latency, Responded },
				func(at time.Duration) bool { return at > from && at < from+length })
			if at, is := firstDownAfter(changes, 0); is {
				t.Fatalf("down at %s: %v", at, changes)
			}
		})
	})

	t.Run("one lost probe never gives down", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) {
			which, asked := rapid.IntRange(0, 9).Draw(t, "which"), -1
			outcome := rapid.SampledFrom([]ProbeOutcome{NoResponse, Refused}).Draw(t, "outcome")
			changes := simulateObserver(layers.Draw(t, "layer"), 12*time.Second, func(time.Duration) (time.Duration, ProbeOutcome) {
				if asked++; asked == which {
					return 10 * ms, outcome
				}
				return 10 * ms, Responded
			}, neverPaused)
			if at, is := firstDownAfter(changes, 0); is {
				t.Fatalf("down at %s: %v", at, changes)
			}
			if len(changes) < min(3, 2+which) {
				t.Fatalf("the lost probe was not even noticed: %v", changes)
			}
		})
	})

	t.Run("failure and recovery are detected in time", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) {
			layer := layers.Draw(t, "layer")
			dies := within(t, "dies", time.Second, 5*time.Second)
			back := dies + within(t, "for", 4*time.Second, 9*time.Second)
			how := rapid.SampledFrom([]ProbeOutcome{NoResponse, Refused}).Draw(t, "how")
			changes := simulateObserver(layer, back+5*time.Second, func(at time.Duration) (time.Duration, ProbeOutcome) {
				if at >= dies && at < back {
					return ms, how
				}
				return ms, Responded
			}, neverPaused)

			// The limit is one interval plus either three probe timeouts or the hang timeout, each
			// rounded up to a loop iteration.
			limit := testLimits.Normal + testLimits.HangTimeout + 250*ms
			at, is := firstDownAfter(changes, dies)
			if !is || at > dies+limit {
				t.Fatalf("died at %s, down at %s (%t): %v", dies, at, is, changes)
			}
			end := changes[len(changes)-1]
			if end.state != up || end.at < back || end.at > back+time.Second {
				t.Fatalf("back at %s: %v", back, changes)
			}
		})
	})
}

// Any series of results, in any order and at any times, must give a consistent state.
func FuzzHealthTracker(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4, 5})
	f.Add([]byte{0x80, 0x11, 0x91, 0xff, 0x00, 0x42, 0x13})
	f.Fuzz(func(t *testing.T, script []byte) {
		track, now := NewHealthTracker(ServerProbe, testLimits), scenarioStart
		for i, b := range script {
			now = now.Add(time.Duration(b>>4) * 60 * ms)
			switch b & 7 {
			case 0, 1:
				track = track.ProbeStarted(now, time.Duration(b&8)*20*ms)
			case 2:
				track = track.Tick(now)
			default:
				track = track.Observe(now, ProbeResult{Sent: now.Add(-time.Duration(b&8) * 70 * ms),
					ProbeOutcome: ProbeOutcome(b % 3), Error: "no"})
			}

			v := track.Evaluate(now)
			switch {
			case track.advanceAndDetectHang(now).hung && v.State != down:
				t.Fatalf("step %d: hung, but %s", i, v.State)
			case v.State == up && v.Evidence != "":
				t.Fatalf("step %d: up with evidence %q", i, v.Evidence)
			case (v.State == suspect || v.State == down) && v.Evidence == "":
				t.Fatalf("step %d: %s without evidence", i, v.State)
			case track.NextInterval() != testLimits.Normal && track.NextInterval() != testLimits.Suspect && track.NextInterval() != testLimits.Critical:
				t.Fatalf("step %d: next after %s", i, track.NextInterval())
			}
		}
	})
}
