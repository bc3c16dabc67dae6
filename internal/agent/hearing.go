package agent

import (
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
)

// hearing is node.Hearing for several goroutines.
type hearing struct {
	mu sync.Mutex
	h  node.StoreLiveness
}

// listen has the store be asked so often from now on.
func (h *hearing) listen(every time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.h.PollInterval = every
}

// every is how often it is asked.
func (h *hearing) every() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.h.PollInterval
}

func (h *hearing) heard(now cluster.Instant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.h.RecordResponse(now)
}

func (h *hearing) missed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.h.RecordFailure()
}

func (h *hearing) state(now cluster.Instant) (silent bool, back cluster.Instant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.h.State(now)
}

func (h *hearing) overdue(now cluster.Instant) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.h.Overdue(now)
}

func (h *hearing) quiet(now cluster.Instant) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.h.SinceLastResponse(now)
}
