package embed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/baton-db/baton/internal/core/cluster"
)

// AdmitLearners gives those their vote who have been invited, have joined and have copied
// everything, and returns whose members they are. Only the leader does anything: it alone
// knows how far they are.
func (m *Member) AdmitLearners(ctx context.Context) (admitted []string, err error) {
	if !m.IsLeader() {
		return nil, nil
	}
	for _, e := range m.etcd.Server.Cluster().Members() {
		if !e.IsLearner || e.Name == "" {
			continue
		}
		switch _, err := m.client.MemberPromote(ctx, uint64(e.ID)); {
		case errors.Is(err, rpctypes.ErrMemberLearnerNotReady), errors.Is(err, rpctypes.ErrMemberNotLearner),
			errors.Is(err, rpctypes.ErrMemberNotFound):
		case err != nil:
			return admitted, fmt.Errorf("give the store's member of %s its vote: %w", e.Name, err)
		default:
			admitted = append(admitted, e.Name)
			m.log.Info("a new member of the store has its vote", "node", e.Name, "member", memberID(uint64(e.ID)))
		}
	}
	return admitted, nil
}

// Dismiss removes the member of a node that is to leave for good, running or not. One that
// is not listed any more is no error.
//
// Errors: ErrRunning if it is this one; anything else is etcd's.
func (m *Member) Dismiss(ctx context.Context, n cluster.NodeName) error {
	if n == m.opts.Self {
		return fmt.Errorf("remove the store's member %s: %w: it answers you; ask another node", n, ErrRunning)
	}
	err := m.insist(ctx, func() error {
		list, err := m.client.MemberList(ctx)
		if err != nil {
			return fmt.Errorf("list the members: %w", err)
		}
		for _, e := range list.Members {
			_, known := m.opts.Peers[n]
			if e.Name != string(n) && !(known && slices.Contains(e.PeerURLs, m.opts.peerURL(n))) {
				continue
			}
			if _, err := m.client.MemberRemove(ctx, e.ID); err != nil && !errors.Is(err, rpctypes.ErrMemberNotFound) {
				return err
			}
			m.log.Info("a member was removed from the store", "node", n, "member", memberID(e.ID))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("remove the store's member %s: %w", n, err)
	}
	return nil
}
