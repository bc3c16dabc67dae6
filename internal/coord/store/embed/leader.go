package embed

import (
	"context"
	"fmt"

	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// IsLeader reports whether this member leads the store, as far as it knows: a
// leader that has been cut off thinks so for up to an election's timeout.
func (m *Member) IsLeader() bool { return m.etcd.Server.Leader() == m.etcd.Server.MemberID() }

// MoveLeader makes that node's member the leader.
func (m *Member) MoveLeader(ctx context.Context, name cluster.NodeName) error {
	s := m.etcd.Server
	for _, p := range s.Cluster().Members() {
		if p.Name != string(name) {
			continue
		}
		lead := s.Leader()
		switch lead {
		case p.ID:
			return nil
		case 0:
			return fmt.Errorf("make %s lead the store: %w: nobody leads", name, store.ErrNoQuorum)
		}
		if err := s.MoveLeader(ctx, uint64(lead), uint64(p.ID)); err != nil {
			return fmt.Errorf("make %s lead the store: %w", name, err)
		}
		return nil
	}
	return fmt.Errorf("make %s lead the store: no member is called so", name)
}

// StepDown gives the leadership to another member, if this one leads, and returns
// when that one does. Whoever gets it may hand it back before this one has noticed:
// then it is given away once more.
func (m *Member) StepDown(ctx context.Context) error {
	for m.handOver(ctx); m.IsLeader(); m.handOver(ctx) {
		if !clock.Waited(ctx, m.opts.Election) {
			return ctx.Err()
		}
	}
	return nil
}

// Answers says why that node's member does not answer; nil if it does.
func (m *Member) Answers(ctx context.Context, name cluster.NodeName) error {
	if _, err := m.peers.get(ctx, m.opts.peerURL(name)+membersPath); err != nil {
		return fmt.Errorf("ask the store's member of %s: %w", name, err)
	}
	return nil
}

// probe asks another member whether it answers.
func (m *Member) probe(ctx context.Context, p store.Member) error {
	if len(p.PeerURLs) == 0 {
		return fmt.Errorf("member %s has no address", p.Name)
	}
	if a := m.peers.ask(ctx, p.PeerURLs[0]); a.kind == silent {
		return fmt.Errorf("member %s does not answer: %w", p.Name, a.err)
	}
	return nil
}
