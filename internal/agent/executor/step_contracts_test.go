package executor

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// stepContract says what a step must achieve on a strictHost.
type stepContract struct {
	step      reconcile.Step
	prepare   func(*strictHost)
	isDone    func(*strictHost, node.StepResult) bool // must hold if the step succeeds; nil if it must fail
	forbidden []string                                // operations that the step must never try
}

// disturbances happen during one operation of a step, and return the error of that operation.
var disturbances = map[string]func(*strictHost) error{
	"failure":      func(*strictHost) error { return errInjected },
	"cancellation": func(s *strictHost) error { s.cancel(ErrStepCancelled); return context.Canceled },
	"lease expiry": func(s *strictHost) error { s.hasLease = false; return nil },
}

// checkContracts runs each step without a fault, and then with each disturbance at each operation.
func checkContracts(t *testing.T, contracts map[string]stepContract) {
	for name, c := range contracts {
		t.Run(name, func(t *testing.T) {
			testsuite.RunInVirtualTime(t, func(t *testing.T) {
				calls, err := c.run(t, -1, nil)
				if c.isDone != nil && err != nil {
					t.Fatalf("the step fails without a fault: %v", err)
				}
				for i, call := range calls {
					if i > 1 && call == calls[i-1] && call == calls[i-2] {
						continue // further polls
					}
					for kind, disturb := range disturbances {
						if _, err := c.run(t, i, disturb); t.Failed() {
							t.Fatalf("with a %s at operation %d (%s), the step returned: %v", kind, i, call, err)
						}
					}
				}
			})
		})
	}
}

func (c stepContract) run(t *testing.T, at int, disturb func(*strictHost) error) (calls []string, err error) {
	s := newStrictHost(t)
	if c.prepare != nil {
		c.prepare(s)
	}
	s.disturb = func(index int) error {
		if index != at {
			return nil
		}
		return disturb(s)
	}
	r, err := s.execute(c.step)
	s.require(err != nil || c.isDone != nil && c.isDone(s, r), "a step succeeds only if it has done its work")
	s.require(!slices.ContainsFunc(c.forbidden, s.tried), fmt.Sprintf("the step avoids %q", c.forbidden))

	// The node also uses the result of a step that has failed.
	claimsSuccess := r.Done || r.Promise != nil || r.FinalPosition != nil || r.PositionAfterBlock != nil || r.MarkerAckedEpoch != 0 || r.ChangedAt != 0
	s.require(err == nil || !claimsSuccess, "a failed step gives no evidence")
	s.require(r.Gate == nil || reflect.DeepEqual(*r.Gate, s.gate), "the result has the final state of the gate")
	s.require(r.Addresses == nil || reflect.DeepEqual(*r.Addresses, s.vips), "the result has the final state of the VIPs")
	s.require(r.ClientsReset == 0 || s.did("reset clients"), "the result claims only successful resets")
	s.require(!s.becameWritableLate || errors.Is(err, ErrLeaseExpired) && s.server.ReadOnly, "a late change to writable is reverted")
	if r.FencedEpoch != 0 {
		s.checkFenced(r.FencedEpoch)
	}
	return s.calls, err
}

func hasGateMode(want reconcile.GateMode) func(*strictHost, node.StepResult) bool {
	return func(_ *strictHost, r node.StepResult) bool { return r.Gate.Mode == want }
}

func isNodeList(got []cluster.NodeName, want ...cluster.NodeName) bool {
	return slices.Equal(got, want)
}

func TestGateAndVIPSteps_KeepContractUnderFaults(t *testing.T) {
	paused := func(s *strictHost) { s.becomePrimary(); s.gate.Mode = reconcile.GateClientsPaused }
	checkContracts(t, map[string]stepContract{
		"close":                {step: reconcile.Step{StepKind: reconcile.StepGateClose}, prepare: paused, isDone: hasGateMode(reconcile.GateClosed)},
		"admit readers":        {step: reconcile.Step{StepKind: reconcile.StepGateReadOnly}, prepare: paused, isDone: hasGateMode(reconcile.GateOpenRead)},
		"open":                 {step: reconcile.Step{StepKind: reconcile.StepGateLease}, prepare: paused, isDone: hasGateMode(reconcile.GateOpenLeased)},
		"open without a lease": {step: reconcile.Step{StepKind: reconcile.StepGateLease}},
		"bind without a lease": {step: reconcile.Step{StepKind: reconcile.StepBindAddresses}},
		"bind": {step: reconcile.Step{StepKind: reconcile.StepBindAddresses}, prepare: (*strictHost).becomeCandidate,
			isDone: func(_ *strictHost, r node.StepResult) bool { return len(r.Addresses.Bound) == 1 }},
		"mute": {step: reconcile.Step{StepKind: reconcile.StepSilenceARP}, prepare: paused,
			isDone: func(_ *strictHost, r node.StepResult) bool {
				return r.Addresses.ARPSilenced && r.ARPMutedEpoch == stepEpoch
			}},
		"release": {step: reconcile.Step{StepKind: reconcile.StepReleaseAddresses}, prepare: paused,
			isDone: func(s *strictHost, r node.StepResult) bool { return len(r.Addresses.Bound) == 0 && s.did("unmute") }},
	})
}

