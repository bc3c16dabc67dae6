package nodewatch

import (
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/probe"
)

// newTestServiceProber returns the prober of lb2, whose service listens only on the VIP 127.0.0.60.
func newTestServiceProber(t *testing.T, record func() cluster.Record) (*serviceProber, net.Listener) {
	t.Helper()
	service, err := net.Listen("tcp", "127.0.0.60:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { service.Close() })
	c, found := config.Parse("/etc/baton/baton.yaml", []byte(`
node: lb1
cluster: edge
nodes: [{name: lb1, address: 10.9.0.1}, {name: lb2, address: 10.9.0.2}, {name: w1, role: witness, address: 10.9.0.3}]
service: {ports: [80]}
addresses: [{address: 10.9.0.50, interface: e0}]`))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	c.Addresses[0].Address, c.Detection.Timeout.Port = netip.MustParseAddr("127.0.0.60"), time.Minute
	own := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), uint16(service.Addr().(*net.TCPAddr).Port))
	p, err := newServiceProber(Options{Config: c}, "lb2", own)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	p.record, p.reportUnreached = record, func(cluster.Epoch) {}
	return p, service
}

func activeRecord(epoch cluster.Epoch, active cluster.NodeName) cluster.Record {
	return cluster.Record{Epoch: epoch, Phase: cluster.PhaseSteady, Primary: active}
}

func TestServiceProber_IgnoresFailuresUntilActiveNodeHasResponded(t *testing.T) {
	var record cluster.Record
	p, service := newTestServiceProber(t, func() cluster.Record { return record })
	expect := func(situation string, r cluster.Record, want probe.ResultClass) {
		t.Helper()
		record = r
		if got := p.Probe(t.Context(), detect.PortProbe); got.Class != want {
			t.Errorf("%s: got %s (%s), want %s", situation, got.Class, got.Detail, want)
		}
	}
	expect("a standby node", activeRecord(4, "lb1"), probe.ClassNotApplicable)
	expect("the active node", activeRecord(5, "lb2"), probe.ClassOK)
	service.Close()
	expect("the active node after it has answered", activeRecord(5, "lb2"), probe.ClassRefused)
	expect("a switchover", cluster.Record{Epoch: 5, Phase: cluster.PhaseHandoff, Primary: "lb2"}, probe.ClassNotApplicable)
	expect("a new epoch without any answer", activeRecord(6, "lb2"), probe.ClassNotApplicable)
}

// A verdict from an earlier epoch would end the node's next epoch at once.
func TestNodeWatcher_ForgetsPortFailureOfEarlierEpoch(t *testing.T) {
	var epoch atomic.Uint64
	epoch.Store(5)
	p, service := newTestServiceProber(t, func() cluster.Record { return activeRecord(cluster.Epoch(epoch.Load()), "lb2") })
	verdicts := make(chan cluster.HealthState, 64)
	const interval = 5 * time.Millisecond
	var hasResponded atomic.Bool
	w := &Watcher{node: "lb2", prober: p, log: slog.New(slog.DiscardHandler), clientLayer: detect.PortProbe,
		onResponse: func(n cluster.NodeName, at cluster.Instant, _ time.Duration) {
			hasResponded.Store(n == "lb2" && at != 0)
		},
		limits:  detect.HealthCheckLimits{Normal: interval, Suspect: interval, Critical: interval, Failures: 2, RecoverAfter: 1, HangTimeout: time.Hour},
		timeout: func(detect.ProbeKind) time.Duration { return time.Minute },
		report:  func(_ cluster.NodeName, _ detect.ProbeKind, v cluster.HealthResult) { verdicts <- v.State }}
	done := make(chan struct{})
	go func() { defer close(done); w.runProbeLoop(t.Context(), detect.PortProbe) }()
	t.Cleanup(func() { <-done })
	await := func(want cluster.HealthState) {
		t.Helper()
		for limit := time.After(time.Minute); ; {
			select {
			case got := <-verdicts:
				if got == want {
					return
				}
			case <-limit:
				t.Fatalf("the port did not become %q", want)
			}
		}
	}

	await(cluster.HealthUp)
	if !hasResponded.Load() {
		t.Error("the response was not recorded for the timeline")
	}
	service.Close()
	await(cluster.HealthDown)
	epoch.Store(6)
	await(cluster.HealthUnknown)
}
