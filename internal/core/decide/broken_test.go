package decide

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// withBrokenApplier stops a node's applier with an error, while its receiver keeps running.
func withBrokenApplier(n cluster.NodeName) worldOption {
	return editFact(n, func(f *cluster.Fact) {
		f.Server.Replica.Applier, f.Server.Replica.Broken, f.Server.Replica.Error = false, true, "1062: Duplicate entry"
		f.Server.Executed = mustParseGTID("0-1-50")
	})
}

// A replica that cannot apply its relay log must not prevent a healthy replica from serving.
func TestElection_BrokenReplicaDoesNotBlockOthers(t *testing.T) {
	only := editRecord(func(r *cluster.Record) { r.Quorums[0].Members = []cluster.NodeName{"db3"} })
	more := []worldOption{electingAfterDb1, withBrokenApplier("db2"), withPromise("db2", "0-1-120"), withPromise("db3", "0-1-100")}
	tried := editRecord(func(r *cluster.Record) { r.Failed = append(r.Failed, "db2") })
	force := editRecord(func(r *cluster.Record) { r.Force = true })
	for name, tt := range map[string]struct {
		changes  []worldOption
		winner   cluster.NodeName
		required string
	}{
		"its relay log is not required if it is outside the ack set": {append(more, only), "db3", "0-1-100"},
		"it is tried if only it may have acknowledged writes":        {more, "db2", "0-1-120"},
		"it is tried only once":                                      {append(more, tried), "", ""},
		"force drops the transactions that only it received":         {append(more, tried, force), "db3", "0-1-100"},
		"force tries it before dropping transactions":                {append(more, force), "db2", "0-1-120"},
	} {
		out := Next(newWorld(tt.changes...), testNow)
		switch {
		case tt.winner == "":
			if out.Next != nil || !strings.Contains(out.Detail, "Duplicate entry") {
				t.Errorf("%s: %+v (%s), want no winner and the replication error", name, out.Next, out.Detail)
			}
		case out.Next == nil || out.Next.Primary != tt.winner || !out.Next.Required.Equal(mustParseGTID(tt.required)):
			t.Errorf("%s: %+v (%s), want %s with %s", name, out.Next, out.Detail, tt.winner, tt.required)
		}
	}

	if c, _ := PreviewSwitchover(newWorld(withBrokenApplier("db2")), "", testNow); c.Winner != "db3" {
		t.Errorf("switchover candidate is %q, want db3", c.Winner)
	}
	if c, found := PreviewSwitchover(newWorld(withBrokenApplier("db2")), "db2", testNow); found {
		t.Errorf("a switchover to the broken replica chose %q, want a refusal", c.Winner)
	}
}

func TestPromoting_BrokenApplierAbortsPromotion(t *testing.T) {
	w := newWorld(withBrokenApplier("db2"), inPhase(cluster.PhasePromoting, 2*testSettings().Lease),
		editRecord(func(r *cluster.Record) { r.Primary, r.Previous = "db2", "db1" }))
	if out := Next(w, testNow); out.Next == nil || out.Why != cluster.CandidateStalled || !strings.Contains(out.Detail, "1062") {
		t.Errorf("got %+v: %s %s", out.Next, out.Why, out.Detail)
	}
}
