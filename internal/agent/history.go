package agent

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// historySaveInterval is how often new events of this node's timeline are saved.
const historySaveInterval = 500 * time.Millisecond

// historyWriter saves this node's part of the timeline in the store.
type historyWriter struct {
	recorder *timeline.Recorder
	read     func(context.Context) ([]timeline.NodePart, error)
	write    func(context.Context, timeline.NodePart) error
	log      *slog.Logger

	mu      sync.Mutex
	resumed bool // the previous run's parts were read, so saving will not overwrite them
}

// run saves new timeline events periodically until ctx is cancelled.
func (h *historyWriter) run(ctx context.Context) {
	for clock.Sleep(ctx, clock.UntilTick(historySaveInterval)) {
		h.save(ctx)
	}
}

// save writes the unsaved parts of the timeline. Failed writes are retried by the next call.
func (h *historyWriter) save(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.resumed && !h.resume(ctx) {
		return
	}

	for _, p := range h.recorder.UnsavedParts() {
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

// resume loads the timeline parts that a previous run of this agent saved, and reports whether it
// succeeded.
func (h *historyWriter) resume(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts, err := h.read(ctx)
	if err != nil {
		h.log.Debug("failed to read the timeline", "err", err)
		return false
	}
	for _, p := range parts {
		h.recorder.Resume(p)
	}
	h.resumed = true
	return true
}
