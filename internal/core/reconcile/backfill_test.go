package reconcile

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// newAsyncCandidate returns the input of db2, elected after db1's server died in an asynchronous
// epoch.
func newAsyncCandidate(changes ...inputOption) Input {
	in := baseInput("db2")
	in.Host.Gate = GateOpenRead
	in.Settings.Durability, in.Settings.BackFill = cluster.Async, 5*time.Second
	in.Record = cluster.Record{SchemaVersion: cluster.SchemaVersion, Epoch: 6, Phase: cluster.PhasePromoting, Primary: "db2",
		Previous: "db1", Required: mustParseGTID("0-1-100"),
		Quorums: []cluster.AckQuorum{{Epoch: 5, Primary: "db1"}, {Epoch: 6, Primary: "db2"}}}
	in.Peers["db1"] = cluster.Fact{Node: "db1", Epoch: 6, FencedEpoch: 5,
		Server: cluster.ServerFact{State: cluster.ServerStopped}}
	in.LocalFact.Server.Replica = cluster.ReplicaFact{Source: "db1", Applier: true, Received: mustParseGTID("0-1-100")}
	in.Host.BoundCount = in.Host.AddressCount
	return applyOptions(in, changes)
}

func serverStepKinds(p Plan) (all []StepKind) {
	for _, s := range p.Steps {
		if s.Lane == LaneServer {
			all = append(all, s.StepKind)
		}
	}
	return all
}

func TestBackfill_FetchesFromFailedPrimary(t *testing.T) {
	for name, tt := range map[string]struct {
		in   Input
		want []StepKind
	}{
		"the previous primary's server is dead": {newAsyncCandidate(), []StepKind{StepBackfill}},
		"only once per epoch":                   {newAsyncCandidate(editHost(func(h *Host) { h.CompletedSteps[StepBackfill] = 6 })), []StepKind{StepPromote}},
		"a backfill of another epoch does not count": {
			newAsyncCandidate(editHost(func(h *Host) { h.CompletedSteps[StepBackfill] = 5 })), []StepKind{StepBackfill}},
		"backfill is disabled": {newAsyncCandidate(func(in *Input) { in.Settings.BackFill = 0 }), []StepKind{StepPromote}},
		"lossless mode needs no backfill": {
			newAsyncCandidate(func(in *Input) {
				in.Settings.Durability = cluster.Lossless
				in.Settings.OnEmptyAckSet = cluster.EmptyAckSetWait
			}),
			[]StepKind{StepPromote}},
		"a switchover needs no backfill": {newAsyncCandidate(func(in *Input) { in.Record.Planned = true }), []StepKind{StepPromote}},
		"the candidate was the previous primary": {
			newAsyncCandidate(func(in *Input) { in.Record.Quorums[0].Primary = "db2" }), []StepKind{StepPromote}},
		"the candidate also applies its relay log": {
			newAsyncCandidate(editServer(func(s *cluster.ServerFact) { s.Replica.Received = mustParseGTID("0-1-104") })), []StepKind{StepApply, StepBackfill}},
		"a candidate in between never served, so db1 is the source": {
			newAsyncCandidate(func(in *Input) { in.Record.Previous = "db3" }), []StepKind{StepBackfill}},
	} {
		t.Run(name, func(t *testing.T) {
			plan := Next(tt.in)
			if got := serverStepKinds(plan); !slices.Equal(got, tt.want) {
				t.Errorf("%v, want %v", got, tt.want)
			}
			for _, s := range plan.Steps {
				if s.StepKind == StepBackfill && (s.Node != "db1" || s.SkipReason != "") {
					t.Errorf("%s from %q: %q", s, s.Node, s.SkipReason)
				}
			}
		})
	}
}

// Backfilled transactions are received before they are applied. A reading that shows this state
// must not cancel the backfill.
func TestBackfill_RunningStepIsNotCanceled(t *testing.T) {
	before := Next(newAsyncCandidate()).Steps
	in := newAsyncCandidate(editServer(func(s *cluster.ServerFact) {
		s.Replica = cluster.ReplicaFact{Foreign: "127.0.0.1:63132", Started: true, Receiver: true, Applier: true,
			Received: mustParseGTID("0-1-160")}
	}))
	// A restart of the failed server must not cancel it either.
	in.Peers["db1"] = cluster.Fact{Node: "db1", Epoch: 6, Server: cluster.ServerFact{State: cluster.ServerStarting}}
	i := slices.IndexFunc(before, func(s Step) bool { return s.StepKind == StepBackfill })
	if i < 0 || !slices.ContainsFunc(Next(in).Steps, func(s Step) bool { return s.Key() == before[i].Key() }) {
		t.Errorf("%v is no longer planned: %v", before, Next(in).Steps)
	}
}

func TestBackfill_ExplainsWhyBinlogCannotBeFetched(t *testing.T) {
	for name, tt := range map[string]struct {
		fact cluster.Fact
		may  bool
	}{
		"dead":                   {cluster.Fact{Node: "db1", Server: cluster.ServerFact{State: cluster.ServerStopped}}, true},
		"dying":                  {cluster.Fact{Node: "db1", Server: cluster.ServerFact{State: cluster.ServerExiting}}, true},
		"hung, and being killed": {cluster.Fact{Node: "db1", Server: cluster.ServerFact{State: cluster.ServerHung}}, true},
		"last reported as up":    {cluster.Fact{Node: "db1", Server: cluster.ServerFact{State: cluster.ServerUp}}, false},
		"server is starting": {cluster.Fact{Node: "db1", Server: cluster.ServerFact{State: cluster.ServerStarting}},
			false},
		"server state is unknown": {cluster.Fact{Node: "db1"}, false},
		"no fact":                 {cluster.Fact{}, false},
		"observe mode": {cluster.Fact{Node: "db1", Mode: cluster.ModeObserve,
			Server: cluster.ServerFact{State: cluster.ServerStopped}}, false},
	} {
		if why := WhyBinlogCannotBeFetched("db1", tt.fact); (why == "") != tt.may {
			t.Errorf("%s: %q", name, why)
		}
	}
}

// Crash recovery may truncate the binary log that the candidate is reading.
func TestBackfill_FailedServerIsNotStartedWhileItsBinlogMayBeRead(t *testing.T) {
	dead := func(since time.Duration, changes ...inputOption) Input {
		in := newAsyncCandidate(changes...)
		in.Self, in.LocalFact.Node, in.LocalFact.FencedEpoch = "db1", "db1", 6
		in.LocalFact.Server = cluster.ServerFact{State: cluster.ServerStopped}
		in.Host.Gate, in.Host.BoundCount, in.Host.CanStartServer = GateClosed, 0, true
		in.PhaseStartedAt = testNow.Add(-since)
		return in
	}

	serves := func(in *Input) { in.Peers["db2"] = cluster.Fact{Node: "db2", Epoch: 6, ServingEpoch: 6} }
	for name, tt := range map[string]struct {
		in     Input
		starts bool
	}{
		"not while the log may be read":       {dead(3 * time.Second), false},
		"started after the timeout":           {dead(7 * time.Second), true},
		"started once the new primary serves": {dead(3*time.Second, serves), true},
		"started in lossless mode": {
			dead(3*time.Second, func(in *Input) { in.Settings.Durability = cluster.Lossless }), true},
		"started if another node is the backfill source": {
			dead(3*time.Second, func(in *Input) { in.Record.Quorums[0].Primary = "db3" }), true},
	} {
		if got := Next(tt.in).HasStep(StepStartServer); got != tt.starts {
			t.Errorf("%s: started: %t, %+v", name, got, Next(tt.in))
		}
	}
}
