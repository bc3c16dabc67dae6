package node

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A delayed older fact can arrive with a later store revision.
func TestClusterCache_IgnoresOutOfOrderNodeFact(t *testing.T) {
	b := NewClusterCache()
	b.UpdateNodeFact("db1", cluster.Fact{Agent: "a", Seq: 7, FencedEpoch: 3}, 10, 100)
	b.UpdateNodeFact("db1", cluster.Fact{Agent: "a", Seq: 6}, 11, 200)
	if got := b.Facts["db1"]; got.Value.Seq != 7 || got.Rev != 10 || got.At != 100 {
		t.Errorf("got %+v", got)
	}
	b.UpdateNodeFact("db1", cluster.Fact{Agent: "b", Seq: 1}, 12, 300)
	if got := b.Facts["db1"]; got.Value.Agent != "b" || got.Rev != 12 {
		t.Errorf("a new agent restarts the sequence numbers; got %+v", got)
	}
}
