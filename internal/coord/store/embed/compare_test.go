package embed_test

import (
	"context"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
)

// TestAMemberThatHoldsOtherDataIsNamed: by the leader, while all of them serve.
func TestAMemberThatHoldsOtherDataIsNamed(t *testing.T) {
	n := newNodes(t)
	n.start(names...)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := n.members["db1"].Client().Put(ctx, "/baton/shop/record", "{}"); err != nil {
		t.Fatal(err)
	}
	var leader *embed.Member
	var follower cluster.NodeName
	for leader == nil {
		for _, name := range names {
			if n.members[name].IsLeader() {
				leader = n.members[name]
			} else {
				follower = name
			}
		}
		time.Sleep(time.Millisecond)
	}

	if said, err := leader.Differ(ctx); said != "" || err != nil {
		t.Errorf("all hold the same: %q, %v", said, err)
	}
	n.members[follower].Spoil("/baton/shop/record", "{another}")
	if _, err := leader.Client().Put(ctx, "/baton/shop/lease", "{}"); err != nil {
		t.Fatal(err)
	}
	want := "the member of " + string(follower) + " holds other data than those of "
	if said, err := leader.Differ(ctx); len(said) < len(want) || said[:len(want)] != want || err != nil {
		t.Errorf("%s was spoilt: %q, %v", follower, said, err)
	}
	if said, err := n.members[follower].Differ(ctx); said != "" || err != nil {
		t.Errorf("who does not lead says %q, %v", said, err)
	}
}
