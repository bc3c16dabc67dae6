package probe_test

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// A cancelled ping must neither crash the process, which may be reloading its configuration at that
// moment, nor affect the next ping.
func TestPing_CancellationHasNoSideEffects(t *testing.T) {
	p := newTestProber(t, probe.Target{Address: loopback, Port: 1})
	requireRawSocket(t, p)

	for range 500 {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		p.Probe(ctx, detect.HostProbe)
		wantClass(t, "after a cancelled ping", p.Probe(t.Context(), detect.HostProbe), probe.ClassOK)

		p.Probe(ctx, detect.HostProbe)
		p.Close()
	}
}
