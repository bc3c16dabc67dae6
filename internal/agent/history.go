package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// historySaveInterval is how often new events of this node's timeline are saved.
const historySaveInterval = 500 * time.Millisecond

// historyWriter saves this node's timeline events in the store.
type historyWriter struct {
	recorder *timeline.Recorder
	read     func(context.Context) ([]timeline.NodeTimeline, error)
	write    func(context.Context, timeline.NodeTimeline) error
	log      *slog.Logger

	mu                clock.Mutex
	hasLoadedPrevious bool // events saved before the agent started are loaded, so saving keeps them
}

// run saves new timeline events periodically until ctx is cancelled.
func (h *historyWriter) run(ctx context.Context) {
	for clock.Sleep(ctx, clock.TimeUntilNextTick(historySaveInterval)) {
		h.save(ctx)
	}
}

// save writes the unsaved timeline events to the store. Failed writes are retried by the next call.
func (h *historyWriter) save(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.hasLoadedPrevious && !h.loadSavedTimelines(ctx) {
		return
	}

	for _, p := range h.recorder.UnsavedTimelines() {
		call, cancel := context.WithTimeout(ctx, time.Second)
		err := h.write(call, p)
		cancel()
		if err != nil {
			h.log.Debug("failed to save the timeline", "epoch", p.Epoch, "err", err)
			return
		}
		h.recorder.MarkSaved(p)
	}
}

// loadSavedTimelines loads the timeline events that a previous run of this agent saved, and reports
// whether it succeeded.
func (h *historyWriter) loadSavedTimelines(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts, err := h.read(ctx)
	if err != nil {
		h.log.Debug("failed to read the timeline", "err", err)
		return false
	}
	for _, p := range parts {
		h.recorder.RestoreTimeline(p)
	}
	h.hasLoadedPrevious = true
	return true
}
