package agent

import (
	"context"

	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
)

// membershipStoreAdapter implements membership.Store.
type membershipStoreAdapter struct{ *storeClient }

func (s membershipStoreAdapter) Status(ctx context.Context) (store.Status, error) {
	return s.etcd.Status(ctx)
}

func (s membershipStoreAdapter) EmbeddedMember() membership.StoreMember {
	if s.member == nil {
		return nil
	}
	return s.member
}

// membershipAgentAdapter implements membership.Agent.
type membershipAgentAdapter struct {
	*hostComponents
	*storeAccess
}

func (a membershipAgentAdapter) Primary(ctx context.Context) (cluster.NodeName, error) {
	return callInMainLoop(ctx, a.environment, func(l *mainLoop) cluster.NodeName { return l.node.Cache.Record.Primary })
}

func (a membershipAgentAdapter) IsStoreUnreachable(ctx context.Context) (bool, error) {
	return callInMainLoop(ctx, a.environment, func(l *mainLoop) bool {
		unreachable, _ := l.storeLiveness.state(a.clock.Now())
		return unreachable
	})
}

func (a membershipAgentAdapter) PingPeer(ctx context.Context, n cluster.NodeName) error {
	var empty struct{}
	return a.peerLink.Call(ctx, n, hostInfoPath, empty, &empty)
}

func (a membershipAgentAdapter) Stop(cause error) { a.stopAgent(cause) }