func TestFence_KeepsContractUnderFaults(t *testing.T) {
	step := reconcile.Step{StepKind: reconcile.StepFence}
	isFenced := func(s *strictHost, r node.StepResult) bool {
		return r.FencedEpoch == stepEpoch && s.tried("reset clients") && (s.vips.ARPSilenced || len(s.vips.Bound) == 0)
	}
	checkContracts(t, map[string]stepContract{
		// Only a new session ends the previous one, whose last statement could make the server writable.
		"primary": {step: step, prepare: func(s *strictHost) { s.becomePrimary(); s.session = &strictSession{s: s} },
			isDone: func(s *strictHost, r node.StepResult) bool {
				return isFenced(s, r) && s.sessions > 0 && s.did("kill waiters") && s.tried("read counters") && s.tried("disable events")
			}},
		"primary that may be killed": {step: step, prepare: func(s *strictHost) { s.becomePrimary(); s.mayKill = true }, isDone: isFenced},
		"crashed primary":            {step: step, prepare: func(s *strictHost) { s.becomePrimary(); s.isAlive = false }, isDone: isFenced},
		"hung primary that may not be killed": {step: step,
			prepare: func(s *strictHost) { s.becomePrimary(); s.IsServerHung = func() bool { return true } }},
		"hung replica": {step: step, isDone: isFenced, forbidden: []string{"connect"},
			prepare: func(s *strictHost) { s.mayKill, s.IsServerHung = true, func() bool { return true } }},
		"writable replica": {step: step, prepare: func(s *strictHost) { s.server.ReadOnly, s.mayKill = false, true }, isDone: isFenced, forbidden: []string{"kill"}},
		"service": {step: step, isDone: isFenced, forbidden: []string{"connect"}, prepare: func(s *strictHost) {
			s.becomePrimary()
			s.Settings = func() cluster.Settings { return cluster.Settings{Service: true} }
		}},
	})
}

func TestDrain_KeepsContractUnderFaults(t *testing.T) {
	step, undo := reconcile.Step{StepKind: reconcile.StepDrain}, []string{"writable"}
	isFinal := func(s *strictHost, r node.StepResult) bool {
		return r.FinalPosition.Epoch == stepEpoch && r.FinalPosition.At.Equal(firstTransactions(s.executed)) && s.tried("disable events") &&
			s.server.ReadOnly && s.gate.Mode == reconcile.GateClientsPaused && !s.passesResponses && !s.hasUnreadRequest && !s.runsStatement
	}
	behind := func(s *strictHost) { s.becomePrimary(); s.isCandidateBehind = true }
	checkContracts(t, map[string]stepContract{
		"idle clients":   {step: step, prepare: (*strictHost).becomePrimary, isDone: isFinal},
		"unread request": {step: step, prepare: func(s *strictHost) { s.becomePrimary(); s.hasUnreadRequest = true }, isDone: isFinal},
		"slow candidate": {step: step, prepare: behind},
		"operator clears read_only": {step: step, prepare: func(s *strictHost) {
			s.becomePrimary()
			s.beforeStatus(func() { s.server.ReadOnly = false })
		}},
		// In the remaining cases, a previous agent may have published a final position.
		"already read-only": {step: step, prepare: func(s *strictHost) { behind(s); s.server.ReadOnly = true }, isDone: isFinal, forbidden: undo},
		"already paused": {step: step, prepare: func(s *strictHost) { behind(s); s.gate.Mode = reconcile.GateClientsPaused },
			isDone: isFinal, forbidden: []string{"writable", "resume"}},
		"request stays unread": {step: step, forbidden: undo, prepare: func(s *strictHost) {
			s.becomePrimary()
			s.gate.Mode, s.Sockets = reconcile.GateClientsPaused, strictSockets{&strictHost{hasUnreadRequest: true}}
		}},
	})
}

// beforeStatus changes the host before each status query.
func (s *strictHost) beforeStatus(change func()) {
	observe := s.Observe
	s.Observe = func(ctx context.Context) (cluster.Reading, error) {
		change()
		return observe(ctx)
	}
}

