package agent

import (
	"cmp"
	"context"

	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

// offlineIO counts the I/O of a server that takes no connections: it recovers or shuts down.
// That of a running server is no progress of a start or stop.
func (p *serverProcess) offlineIO() uint64 {
	if p.Alive() {
		return 0
	}
	bytes, _ := hoststat.ServerIO(p.expectedDataDir())
	return bytes
}

// awaitRecovery returns once the server listens or has no process. Some start commands return earlier.
func (p *serverProcess) awaitRecovery(ctx context.Context) {
	for {
		if _, listens := p.find(ctx); listens {
			return
		}
		if _, runs := hoststat.ServerIO(p.expectedDataDir()); !runs || !clock.Waited(ctx, 5*lookForServer) {
			return
		}
	}
}

func (p *serverProcess) expectedDataDir() string { return cmp.Or(p.dataDir(), p.configuredDir) }
