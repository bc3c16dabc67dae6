package reconcile

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A newly started agent reads the primary's fact from the store, where it is rarely rewritten. The
// agent's own server may be far ahead of that fact.
func TestDivergence_IgnoresStalePrimaryState(t *testing.T) {
	in := replicaInput(editServer(func(s *cluster.ServerFact) { s.Executed = mustParseGTID("0-1-150") }))
	primaryReports := func(reading uint64, at string) {
		p := in.Peers["db1"]
		p.Server.ReadCount, p.Server.Executed = reading, mustParseGTID(at)
		in.Peers["db1"] = p
	}

	primaryReports(10, "0-1-100")
	d := DivergenceDetector{}.Update(in)
	for _, tt := range []struct {
		reading uint64
		at      string
		errant  string
	}{
		{90, "0-1-149", ""}, // read before the snapshot was taken
		{90 + pollsUntilCompare - 1, "0-1-149", ""},
		{90 + pollsUntilCompare, "0-1-149", "0-1-150..150"},
		{90 + 2*pollsUntilCompare, "0-1-160", "0-1-150..150"}, // the first update after the next snapshot
		{90 + 3*pollsUntilCompare, "0-1-160", ""},
	} {
		primaryReports(tt.reading, tt.at)
		d = d.Update(in)
		if got := d.Update(in).Errant.String(); got != tt.errant {
			t.Errorf("reading %d, %s: errant is %q, want %q", tt.reading, tt.at, got, tt.errant)
		}
	}
}
