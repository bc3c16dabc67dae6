package endpointtest

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// TargetWithReplicas returns the primary db1 of epoch 7 with a list of replicas. The node dbN has
// the address 10.77.0.1N.
func TargetWithReplicas(sequence int64, replicas ...cluster.NodeName) endpoint.Target {
	addressOf := func(n cluster.NodeName) netip.Addr { return netip.MustParseAddr("10.77.0.1" + string(n[len("db"):])) }
	list := endpoint.ReplicaList{Sequence: sequence, Healthy: []endpoint.Replica{}}
	for _, n := range replicas {
		list.Healthy = append(list.Healthy, endpoint.Replica{Node: n, Address: addressOf(n), Port: 3306})
	}
	return endpoint.Target{Epoch: 7, Node: "db1", Addresses: []netip.Addr{addressOf("db1")}, Port: 3306, Replicas: list}
}

// delayingStore holds back a write, and tells the caller that it has timed out.
type delayingStore struct {
	endpoint.CompareAndSwapKey
	deliver func() (bool, error)
}

func (s *delayingStore) CompareAndSwap(ctx context.Context, text []byte, revision int64) (bool, error) {
	s.deliver = func() (bool, error) { return s.CompareAndSwapKey.CompareAndSwap(ctx, text, revision) }
	return false, context.DeadlineExceeded
}

// CheckReplicaLists checks how a key-value endpoint of the cluster shop publishes the healthy
// replicas. Its key must not hold an epoch above 7.
func CheckReplicaLists(t *testing.T, e endpoint.CASEndpoint) {
	const (
		primary = `{"cluster":"shop","epoch":7,"node":"db1","address":"10.77.0.11","port":3306`
		db2     = `"replicas":[{"node":"db2","address":"10.77.0.12","port":3306}]}`
	)
	expect := func(what string, err error, want string) {
		t.Helper()
		text, _, readErr := e.Store.Read(t.Context())
		if err = errors.Join(err, readErr); err != nil || string(text) != want {
			t.Fatalf("%s: the key contains %s, want %s; error: %v", what, text, want, err)
		}
	}
	expect("first list", e.Set(t.Context(), TargetWithReplicas(10, "db2")), primary+`,"sequence":10,`+db2)
	expect("same list", e.Set(t.Context(), TargetWithReplicas(10, "db2")), primary+`,"sequence":10,`+db2)

	// The replica fails and returns, and the write of the empty list arrives last.
	slow, store := e, &delayingStore{CompareAndSwapKey: e.Store}
	slow.Store = store
	if err := slow.Set(t.Context(), TargetWithReplicas(11)); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("delayed write: %v", err)
	}
	expect("the replica returns", e.Set(t.Context(), TargetWithReplicas(12, "db2")), primary+`,"sequence":12,`+db2)
	_, err := store.deliver()
	expect("the delayed write arrives", err, primary+`,"sequence":12,`+db2)

	expect("the agent restarts with its clock set back", e.Set(t.Context(), TargetWithReplicas(5)), primary+`,"sequence":13,"replicas":[]}`)
	withoutList := TargetWithReplicas(0)
	withoutList.Replicas = endpoint.ReplicaList{}
	expect("replicas are turned off", e.Set(t.Context(), withoutList), primary+"}")
}
