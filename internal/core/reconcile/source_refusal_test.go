package reconcile

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
)

var refusedReplica = cluster.ReplicaFact{Source: "db1", Applier: true, Refused: true, Error: "error 1236"}

func TestSourceRefusal_BacksOffUntilAccepted(t *testing.T) {
	in := replicaInput()
	connected := cluster.ReplicaFact{Source: "db1", Applier: true, Started: true, Receiver: true}
	observe := func(r cluster.ReplicaFact, after time.Duration) {
		in.Now, in.LocalFact.Server.Replica = in.Now.Add(after), r
		in.SourceRefusal = in.SourceRefusal.Update(in)
	}
	attempts := 0
	for range 1200 {
		observe(refusedReplica, 100*time.Millisecond)
		if slices.ContainsFunc(Next(in).Steps, func(s Step) bool { return s.StepKind == StepReplicate }) {
			attempts++
			in.SourceRefusal = in.SourceRefusal.AfterAttempt()
			observe(connected, 0)
		}
		if in.SourceRefusal.Error == "" {
			t.Fatalf("the refusal was forgotten after %d attempts", attempts)
		}
	}
	if attempts != 12 || !in.SourceRefusal.IsPersistent() {
		t.Errorf("%d attempts in two minutes, want 12: %+v", attempts, in.SourceRefusal)
	}
	nextEpoch := in
	nextEpoch.Record.Epoch++
	if in.SourceRefusal.Update(nextEpoch).IsPersistent() {
		t.Error("the back-off continues in a new epoch")
	}
	if observe(connected, acceptedAfter); in.SourceRefusal.Error != "" {
		t.Error("a connected replica is still refused")
	}
}

func TestDivergence_RefusalRestoresErrantSetThatNewerGTIDsImply(t *testing.T) {
	in := replicaInput(editServer(func(s *cluster.ServerFact) { s.Flavor, s.Executed = flavor.MariaDB, mustParseGTID("0-1-105") }))
	var d DivergenceDetector
	compareWith := func(position string) string {
		for range 3 {
			p := in.Peers["db1"]
			p.Server.ReadCount, p.Server.Executed = p.Server.ReadCount+pollsUntilCompare, mustParseGTID(position)
			in.Peers["db1"] = p
			d = d.Update(in)
		}
		return d.Errant.String()
	}
	const errant, later = "0-1-101..105", "0-1-300,0-3-200"
	if first, second := compareWith("0-1-100,0-3-200"), compareWith(later); first != errant || second != "" {
		t.Fatalf("errant is %q, then %q", first, second)
	}
	in.LocalFact.Server.Replica = refusedReplica
	if got := compareWith(later); got != errant {
		t.Errorf("after the refusal, errant is %q, want %s", got, errant)
	}
}
