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

// TestTheStoreGrowsAndShrinksWhileItServes: a fourth node is told to the others one by one,
// joins without a vote, gets one when it has everything, and another node leaves for good.
func TestTheStoreGrowsAndShrinksWhileItServes(t *testing.T) {
	t.Parallel()
	n := newNodes(t)
	n.start(names...)
	n.put("db1", "before")

	const db4 = cluster.NodeName("db4")
	n.peers[db4] = netip.AddrPortFrom(loopback(), n.peers["db1"].Port()+3)
	n.certify(db4, n.ca)
	t.Cleanup(func() { n.stop(db4) })
	for _, name := range names {
		n.stop(name)
		n.put(names[(slices.Index(names, name)+1)%len(names)], "without "+string(name))
		n.start(name)
	}
	if _, err := n.members["db1"].Invite(within(t, patience), db4); err != nil {
		t.Fatal(err)
	}
	n.start(db4)
	n.eventually("db4 has its vote", func(ctx context.Context) error {
		for _, m := range n.members {
			if _, err := m.AdmitLearners(ctx); err != nil {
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
	n.has(db4, "before")

	gone := n.members["db2"]
	if err := gone.Dismiss(within(t, patience), "db2"); !errors.Is(err, embed.ErrRunning) {
		t.Errorf("it removes itself: %v", err)
	}
	for range 2 { // the second time as after an answer that was lost
		if err := n.members["db1"].Dismiss(within(t, patience), "db2"); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-gone.Done():
	case <-within(t, patience).Done():
		t.Fatal("the member that was removed runs on")
	}
	if err := gone.Err(); !errors.Is(err, embed.ErrRemoved) {
		t.Errorf("it says %v", err)
	}
	_ = gone.Close(within(t, patience)) // it is dead already
	delete(n.members, "db2")

	n.stop("w1") // two of the three that are left
	n.put("db1", "after")
	n.has(db4, "after")
	if _, of := n.members["db1"].Leader(); of != 3 {
		t.Errorf("the store has %d members", of)
	}
}