func TestPromise_KeepsContractUnderFaults(t *testing.T) {
	step := reconcile.Step{StepKind: reconcile.StepElectionPromise}
	external := func(s *strictHost) {
		s.server.Channels, s.server.Replica.ExternalSource = []cluster.Channel{{Source: "legacy:3306"}}, "legacy:3306"
	}
	checkContracts(t, map[string]stepContract{
		"replica": {step: step, isDone: func(s *strictHost, r node.StepResult) bool {
			p := r.Promise
			return isNodeList(r.Gate.Blocked, "db2", "db3") && !s.server.Replica.Started && p.Epoch == stepEpoch && p.Marker == stepEpoch-1 &&
				p.Incarnation == "first" && p.Received.Equal(firstTransactions(s.received)) && p.Executed.Equal(firstTransactions(s.executed))
		}},
		"receiver already stopped": {step: step, prepare: func(s *strictHost) { s.server.Replica = cluster.ReplicaFact{} },
			isDone: func(s *strictHost, r node.StepResult) bool {
				return r.Promise.Received.Equal(firstTransactions(s.received))
			}},
		"server restarts":         {step: step, prepare: func(s *strictHost) { s.beforeStatus(func() { s.server.Incarnation = "second" }) }},
		"receiver connects again": {step: step, prepare: func(s *strictHost) { s.beforeStatus(func() { s.server.Replica.Started = true }) }},
		"receiver runs again":     {step: step, prepare: func(s *strictHost) { s.beforeStatus(func() { s.server.Replica.Receiver = true }) }},
		"external source": {step: step, prepare: external, forbidden: []string{"stop receiver"},
			isDone: func(s *strictHost, r node.StepResult) bool {
				return r.Promise.Received.Equal(firstTransactions(s.executed))
			}},
		"external source changes": {step: step, prepare: func(s *strictHost) { external(s); s.server.Replica.ExternalSource = "" }},
	})
}

func TestPromotionSteps_KeepContractUnderFaults(t *testing.T) {
	elected := (*strictHost).becomeCandidate
	conflict := func(s *strictHost) { s.session = &strictSession{s: s, applyErr: &db.ApplierError{}} }
	checkContracts(t, map[string]stepContract{
		"apply": {step: reconcile.Step{StepKind: reconcile.StepApply, Position: firstTransactions(5), On: true}, forbidden: []string{"apply out of order"},
			isDone: func(s *strictHost, _ node.StepResult) bool { return s.reported.Executed.Equal(firstTransactions(5)) }},
		"applier fails": {step: reconcile.Step{StepKind: reconcile.StepApply}, prepare: conflict},
		"applier fails in a forced election": {step: reconcile.Step{StepKind: reconcile.StepApply, On: true}, prepare: conflict,
			isDone: func(s *strictHost, _ node.StepResult) bool { return s.did("apply out of order") }},
		"promote": {step: reconcile.Step{StepKind: reconcile.StepPromote, Node: "db2", On: true}, prepare: elected, forbidden: []string{"writable"},
			isDone: func(s *strictHost, r node.StepResult) bool {
				return r.Done && s.acks == 2 && isNodeList(r.Gate.Blocked, "db2")
			}},
		"detach": {step: reconcile.Step{StepKind: reconcile.StepDetach},
			isDone: func(s *strictHost, _ node.StepResult) bool { return s.did("detach") && !s.server.Replica.SemiSync }},
		"writable": {step: reconcile.Step{StepKind: reconcile.StepSetWritable}, prepare: elected, forbidden: []string{"skip"},
			isDone: func(s *strictHost, r node.StepResult) bool {
				return !s.server.ReadOnly && s.hasLease && r.ChangedAt != 0
			}},
		"writable after data loss": {step: reconcile.Step{StepKind: reconcile.StepSetWritable, On: true}, prepare: elected,
			isDone: func(s *strictHost, _ node.StepResult) bool { return !s.server.ReadOnly && s.hasLease && s.did("skip") }},
		"marker": {step: reconcile.Step{StepKind: reconcile.StepWriteEpochMarker},
			isDone: func(s *strictHost, r node.StepResult) bool {
				return r.MarkerAckedEpoch == stepEpoch && s.did("mark 7 db1")
			}},
	})
}

