package embed_test

import (
	"context"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
)

// TestCheckConsistency_ReportsMemberWithDifferentData checks that the leader names a member with different
// data while all members keep serving.
func TestCheckConsistency_ReportsMemberWithDifferentData(t *testing.T) {
	n := newTestCluster(t)
	n.start(nodeNames...)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if _, err := n.members["db1"].Client().Put(ctx, "/baton/shop/record", "{}"); err != nil {
		t.Fatal(err)
	}
	var leader *embed.Member
	var follower cluster.NodeName
	for leader == nil {
		for _, name := range nodeNames {
			if n.members[name].IsLeader() {
				leader = n.members[name]
			} else {
				follower = name
			}
		}
		time.Sleep(time.Millisecond)
	}

	if report, err := leader.CheckConsistency(ctx); report != "" || err != nil {
		t.Errorf("identical data: got %q, %v", report, err)
	}
	n.members[follower].Corrupt("/baton/shop/record", "{another}")
	if _, err := leader.Client().Put(ctx, "/baton/shop/lease", "{}"); err != nil {
		t.Fatal(err)
	}
	want := "the data of the store member on " + string(follower) + " differs from the data on "
	if report, err := leader.CheckConsistency(ctx); len(report) < len(want) || report[:len(want)] != want || err != nil {
		t.Errorf("after corrupting %s: got %q, %v", follower, report, err)
	}
	if report, err := n.members[follower].CheckConsistency(ctx); report != "" || err != nil {
		t.Errorf("a follower reported %q, %v", report, err)
	}
}
