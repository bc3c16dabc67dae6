package recovery

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
)

var errSuperseded = errors.New("the cluster was recovered without this node")

// OnTick records whether this node could miss a recovery.
func (m *Manager) OnTick(_ context.Context, n *node.Node, tick node.TickResult) {
	m.mayMissRecovery.Store(n.MayMissRecovery(tick.Input.Now))
}

// MayBeSuperseded reports whether the cluster may have been recovered without this node.
func (m *Manager) MayBeSuperseded() bool { return m.mayMissRecovery.Load() }

// CheckNotSuperseded asks the other data nodes about a recovery, if this node could have missed one.
// If there was one, it fences this node and returns an error. A silent node causes no error.
func (m *Manager) CheckNotSuperseded(ctx context.Context) error {
	_, err := m.askDataNodes(ctx)
	return err
}

// MayDefendVIP reports whether this node may announce a VIP that another host claims. claimant is
// that host, or empty if it is not a known node. A claim with the virtual MAC address can be from
// any node. A node that claims the VIP and does not respond may be the primary of a recovered cluster.
func (m *Manager) MayDefendVIP(ctx context.Context, claimant cluster.NodeName, hasVirtualMAC bool) bool {
	silent, err := m.askDataNodes(ctx)
	return err == nil && !slices.ContainsFunc(silent, func(n cluster.NodeName) bool { return n == claimant || hasVirtualMAC })
}

// askDataNodes implements CheckNotSuperseded. It also returns the nodes whose generation stays unknown.
func (m *Manager) askDataNodes(ctx context.Context) (silent []cluster.NodeName, err error) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, n := range m.opts.ActiveConfig().ProtocolSettings().DataNodes() {
		if n == m.opts.Config.Node || m.link == nil || !m.MayBeSuperseded() {
			continue
		}
		all.Go(func() {
			if !m.askForGeneration(ctx, n) {
				mu.Lock()
				defer mu.Unlock()
				silent = append(silent, n)
			}
		})
	}
	all.Wait()
	if m.SupersededBy() != 0 {
		return nil, errSuperseded
	}
	return silent, nil
}

// askForGeneration fences this node if n was recovered without it. It returns false if that stays unknown.
func (m *Manager) askForGeneration(ctx context.Context, n cluster.NodeName) bool {
	response, err := m.sendRecoveryNotice(ctx, n, generationNotice{}) // an empty notice changes nothing on n
	if err != nil {
		// A node cannot serve in a recovered cluster if its agent is stopped or too old.
		return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, peer.ErrUnknownRequest)
	}
	if response.SupersededBy == 0 && response.Own.supersedes(m.noticeOfOwnGeneration(), m.opts.Config.Node) {
		if err := m.fenceAndSaveNotice(response.Own, string(n)); err != nil {
			m.opts.Log.Error("failed to record on disk that this node was declared lost", "err", err)
		}
	}
	return true
}
