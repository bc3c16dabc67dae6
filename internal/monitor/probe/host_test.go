package probe_test

import (
	"context"
	"testing"

	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// TestAPingThatIsCalledOffHarmsNobody: neither the process, whose agent reads its
// configuration anew in that moment, nor the next ping.
func TestAPingThatIsCalledOffHarmsNobody(t *testing.T) {
	p := prober(t, probe.Target{Address: loopback, Port: 1})
	needRaw(t, p)

	for range 500 {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		p.Ask(ctx, detect.HostProbe)
		want(t, "after one that was called off", p.Ask(t.Context(), detect.HostProbe), probe.Answered)

		p.Ask(ctx, detect.HostProbe)
		p.Close()
	}
}
