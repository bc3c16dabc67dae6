package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// TestOldNewsOfThePrimaryMakesNobodyDiverged: an agent that starts has the primary's fact from
// the store, where it is written seldom, and its server has long got more than that says.
func TestOldNewsOfThePrimaryMakesNobodyDiverged(t *testing.T) {
	in := replicaOf(server(func(s *cluster.ServerFact) { s.Executed = position("0-1-150") }))
	news := func(reading uint64, at string) {
		p := in.Peers["db1"]
		p.Server.ReadCount, p.Server.Executed = reading, position(at)
		in.Peers["db1"] = p
	}

	news(10, "0-1-100")
	d := Divergence{}.Look(in)
	for _, told := range []struct {
		reading uint64
		at      string
		errant  string
	}{
		{90, "0-1-149", ""}, // read before the snapshot, which had come by then
		{90 + readings - 1, "0-1-149", ""},
		{90 + readings, "0-1-149", "0-1-150..150"},
		{90 + 2*readings, "0-1-160", "0-1-150..150"}, // the next snapshot's first news
		{90 + 3*readings, "0-1-160", ""},
	} {
		news(told.reading, told.at)
		d = d.Look(in)
		if got := d.Look(in).Errant.String(); got != told.errant {
			t.Errorf("reading %d, %s: errant is %q, want %q", told.reading, told.at, got, told.errant)
		}
	}
}
