package reconcile

import (
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
)

// The probe for a VIP owner takes longer than a fast election and promotion, and continues through
// both. A second probe would take the full time again while clients wait.
func TestVIPProbe_RunsOnlyOnceDuringElectionAndPromotion(t *testing.T) {
	serving := func(asked cluster.Epoch, more ...inputOption) Input {
		return primaryInput(append([]inputOption{inPhase(cluster.PhasePromoting, 6, "db1", "db3"),
			func(in *Input) {
				in.Lease = lease.Lease{Epoch: 6, ExpiresAt: testNow.Add(time.Second)}
				in.Record.Quorums = append(in.Record.Quorums,
					cluster.AckQuorum{Epoch: 6, Primary: "db1", Members: []cluster.NodeName{"db2", "db3"}, K: 1})
				in.LocalFact.MarkerAckedEpoch = 6
				in.Host.CompletedSteps = map[StepKind]cluster.Epoch{StepProbeAddresses: asked, StepEnableEvents: 6}
			},
			editHost(func(h *Host) { h.BoundCount = 0 })}, more...)...)
	}

	planned := func(in *Input) { in.Record.Planned = true }
	// left is the remaining time of this replica's lease grant to the primary.
	granted := func(left time.Duration, asked cluster.Epoch) Input {
		return replicaInput(func(in *Input) { in.VoteGrantedUntil = testNow.Add(left) }, editHost(func(h *Host) {
			h.BoundCount, h.CompletedSteps = 0, map[StepKind]cluster.Epoch{StepProbeAddresses: asked}
		}))
	}
	for name, tt := range map[string]struct {
		in    Input
		steps string
	}{
		"the probe has finished, so the VIPs are bound": {serving(6), "address"},
		"a running probe continues":                     {serving(0), "probe-addresses"},
		"the result is from the previous election":      {serving(5), "probe-addresses"},
		"a switchover probed in the previous epoch":     {serving(5, planned), "address"},
		"a switchover has not probed yet":               {serving(4, planned), "probe-addresses"},
		"the probe continues while the server is made writable": {
			serving(0, editServer(func(s *cluster.ServerFact) { s.ReadOnly = true })), "probe-addresses writable"},
		"no probe while the primary renews":                 {granted(900*time.Millisecond, 0), ""},
		"a probe starts after half a lease without renewal": {granted(400*time.Millisecond, 0), "probe-addresses"},
		"the probe continues after the lease has expired":   {granted(-time.Millisecond, 0), "probe-addresses"},
		"the speculative probe has already finished":        {granted(400*time.Millisecond, 6), ""},
		"the VIPs are already bound": {
			serving(0, editHost(func(h *Host) { h.BoundCount = h.AddressCount })), "verify"},
		"a manually removed VIP is bound again without a probe": {
			serving(0, inPhase(cluster.PhaseSteady, 6, "db1", "db3"), editHost(func(h *Host) { h.BoundCount = 0 })), "address"},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, s := range Next(tt.in).Steps {
				switch s.StepKind {
				case StepProbeAddresses, StepBindAddresses, StepVerifyEndpoints, StepSetWritable:
					got = append(got, s.String())
				}
			}
			if text := strings.Join(got, " "); text != tt.steps {
				t.Errorf("got steps %q, want %q", text, tt.steps)
			}
		})
	}
}
