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
	return membership.New(membership.Options{Config: a.Config, ActiveConfig: a.currentConfig, Build: a.Build,
		Agent: membershipAgent{a}, Settings: a.settingsManager, LostNodes: a.recovery, Snapshot: a.liveState.Snapshot, Notes: sharedKVStore{a}, Wall: a.Wall, Log: a.Log,
		JoinedStore: func() (membership.Store, error) {
			s, err := a.joinedStore()
			if err != nil {
				return nil, err
			}
			return membershipStore{s}, nil
		}})
}

// membershipStore implements membership.Store.
type membershipStore struct{ *storeClient }

func (s membershipStore) Status(ctx context.Context) (store.Status, error) { return s.etcd.Status(ctx) }

func (s membershipStore) EmbeddedMember() membership.StoreMember {
	if s.member == nil {
		return nil
	}
	return s.member
}

// membershipAgent implements membership.Agent.
type membershipAgent struct{ *Agent }

func (a membershipAgent) Primary(ctx context.Context) (cluster.NodeName, error) {
	return callInMainLoop(ctx, a.Agent, func(l *loop) cluster.NodeName { return l.Cache.Record.Primary })
}

func (a membershipAgent) IsStoreUnreachable(ctx context.Context) (bool, error) {
	return callInMainLoop(ctx, a.Agent, func(l *loop) bool {
		unreachable, _ := l.storeLiveness.state(clock.Now())
		return unreachable
	})
}

func (a membershipAgent) PingPeer(ctx context.Context, n cluster.NodeName) error {
	var empty struct{}
	return a.peerLink.Call(ctx, n, hostInfoPath, empty, &empty)
}

func (a membershipAgent) StopReplication(ctx context.Context) error {
	h, err := a.localDatabase()
	if err != nil {
		return err
	}
	return h.executor.WithDBSession(ctx, func(s db.Session) error {
		_, err := s.StopReceiver(ctx)
		return errors.Join(err, s.SetReplicaSemiSync(ctx, false))
	})
}

func (a membershipAgent) Stop(cause error) { a.host.stopAgent(cause) }
