package agent

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// saveEvery is how often a node's part of the timeline is written, if it has grown.
const saveEvery = 500 * time.Millisecond

// history keeps this node's part of the timeline in the store.
type history struct {
	recorder *timeline.Recorder
	read     func(context.Context) ([]timeline.NodePart, error)
	write    func(context.Context, timeline.NodePart) error
	log      *slog.Logger

	mu    sync.Mutex
	known bool // what an earlier run of this agent has written was read: else it would be overwritten
}

// run saves it as it grows, until ctx ends.
func (h *history) run(ctx context.Context) {
	for clock.Waited(ctx, clock.UntilTick(saveEvery)) {
		h.save(ctx)
	}
}

// save writes what has not been written yet. What fails is tried again by the next one.
func (h *history) save(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.known && !h.resume(ctx) {
		return
	}

	for _, p := range h.recorder.Unsaved() {
		call, cancel := context.WithTimeout(ctx, time.Second)
		err := h.write(call, p)
		cancel()
		if err != nil {
			h.log.Debug("save the timeline", "epoch", p.Epoch, "err", err)
			return
		}
		h.recorder.Saved(p)
	}
}

// resume goes on from what an earlier run of this agent has written.
func (h *history) resume(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts, err := h.read(ctx)
	if err != nil {
		h.log.Debug("read the timeline", "err", err)
		return false
	}
	for _, p := range parts {
		h.recorder.Resume(p)
	}
	h.known = true
	return true
}