func TestAckSetSteps_KeepContractUnderFaults(t *testing.T) {
	primary, db3 := (*strictHost).becomePrimary, []cluster.NodeName{"db3"}
	waitsFor := func(acks int) func(*strictHost, node.StepResult) bool {
		return func(s *strictHost, _ node.StepResult) bool { return s.acks == acks && s.did("observe") }
	}
	checkContracts(t, map[string]stepContract{
		"block the last replica": {step: reconcile.Step{StepKind: reconcile.StepBlockReplication, Nodes: db3, EmptiesAckSet: true}, prepare: primary,
			isDone: func(s *strictHost, r node.StepResult) bool {
				return s.calls[0] == "trial" && s.did("trial") && isNodeList(r.Gate.BlockedReplicas, "db3") && r.PositionAfterBlock.Contains(firstTransactions(s.received))
			}},
		"unblock one replica": {step: reconcile.Step{StepKind: reconcile.StepUnblockReplication, Nodes: db3},
			prepare: func(s *strictHost) { s.gate.BlockedReplicas = []cluster.NodeName{"db2", "db3"} },
			isDone:  func(_ *strictHost, r node.StepResult) bool { return isNodeList(r.Gate.BlockedReplicas, "db2") }},
		"unmanaged replica": {step: reconcile.Step{StepKind: reconcile.StepSemiSyncSource, On: true, ExtraAcks: 1}, prepare: primary, isDone: waitsFor(3)},
		"primary stops waiting": {step: reconcile.Step{StepKind: reconcile.StepSemiSyncSource}, prepare: primary, isDone: waitsFor(0),
			forbidden: []string{"connect", "kill waiters"}},
		"former primary stops waiting": {step: reconcile.Step{StepKind: reconcile.StepSemiSyncSource}, prepare: func(s *strictHost) { s.acks = 2 }, isDone: waitsFor(0)},
		"replica stops acknowledging": {step: reconcile.Step{StepKind: reconcile.StepSemiSyncReplica},
			isDone: func(s *strictHost, _ node.StepResult) bool { return !s.server.Replica.SemiSync && s.did("observe") }},
		"resend": {step: reconcile.Step{StepKind: reconcile.StepResendAck}, isDone: func(s *strictHost, r node.StepResult) bool { return r.Done && s.did("resend") }},
	})
}

func TestReplicaSteps_KeepContractUnderFaults(t *testing.T) {
	afterElection := func(s *strictHost) {
		s.gate.Blocked, s.record.Required = []cluster.NodeName{"db2", "db3"}, firstTransactions(30)
		s.facts["db3"] = cluster.Fact{Server: cluster.ServerFact{Executed: firstTransactions(10), Purged: firstTransactions(3),
			Replica: cluster.ReplicaFact{Received: firstTransactions(20)}}}
	}
	// The source can send again only what it has applied and not purged.
	mayDiscardOnlyResendable := func(s *strictHost, _ node.StepResult) bool {
		return s.source.KnownGTIDs.Subtract(firstTransactions(1)).Equal(firstTransactions(10).Subtract(firstTransactions(3)))
	}
	checkContracts(t, map[string]stepContract{
		"outside the ack set": {step: reconcile.Step{StepKind: reconcile.StepReplicate, Node: "db3"}, prepare: afterElection,
			isDone: func(s *strictHost, r node.StepResult) bool {
				return s.source.Node == "db3" && !s.source.SemiSync && !s.source.Lagging && s.source.KnownGTIDs.IsZero() &&
					s.source.ExpectedGTIDs.Contains(s.record.Required) && isNodeList(r.Gate.Blocked, "db2")
			}},
		"restarted primary": {step: reconcile.Step{StepKind: reconcile.StepReplicate, Node: "db3", On: true},
			prepare: func(s *strictHost) { s.server.Replica = cluster.ReplicaFact{} },
			isDone:  func(s *strictHost, _ node.StepResult) bool { return s.source.SemiSync && s.tried("disable events") }},
		"lagging": {step: reconcile.Step{StepKind: reconcile.StepReplicate, Node: "db3", RelayLog: reconcile.DiscardRelayLog},
			prepare: afterElection, isDone: mayDiscardOnlyResendable},
		"repair": {step: reconcile.Step{StepKind: reconcile.StepReconnect, Node: "db2"},
			isDone: func(s *strictHost, _ node.StepResult) bool { return s.did("replicate") && s.executed == s.received }},
		"repair of a delayed replica": {step: reconcile.Step{StepKind: reconcile.StepReconnect, Node: "db3"}, forbidden: []string{"apply"},
			prepare: func(s *strictHost) { afterElection(s); s.server.Replica.Delay = 60 }, isDone: mayDiscardOnlyResendable},
		"stop": {step: reconcile.Step{StepKind: reconcile.StepStopReplication},
			isDone: func(s *strictHost, _ node.StepResult) bool { return !s.server.Replica.Started }},
		"read-only": {step: reconcile.Step{StepKind: reconcile.StepSetReadOnly}, prepare: func(s *strictHost) { s.server.ReadOnly = false },
			isDone: func(s *strictHost, _ node.StepResult) bool { return s.reported.ReadOnly }},
	})
}

func TestFence_StoppingAgentDoesNotKillBusyServer(t *testing.T) {
	s := &fakeHost{alive: true, running: true}
	h, server := s.host(), &failingServer{stage: s}
	h.Database, h.Progress = server, fakeProgress{server, 0}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if r, err := h.fence(ctx, 5); err == nil || r.FencedEpoch != 0 || slices.Contains(s.calls, "kill the server") {
		t.Errorf("fenced epoch %d after %q: %v", r.FencedEpoch, s.calls, err)
	}
}
