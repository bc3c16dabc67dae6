package embed

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/lease"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Spoil changes what this member holds, as a bad disk would: the others hear nothing of it.
func (m *Member) Spoil(key, value string) {
	m.etcd.Server.KV().Put([]byte(key), []byte(value), lease.NoLease)
}

// Ready is closed once the member has found a majority and takes part.
func (m *Member) Ready() <-chan struct{} { return m.etcd.Server.ReadyNotify() }

// Client returns the client inside the process.
func (m *Member) Client() *clientv3.Client { return m.client }

// ID returns etcd's number of this member: a new one after each Replace.
func (m *Member) ID() uint64 { return uint64(m.etcd.Server.MemberID()) }

// Leader returns the node whose member leads, none if there is no leader, and
// how many members there are.
func (m *Member) Leader() (leader cluster.NodeName, members int) {
	lead := m.etcd.Server.Leader()
	all := m.etcd.Server.Cluster().Members()
	for _, p := range all {
		if p.ID == lead {
			leader = cluster.NodeName(p.Name)
		}
	}
	return leader, len(all)
}

// Replace gives a node's place in the store to a new member: Invite and Admit in one.
func (m *Member) Replace(ctx context.Context, n cluster.NodeName) error {
	id, err := m.Invite(ctx, n)
	if err != nil {
		return err
	}
	return m.Admit(ctx, n, id)
}
