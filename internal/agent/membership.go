package agent

import (
	"context"
	"errors"

	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// newMembershipManager creates the component that adds and removes nodes.
func (a *Agent) newMembershipManager() *membership.Manager {
	return membership.New(membership.Options{Config: a.Config, ActiveConfig: a.activeConfigWithoutPasswords, Build: a.Build,
		Agent: membershipAgentAdapter{a}, Settings: a.settingsManager, LostNodes: a.recovery, Snapshot: a.liveState.Snapshot, Notes: sharedKVStore{a}, Wall: a.Wall, Log: a.Log,
		JoinedStore: func() (membership.Store, error) {
			s, err := a.joinedStore()
			if err != nil {
				return nil, err
			}
			return membershipStoreAdapter{s}, nil
		}})
}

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
type membershipAgentAdapter struct{ *Agent }

func (a membershipAgentAdapter) Primary(ctx context.Context) (cluster.NodeName, error) {
	return callInMainLoop(ctx, a.Agent, func(l *mainLoop) cluster.NodeName { return l.Cache.Record.Primary })
}

func (a membershipAgentAdapter) IsStoreUnreachable(ctx context.Context) (bool, error) {
	return callInMainLoop(ctx, a.Agent, func(l *mainLoop) bool {
		unreachable, _ := l.storeLiveness.state(clock.Now())
		return unreachable
	})
}

func (a membershipAgentAdapter) PingPeer(ctx context.Context, n cluster.NodeName) error {
	var empty struct{}
	return a.peerLink.Call(ctx, n, hostInfoPath, empty, &empty)
}

func (a membershipAgentAdapter) StopReplication(ctx context.Context) error {
	h, err := a.localDatabase()
	if err != nil {
		return err
	}
	return h.executor.WithDBSession(ctx, func(s db.Session) error {
		_, err := s.StopReceiver(ctx)
		return errors.Join(err, s.SetReplicaSemiSync(ctx, false))
	})
}

func (a membershipAgentAdapter) Stop(cause error) { a.host.stopAgent(cause) }
