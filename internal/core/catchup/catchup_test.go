package catchup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// workload describes the primary's write rate and the candidate's apply rate, in transactions per
// second.
type workload struct {
	backlog, write, apply float64
	threads               float64       // number of writer threads; a commit delay limits each
	pause                 time.Duration // initial period in which the candidate commits nothing
	working               bool          // the candidate makes progress during the pause
}

// run simulates the workload until the backlog is applied or the switchover is refused.
func (w workload) run(slowWriters bool) (took time.Duration, refusal string, delay time.Duration) {
	t := Tracker{Candidate: "db2", SlowWriters: slowWriters,
		Settings: cluster.Settings{HandoffTimeout: 20 * time.Second, HangTimeout: 3 * time.Second}}
	position := func(n float64) gtid.Set { return gtid.MustParse(fmt.Sprintf("0-1-%.0f", n)) }
	for written, applied := 1+w.backlog, 1.0; applied < written; took += SampleInterval {
		t.AddSample(Sample{At: cluster.Instant(took), Primary: position(written), Candidate: position(applied),
			InLongTransaction: w.working && took <= w.pause})
		if refusal = t.RefusalReason(); refusal != "" {
			break
		}
		rate := w.write
		if t.CommitDelay > 0 {
			rate = min(rate, w.threads/t.CommitDelay.Seconds())
		}
		written += rate * SampleInterval.Seconds()
		if took >= w.pause {
			applied += w.apply * SampleInterval.Seconds()
		}
	}
	return took, refusal, t.CommitDelay
}

func TestTracker_RefusesSwitchoverIfCandidateCannotCatchUp(t *testing.T) {
	overload := workload{backlog: 5000, write: 800, apply: 500, threads: 32}
	for name, tt := range map[string]struct {
		workload
		slowWriters bool
		refusal     string
		refusedAt   time.Duration
		delay       time.Duration
	}{
		"catch-up takes longer than the handoff timeout": {workload: workload{backlog: 15000, write: 500, apply: 800}},
		"overload": {workload: overload, refusedAt: 10 * time.Second,
			refusal: "about 16s (timing.max_block is 500ms): db2 has 8000 transactions still to apply; it applies 500/s, clients write 800/s. Retry with --slow-writers"},
		"catches up too slowly": {workload: workload{backlog: 5000, write: 490, apply: 500}, refusedAt: 10 * time.Second,
			refusal: "does not catch up within 2m0s (timing.catch_up)"},
		"overload with slowed writers": {workload: overload, slowWriters: true, delay: 128 * time.Millisecond},
		"writers are not slowed without need": {workload: workload{backlog: 5000, write: 100, apply: 500, threads: 32},
			slowWriters: true},
		"too many writers to slow down": {workload: workload{backlog: 5000, write: 800, apply: 500, threads: 500},
			slowWriters: true, delay: 250 * time.Millisecond, refusedAt: 13500 * time.Millisecond, refusal: "Reduce the write load"},
		"writers are not slowed for a candidate behind a lock": {slowWriters: true, refusedAt: 20 * time.Second,
			workload: workload{backlog: 10, write: 100, apply: 500, threads: 32, pause: time.Hour}, refusal: "no progress for 20s"},
		"constant lag below max_block": {workload: workload{backlog: 100, write: 500, apply: 500}, refusedAt: 10 * time.Second,
			refusal: "cannot keep up (it must be less than 100ms behind, a fifth of timing.max_block)"},
		"short lock": {workload: workload{backlog: 10, write: 100, apply: 150, pause: 15 * time.Second}},
		"long lock": {workload: workload{backlog: 10, write: 100, apply: 500, pause: time.Hour}, refusedAt: 20 * time.Second,
			refusal: "no progress for 20s"},
		"long transaction": {workload: workload{backlog: 10, write: 100, apply: 500, pause: time.Minute, working: true}},
		"endless transaction": {workload: workload{backlog: 10, write: 100, pause: time.Hour, working: true},
			refusedAt: 2 * time.Minute, refusal: "it is applying a long transaction"},
	} {
		t.Run(name, func(t *testing.T) {
			took, refusal, delay := tt.run(tt.slowWriters)
			if (refusal == "") != (tt.refusal == "") || !strings.Contains(refusal, tt.refusal) || refusal != "" && took != tt.refusedAt {
				t.Errorf("after %s the refusal is %q, want %q after %s", took, refusal, tt.refusal, tt.refusedAt)
			}
			if delay != tt.delay {
				t.Errorf("the commit delay is %s, want %s", delay, tt.delay)
			}
		})
	}
}
