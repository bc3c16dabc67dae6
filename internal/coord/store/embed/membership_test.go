package embed_test

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
)

// TestMembership_AddAndRemoveWhileServing adds a fourth node to the configuration of each member in
// turn. The node joins as a learner and is promoted once it has caught up. Then another node is
// removed permanently.
func TestMembership_AddAndRemoveWhileServing(t *testing.T) {
	t.Parallel()
	n := newTestCluster(t)
	n.start(nodeNames...)
	n.put("db1", "before")

	const db4 = cluster.NodeName("db4")
	n.peers[db4] = netip.AddrPortFrom(uniqueLoopback(), n.peers["db1"].Port()+3)
	n.writeCert(db4, n.ca)
	t.Cleanup(func() { n.stop(db4) })
	for _, name := range nodeNames {
		n.stop(name)
		n.put(nodeNames[(slices.Index(nodeNames, name)+1)%len(nodeNames)], "without "+string(name))
		n.start(name)
	}
	if _, err := n.members["db1"].Invite(timeoutContext(t, testTimeout), db4); err != nil {
		t.Fatal(err)
	}
	n.start(db4)
	n.eventually("db4 is a voting member", func(ctx context.Context) error {
		for _, m := range n.members {
			if _, err := m.PromoteLearners(ctx); err != nil {
				return err
			}
		}
		list, err := n.members["db1"].Client().MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			if m.Name == string(db4) && !m.IsLearner {
				return nil
			}
		}
		return errors.New("not yet")
	})
	n.waitForKey(db4, "before")

	gone := n.members["db2"]
	if err := gone.RemoveMember(timeoutContext(t, testTimeout), "db2"); !errors.Is(err, embed.ErrMemberRunning) {
		t.Errorf("a member removing itself: got %v, want ErrRunning", err)
	}
	for range 2 { // the second call simulates a retry after a lost response
		if err := n.members["db1"].RemoveMember(timeoutContext(t, testTimeout), "db2"); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-gone.Done():
	case <-timeoutContext(t, testTimeout).Done():
		t.Fatal("the removed member is still running")
	}
	if err := gone.Err(); !errors.Is(err, embed.ErrRemoved) {
		t.Errorf("got %v, want ErrRemoved", err)
	}
	_ = gone.Close(timeoutContext(t, testTimeout)) // it has already stopped
	delete(n.members, "db2")

	n.stop("w1") // two of the three remaining members stay up
	n.put("db1", "after")
	n.waitForKey(db4, "after")
	if _, of := n.members["db1"].Leader(); of != 3 {
		t.Errorf("the store has %d members", of)
	}
}
