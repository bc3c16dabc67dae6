package embed

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/lease"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Corrupt changes this member's local data without replicating the change, as a bad disk would.
func (m *Member) Corrupt(key, value string) {
	m.etcd.Server.KV().Put([]byte(key), []byte(value), lease.NoLease)
}

// Ready returns a channel that is closed once the member has joined a quorum.
func (m *Member) Ready() <-chan struct{} { return m.etcd.Server.ReadyNotify() }

// Client returns the in-process etcd client.
func (m *Member) Client() *clientv3.Client { return m.client }

// ID returns the etcd member ID, which changes with each Replace.
func (m *Member) ID() uint64 { return uint64(m.etcd.Server.MemberID()) }

// Leader returns the node name of the leader, or "" if there is none, and the number of members.
func (m *Member) Leader() (leader cluster.NodeName, members int) {
	leaderID := m.etcd.Server.Leader()
	all := m.etcd.Server.Cluster().Members()
	for _, p := range all {
		if p.ID == leaderID {
			leader = cluster.NodeName(p.Name)
		}
	}
	return leader, len(all)
}

// Replace replaces the member of a node by calling Invite and then PromoteMember.
func (m *Member) Replace(ctx context.Context, n cluster.NodeName) error {
	id, err := m.Invite(ctx, n)
	if err != nil {
		return err
	}
	return m.PromoteMember(ctx, n, id)
}
