package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The test checks the ack set of a new epoch in which the old primary, which was not at fault, is
// elected again on its own promise.
func TestInitialAckSet_KeepsMembersIfPrimaryIsReelected(t *testing.T) {
	blameless := editRecord(func(r *cluster.Record) { r.Failed = nil })
	for name, tt := range map[string]struct {
		world World
		want  []cluster.NodeName
	}{
		"the replicas are alive but have not promised yet": {
			newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100")), []cluster.NodeName{"db2", "db3"}},
		"one replica has promised": {
			newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100"), withPromise("db3", "0-1-100")),
			[]cluster.NodeName{"db2", "db3"}},
		"one replica's server is down": {
			newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100"), editFact("db2", serverDown)),
			[]cluster.NodeName{"db3"}},
		"one replica does not respond": {
			newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100"), withFactAge("db2", time.Minute)),
			[]cluster.NodeName{"db3"}},
		"one replica is held": {
			newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100"),
				editFact("db3", func(f *cluster.Fact) { f.HoldReason = "errant" })), []cluster.NodeName{"db2"}},
		"one replica is in observe mode": {
			newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100"),
				editFact("db3", func(f *cluster.Fact) { f.Mode = cluster.ModeObserve })), []cluster.NodeName{"db2"}},
		"one replica had already left the ack set": {newWorld(electingAfterDb1, blameless, withPromise("db1", "0-1-100"),
			editRecord(func(r *cluster.Record) {
				r.Quorums = []cluster.AckQuorum{{Epoch: 5, Primary: "db1", Members: []cluster.NodeName{"db2"}, K: 1}}
			})), []cluster.NodeName{"db2"}},
	} {
		t.Run(name, func(t *testing.T) {
			out := Next(tt.world, testNow)
			if out.Next == nil || out.Next.Primary != "db1" {
				t.Fatalf("db1 was not elected: %s %s", out.Why, out.Detail)
			}
			if got := out.Next.CurrentAckQuorum().Members; !slices.Equal(got, tt.want) {
				t.Errorf("the ack set is %v, want %v", got, tt.want)
			}
		})
	}
}
