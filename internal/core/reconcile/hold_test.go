package reconcile

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// db2 has handed over to db1. An account that bypasses read_only would write on db2 as soon as the
// gate admitted it.
func TestSwitchover_BlocksClientsUntilNewPrimaryServes(t *testing.T) {
	serves := editPeer("db1", func(f *cluster.Fact) { f.ServingEpoch, f.Addresses = 7, []string{"a", "b"} })
	bound := editHost(func(h *Host) { h.BoundCount, h.ARPSilenced = 2, true })
	late := func(in *Input) { in.PhaseStartedAt = in.Now.Add(-in.Settings.Lease) }
	for name, tt := range map[string]struct {
		changes []inputOption
		steps   string // the steps on the gate and the VIPs
	}{
		"the new primary does not serve yet":                {[]inputOption{bound}, ""},
		"the VIPs are released first once it serves":        {[]inputOption{bound, serves}, "release"},
		"readers are admitted once the VIPs are gone":       {[]inputOption{serves}, "gate-read-only"},
		"no VIPs are bound, and no primary serves":          {nil, ""},
		"readers are admitted after a timeout of one lease": {[]inputOption{late}, "gate-read-only"},
		"the kernel has closed the gate meanwhile": {
			[]inputOption{editHost(func(h *Host) { h.Gate = GateClosed })}, "gate-read-only"},
		"a writable server is fenced": {
			[]inputOption{editServer(func(s *cluster.ServerFact) { s.ReadOnly = false })}, "fence"},
		"the old primary of a failover is fenced": {[]inputOption{func(in *Input) { in.Record.Planned = false }}, "fence"},
	} {
		t.Run(name, func(t *testing.T) {
			in := replicaInput(inPhase(cluster.PhasePromoting, 7, "db1", "db2"),
				editHost(func(h *Host) { h.Gate = GateClientsPaused }), func(in *Input) {
					in.Record.Planned, in.LocalFact.RecordRev, in.PhaseStartedAt = true, in.Rev, in.Now
				})
			var steps []string
			plan := Next(applyOptions(in, tt.changes))
			for _, s := range plan.Steps {
				if s.Lane == LaneGate || s.Lane == LaneAddress {
					steps = append(steps, s.String())
				}
			}

			if got := strings.Join(steps, " "); got != tt.steps {
				t.Errorf("steps %q, want %q (%s)", got, tt.steps, plan.WaitReason)
			}
			if tt.steps == "" && (plan.WakeAt == 0 || plan.WakeAt > in.Now.Add(time.Minute)) {
				t.Error("the plan has no wake-up time")
			}
		})
	}
}

// As always, the gate opens before the server becomes writable.
func TestSwitchover_RollbackReopensFirewallGate(t *testing.T) {
	in := primaryInput(editHost(func(h *Host) { h.Gate = GateClientsPaused }), editServer(func(s *cluster.ServerFact) { s.ReadOnly = true }))
	if plan := Next(in); !plan.HasStep(StepGateLease) || plan.HasStep(StepSetWritable) {
		t.Errorf("steps %v, want the gate to open, and nothing else yet", plan.Steps)
	}
}
