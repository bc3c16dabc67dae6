package reconcile

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestClientsOfAnOldPrimaryWaitUntilTheNewOneServes: db2 has handed over to db1. Whom
// read_only does not bind would write on db2 as soon as its gate lets him.
func TestClientsOfAnOldPrimaryWaitUntilTheNewOneServes(t *testing.T) {
	serves := peer("db1", func(f *cluster.Fact) { f.ServingEpoch, f.Addresses = 7, []string{"a", "b"} })
	bound := host(func(h *Host) { h.Bound, h.Muted = 2, true })
	late := func(in *Input) { in.PhaseAt = in.Now.Add(-in.Settings.Lease) }
	for name, tt := range map[string]struct {
		changes []change
		steps   string // on the gate and the addresses
	}{
		"the new one does not serve yet":             {[]change{bound}, ""},
		"it serves: the addresses go first":          {[]change{bound, serves}, "release"},
		"the addresses are gone: readers are let in": {[]change{serves}, "gate-read-only"},
		"there are no addresses, and nobody serves":  {nil, ""},
		"nobody comes for as long as a lease lasts":  {[]change{late}, "gate-read-only"},
		"the kernel has shut the gate meanwhile": {
			[]change{host(func(h *Host) { h.Gate = GateClosed })}, "gate-read-only"},
		"its server is writable, whoever did that": {
			[]change{server(func(s *cluster.ServerFact) { s.ReadOnly = false })}, "fence"},
		"the switch was none that was planned: a fence": {[]change{func(in *Input) { in.Record.Planned = false }}, "fence"},
	} {
		t.Run(name, func(t *testing.T) {
			in := replicaOf(phase(cluster.PhasePromoting, 7, "db1", "db2"),
				host(func(h *Host) { h.Gate = GateHeld }), func(in *Input) {
					in.Record.Planned, in.Own.RecordRev, in.PhaseAt = true, in.Rev, in.Now
				})
			var steps []string
			plan := Next(with(in, tt.changes))
			for _, s := range plan.Steps {
				if s.Lane == LaneGate || s.Lane == LaneAddress {
					steps = append(steps, s.String())
				}
			}

			if got := strings.Join(steps, " "); got != tt.steps {
				t.Errorf("steps %q, want %q (%s)", got, tt.steps, plan.Waits)
			}
			if tt.steps == "" && (plan.WakeAt == 0 || plan.WakeAt > in.Now.Add(time.Minute)) {
				t.Error("it does not look again by itself")
			}
		})
	}
}

// TestASwitchThatWasCalledOffLetsClientsGoOn: the gate opens before the server is
// writable, as ever.
func TestASwitchThatWasCalledOffLetsClientsGoOn(t *testing.T) {
	in := primaryOf(host(func(h *Host) { h.Gate = GateHeld }), server(func(s *cluster.ServerFact) { s.ReadOnly = true }))
	if plan := Next(in); !plan.Has(GateLease) || plan.Has(SetWritable) {
		t.Errorf("steps %v, want the gate to open, and nothing else yet", plan.Steps)
	}
}
