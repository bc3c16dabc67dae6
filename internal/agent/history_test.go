package agent

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// The writer must read the stored timeline first, or it would overwrite the part saved by a
// previous run.
func TestHistoryWriter_LoadsSavedTimelineBeforeWriting(t *testing.T) {
	var now cluster.Instant
	recorder := func() *timeline.Recorder {
		return timeline.NewRecorder(timeline.Options{Node: "db1", Clock: "boot", Now: func() cluster.Instant { now++; return now }})
	}
	switching := cluster.Record{Epoch: 2, Phase: cluster.PhaseHandoff, Primary: "db1"}

	before := recorder()
	before.ObserveClusterRecord(switching, 10)
	before.BeginStep(timeline.StepDrain, "").End(timeline.OutcomeOK, "")
	earlier := before.UnsavedTimelines()
	if len(earlier) != 1 {
		t.Fatalf("an earlier run has %d parts to write", len(earlier))
	}

	var written []timeline.NodeTimeline
	fails := errors.New("no majority")
	h := &historyWriter{recorder: recorder(), log: slog.New(slog.DiscardHandler),
		read: func(context.Context) ([]timeline.NodeTimeline, error) { return earlier, fails },
		write: func(_ context.Context, p timeline.NodeTimeline) error {
			written = append(written, p)
			return nil
		}}
	h.recorder.ObserveClusterRecord(switching, 10)
	h.recorder.BeginStep(timeline.StepFence, "").End(timeline.OutcomeOK, "")
	if h.save(t.Context()); len(written) > 0 {
		t.Fatalf("wrote before reading the stored timeline: %+v", written)
	}

	fails = nil
	h.save(t.Context())
	if len(written) != 1 || len(written[0].Events) != 2 {
		t.Fatalf("written: %+v", written)
	}
	if h.save(t.Context()); len(written) > 1 {
		t.Error("a saved part was written again")
	}
}
