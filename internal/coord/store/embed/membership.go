package embed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/baton-db/baton/internal/core/cluster"
)

// PromoteLearners turns each etcd learner (non-voting member) that has joined and caught up into a
// voting member, and returns their node names. It does nothing unless this member is the leader,
// because only the leader knows the learners' progress.
func (m *Member) PromoteLearners(ctx context.Context) (promoted []string, err error) {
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
			return promoted, fmt.Errorf("promote the store member of node %s to a voting member: %w", e.Name, err)
		default:
			promoted = append(promoted, e.Name)
			m.log.Info("promoted a new store member to a voting member", "node", e.Name, "member", formatMemberID(uint64(e.ID)))
		}
	}
	return promoted, nil
}

// RemoveMember permanently removes the etcd member of node n, whether it is running or not. It
// succeeds if the member is no longer listed.
//
// It returns ErrMemberRunning if n is this node. All other errors come from etcd.
func (m *Member) RemoveMember(ctx context.Context, n cluster.NodeName) error {
	if n == m.opts.Self {
		return fmt.Errorf("remove the store's member %s: %w: it is serving this request; run the command on another node", n, ErrMemberRunning)
	}
	err := m.retryMemberChange(ctx, func() error {
		list, err := m.client.MemberList(ctx)
		if err != nil {
			return fmt.Errorf("list the store's members: %w", err)
		}
		for _, e := range list.Members {
			_, known := m.opts.Peers[n]
			if e.Name != string(n) && !(known && slices.Contains(e.PeerURLs, m.opts.peerURL(n))) {
				continue
			}
			if _, err := m.client.MemberRemove(ctx, e.ID); err != nil && !errors.Is(err, rpctypes.ErrMemberNotFound) {
				return err
			}
			m.log.Info("a member was removed from the store", "node", n, "member", formatMemberID(e.ID))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("remove the store's member %s: %w", n, err)
	}
	return nil
}
