package embed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// memberChangeRetryDelay is the pause before retrying a membership change that etcd rejected
// temporarily.
const memberChangeRetryDelay = 100 * time.Millisecond

// Errors that prevent the replacement of an etcd member. Retrying on another node does not help.
var (
	// ErrNoSuchNode means that the node is not in the configuration.
	ErrNoSuchNode = errors.New("the configuration has no such node")
	// ErrMemberRunning means that the old etcd member is still running and must not be removed.
	ErrMemberRunning = errors.New("the node's store member is still running")
	// ErrNotInvited means that the invited member is no longer in the etcd member list, because
	// another replacement has removed it in the meantime.
	ErrNotInvited = errors.New("the member is no longer part of the store")
)

// Invite permanently removes the old etcd member of node n, if there is one, and adds a new member
// as a learner (non-voting member). Call it on the running member of any other node. Node n joins
// and copies all data when it starts with an empty data directory. A repeated call returns the same
// new member.
//
// etcd rejects membership changes until the members have been connected for 5 s, so the call can
// take that long.
//
// It can return ErrNoSuchNode and ErrMemberRunning. All other errors come from etcd.
func (m *Member) Invite(ctx context.Context, n cluster.NodeName) (id uint64, err error) {
	if _, ok := m.opts.Peers[n]; !ok {
		return 0, fmt.Errorf("replace the store's member %s: %w", n, ErrNoSuchNode)
	}
	if n == m.opts.Self {
		return 0, fmt.Errorf("replace the store's member %s: %w: it is serving this request; stop it, then run the command on another node",
			n, ErrMemberRunning)
	}
	// Retry the whole sequence, starting with the member list. A change may have been applied
	// although its response was lost, for example during a leader change.
	err = m.retryMemberChange(ctx, func() (err error) { id, err = m.replaceWithLearner(ctx, n); return err },
		rpctypes.ErrMemberNotFound, rpctypes.ErrPeerURLExist)
	if err != nil {
		return 0, fmt.Errorf("replace the store's member %s: %w", n, err)
	}
	return id, nil
}

// PromoteMember promotes an invited member to a voting member. It waits until the member has joined
// and caught up, or until ctx is done. It succeeds if the member already votes.
//
// It can return ErrNotInvited. All other errors come from etcd.
func (m *Member) PromoteMember(ctx context.Context, n cluster.NodeName, id uint64) error {
	err := m.retryMemberChange(ctx, func() error {
		_, err := m.client.MemberPromote(ctx, id)
		if errors.Is(err, rpctypes.ErrMemberNotLearner) {
			return nil // the member is already a voting member
		}
		return err
	})
	switch {
	case errors.Is(err, rpctypes.ErrMemberNotFound):
		return fmt.Errorf("replace the store's member %s: %w: %s", n, ErrNotInvited, formatMemberID(id))
	case err != nil:
		return fmt.Errorf("replace the store's member %s: it was invited, but can be promoted only after it has copied all data (is it running, with an empty data directory?): %w", n, err)
	}
	m.log.Info("a member of the store was replaced", "node", n, "member", formatMemberID(id))
	return nil
}

// replaceWithLearner removes the old member of node n, adds a learner and returns the learner's ID.
func (m *Member) replaceWithLearner(ctx context.Context, n cluster.NodeName) (uint64, error) {
	list, err := m.client.MemberList(ctx)
	if err != nil {
		return 0, fmt.Errorf("list the store's members: %w", err)
	}
	for _, e := range list.Members {
		if e.Name != string(n) && !slices.Contains(e.PeerURLs, m.opts.peerURL(n)) {
			continue
		}
		if e.Name == "" || e.IsLearner { // an earlier call has already added the new member
			return e.ID, nil
		}
		if err := m.checkNotRunning(ctx, e); err != nil {
			return 0, err
		}
		if _, err := m.client.MemberRemove(ctx, e.ID); err != nil {
			return 0, fmt.Errorf("remove the old store member %s: %w", formatMemberID(e.ID), err)
		}
		m.log.Info("a member was removed from the store", "node", n, "member", formatMemberID(e.ID))
	}

	added, err := m.client.MemberAddAsLearner(ctx, []string{m.opts.peerURL(n)})
	if err != nil {
		return 0, fmt.Errorf("add the new store member as a learner: %w", err)
	}
	return added.Member.ID, nil
}

// checkNotRunning returns ErrMemberRunning if the etcd member responds, because a running member
// must not be removed.
func (m *Member) checkNotRunning(ctx context.Context, e *pb.Member) error {
	for _, u := range e.PeerURLs {
		if a := m.peerClient.queryMembers(ctx, u); a.state == peerRunning {
			return fmt.Errorf("%w at %s: stop it first", ErrMemberRunning, u)
		}
	}
	return nil
}

// retryMemberChange retries an etcd membership change while it fails with one of transientErrors or
// with one of the additional errors that the caller passes.
func (m *Member) retryMemberChange(ctx context.Context, change func() error, extraRetryErrors ...error) error {
	for {
		err := change()
		if !slices.ContainsFunc(slices.Concat(transientErrors, extraRetryErrors), func(e error) bool { return errors.Is(err, e) }) {
			return err
		}
		if !clock.Sleep(ctx, memberChangeRetryDelay) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// transientErrors are the etcd errors that resolve without intervention.
var transientErrors = []error{rpctypes.ErrUnhealthy, rpctypes.ErrMemberLearnerNotReady, rpctypes.ErrTooManyLearners,
	rpctypes.ErrNoLeader, rpctypes.ErrLeaderChanged, rpctypes.ErrTimeoutDueToLeaderFail, rpctypes.ErrMemberNotEnoughStarted}
