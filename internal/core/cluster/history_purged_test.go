package cluster

import (
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
)

func TestPurgedGTIDsNeededFrom_OmitsGTIDsInRelayLogOfDelayedReplica(t *testing.T) {
	parse := func(text string) gtid.Set {
		s, err := gtid.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	source := ServerFact{Purged: parse("0-1-300")}
	for received, wantsPurged := range map[string]bool{"0-1-400": false, "0-1-200": true} {
		replica := ServerFact{Executed: parse("0-1-100"), Replica: ReplicaFact{Delay: 3600, Received: parse(received)}}
		if needs := replica.PurgedGTIDsNeededFrom(source); needs.IsZero() == wantsPurged {
			t.Errorf("with %s in the relay log: got purged set %q", received, needs)
		}
	}
}
