package agent

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/clock"
	"github.com/baton-db/baton/internal/vitals"
)

const (
	// ioSamples is how often a starting or stopping server is sampled within its limit.
	ioSamples = 10
	// minimumIO, in bytes between two samples, is more than a hung server writes to its error log.
	minimumIO = 256 << 10
)

// withIdleTimeout returns a context that ends once a counter of bytes has stood still for the limit.
func withIdleTimeout(ctx context.Context, limit time.Duration, count func() uint64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		var last uint64
		for idle := 0; idle < ioSamples; idle++ {
			if !clock.Waited(ctx, limit/ioSamples) {
				return
			}
			now := count()
			if now >= last+minimumIO {
				idle = -1
			}
			last = now
		}
		cancel(fmt.Errorf("the server has made no progress for %s", limit))
	})
	return ctx, func() {
		cancel(nil)
		running.Wait()
	}
}

// offlineIO counts the I/O of a server that takes no connections: it recovers or shuts down.
// That of a running server is no progress of a start or stop.
func (p *serverProcess) offlineIO() uint64 {
	if p.Alive() {
		return 0
	}
	bytes, _ := vitals.ServerIO(p.expectedDataDir())
	return bytes
}

// awaitRecovery returns once the server listens or has no process. Some start commands return earlier.
func (p *serverProcess) awaitRecovery(ctx context.Context) {
	for {
		if _, listens := p.find(ctx); listens {
			return
		}
		if _, runs := vitals.ServerIO(p.expectedDataDir()); !runs || !clock.Waited(ctx, 5*lookForServer) {
			return
		}
	}
}

func (p *serverProcess) expectedDataDir() string { return cmp.Or(p.dataDir(), p.configuredDir) }
