package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// listenOnAPISocket opens the unix socket of the administration API.
func (a *Agent) listenOnAPISocket() (net.Listener, error) {
	return server.ListenUnixSocket(a.Config.SocketPath())
}

// serveAPI serves the API on the socket until ctx is cancelled.
func (a *Agent) serveAPI(ctx context.Context, l net.Listener) {
	if err := a.apiServer.Serve(ctx, l); err != nil && ctx.Err() == nil {
		a.Log.Error("failed to serve the API", "err", err)
	}
}

// newAPIServer returns this agent's API server, which handles requests from both the socket and the
// network.
func (a *Agent) newAPIServer() *server.Server {
	return server.NewServer(server.Options{Public: public.Handler(a.Config.Cluster, &a.statusCache, clock.Now, a.Log),
		Live: a.liveState, Agent: apiAgent{a, a.membership}, Rejoins: a, SharedSettings: a.settingsManager,
		Recoverer: recoveryAPIHandler{a.membership, a.recovery}, Notes: sharedKVStore{a}, HTTPListener: a.describeHTTPListener, Certificates: a.certificateManager(),
		Verifier: a.newVerificationRouter(), Now: a.Wall, Log: a.Log})
}

// apiAgent implements server.Agent by combining Agent with membership.Manager, which handles the
// requests about nodes and etcd members.
type apiAgent struct {
	*Agent
	*membership.Manager
}

// sharedKVStore gives access to the small key-value entries that all agents share through the
// store. It implements auth.DocumentStore. Its methods fail until this node has joined the store.
type sharedKVStore struct{ *Agent }

// withStore runs a store operation with the timeout for API requests.
func (n sharedKVStore) withStore(ctx context.Context, do func(context.Context, *storeClient) error) error {
	s, err := n.joinedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	return do(ctx, s)
}

// ListDocuments returns all shared authentication entries of one kind from the store, by name.
func (n sharedKVStore) ListDocuments(ctx context.Context, kind string) (all map[string][]byte, err error) {
	err = n.withStore(ctx, func(ctx context.Context, s *storeClient) error {
		all, err = s.ListDocuments(ctx, kind)
		return err
	})
	return all, err
}

// PutDocument writes a shared authentication entry to the store.
func (n sharedKVStore) PutDocument(ctx context.Context, kind, name string, value []byte, keep int) error {
	return n.withStore(ctx, func(ctx context.Context, s *storeClient) error { return s.PutDocument(ctx, kind, name, value, keep) })
}

// DeleteDocumentIfPresent deletes a shared authentication entry from the store. If several callers
// try to delete the same entry, only the first succeeds.
func (n sharedKVStore) DeleteDocumentIfPresent(ctx context.Context, kind, name string) error {
	return n.withStore(ctx, func(ctx context.Context, s *storeClient) error { return s.DeleteDocumentIfPresent(ctx, kind, name) })
}

// DeleteDocument deletes a shared authentication entry from the store.
func (n sharedKVStore) DeleteDocument(ctx context.Context, kind, name string) error {
	return n.withStore(ctx, func(ctx context.Context, s *storeClient) error { return s.DeleteDocument(ctx, kind, name) })
}

// apiStoreTimeout is how long an API request waits for the store to respond.
const apiStoreTimeout = 3 * time.Second

// SubmitRequest writes a request, such as one for a switchover, to the store. It implements
// server.Agent.
func (a *Agent) SubmitRequest(ctx context.Context, request cluster.Request) error {
	if a.Config.Mode == cluster.ModeObserve {
		return errors.New("this node runs in observe mode and does not submit requests: use another node")
	}
	s, err := a.joinedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	_, err = s.PutRequest(ctx, request)
	return err
}

// RefuseRequest marks a pending request in the store as refused. It implements server.Agent.
func (a *Agent) RefuseRequest(ctx context.Context, request cluster.Request) error {
	s, err := a.joinedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	if _, err = s.UpdateRequest(ctx, request); errors.Is(err, store.ErrConflict) {
		return &api.Error{Status: http.StatusConflict, Message: "request " + request.ID + " is no longer pending", Hint: "see `baton status`"}
	}
	return err
}

// joinedStore returns the store, or an error if this node has not joined it yet.
func (a *Agent) joinedStore() (*storeClient, error) {
	a.storeMu.Lock()
	defer a.storeMu.Unlock()
	if a.store == nil {
		return nil, errors.New("this node has not joined the store yet: on the first start, it waits for the agents of all nodes")
	}
	return a.store, nil
}

// NodeTimelines reads the timeline events that all nodes have saved in the store. It implements
// server.Agent.
func (a *Agent) NodeTimelines(ctx context.Context) ([]timeline.NodeTimeline, error) {
	s, err := a.joinedStore()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	return s.ReadTimelines(ctx)
}

// DeleteRequest removes a refused request from the store after its sender has read the refusal.
func (a *Agent) DeleteRequest(ctx context.Context, id string) error {
	s, err := a.joinedStore()
	if err != nil {
		return err
	}
	return s.DeleteRequest(ctx, id)
}

// After a failover or switchover, nodes may add timeline events to the history for as long as
// historyUpdateWindow. The agent reads the history often during that time, and otherwise only every
// historyRefreshInterval.
const (
	historyUpdateWindow    = 30 * time.Second
	historyRefreshInterval = time.Minute
)

// externalStorePollInterval is how often the status of an external store's members is polled. It is
// long, because thousands of agents may share that store.
const externalStorePollInterval = 15 * time.Second

// pollStoreStatus periodically reads the store's status, such as its leader, and the last failover
// or switchover. Finding the last failover or switchover requires reading the whole history. The
// history is therefore read often only while nodes may still add events to it.
func (a *Agent) pollStoreStatus(ctx context.Context) {
	var epoch cluster.Epoch
	var updatesUntil, read, polledAt cluster.Instant
	var status api.StoreStatus
	var members cluster.StoreFact
	clock.RunEvery(ctx, 2*time.Second, func() {
		call, cancel := context.WithTimeout(ctx, time.Second)
		if a.store.member != nil || status.Members == 0 || clock.Now().Sub(polledAt) >= externalStorePollInterval {
			status, members = a.store.readStatus(call, a.Config.Nodes)
			polledAt = clock.Now()
		}
		status, members := status, members // copy both values, because the main loop reads them later
		if a.store.member != nil {
			if _, err := a.store.member.PromoteLearners(call); err != nil {
				a.Log.Debug("a new store member is not a voter yet", "err", err)
			}
		}
		cancel()
		r, _ := a.loop.clusterState.get()
		now := clock.Now()
		if r.Epoch != epoch || r.Phase != cluster.PhaseSteady {
			epoch, updatesUntil = r.Epoch, now.Add(historyUpdateWindow)
		}
		var history []timeline.Switch
		var last *api.SwitchSummary
		if now <= updatesUntil || now.Sub(read) >= historyRefreshInterval {
			history, last = a.readHistory(ctx)
			read = now
		}
		a.postEvent(func(l *mainLoop) {
			l.storeStatus, l.Node.Store = status, members
			l.Conditions.Set(cluster.StoreDegraded, describeDegradedStore(status))
			l.Conditions.Set(cluster.StoreSlow, a.store.slowDiskReason())
			if last != nil {
				l.history, l.lastPrimaryChange, l.lastPrimaryChangeReadAt = history, last, now
			}
			policy := storeLeaderPolicy{record: l.Cache.Record, settings: l.Settings}
			if better := policy.betterLeaders(l.Self); status.Leader == l.Self && len(better) > 0 {
				go a.store.transferLeadership(ctx, better)
			}
		})
	})
}

// timelineCompleteAfter is how long after a failover or switchover all nodes can be expected to
// have saved their timeline events. The nodes save them twice per second.
const timelineCompleteAfter = time.Second

// lastOutageDuration returns how long writes were unavailable in the failover or switchover that
// started the current epoch. It returns nil until all nodes have saved their timeline events.
func (l *mainLoop) lastOutageDuration() *time.Duration {
	if s := l.lastPrimaryChange; s != nil && s.Epoch == l.Cache.Record.Epoch && l.Cache.Record.Phase == cluster.PhaseSteady &&
		l.lastPrimaryChangeReadAt.Sub(l.Cache.PhaseStartedAt) > timelineCompleteAfter {
		took := s.Took.Duration()
		return &took
	}
	return nil
}

// describeDegradedStore describes how many store members are healthy. It returns "" if all members
// are healthy or the status is unknown. If the status is unknown, a store problem shows in this
// node's lease renewals instead.
func describeDegradedStore(status api.StoreStatus) string {
	if status.Members == 0 || status.Healthy >= status.Members {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("%d of %d members of the store are healthy %s",
		status.Healthy, status.Members, status.Detail))
}

// lateRenewalDisplayTime is how long the status shows a warning after a late lease renewal.
const lateRenewalDisplayTime = time.Minute

// reportLateLeaseRenewal sets the LeaseRenewalLate condition after a late lease renewal. It clears the
// condition if no renewal is late for lateRenewalDisplayTime.
func (a *Agent) reportLateLeaseRenewal(detail string) {
	seq := a.lateRenewalCount.Add(1)
	a.postEvent(func(l *mainLoop) { l.Conditions.Set(cluster.LeaseRenewalLate, detail) })
	time.AfterFunc(lateRenewalDisplayTime, func() {
		if a.lateRenewalCount.Load() == seq {
			a.postEvent(func(l *mainLoop) { l.Conditions.Set(cluster.LeaseRenewalLate, "") })
		}
	})
}

// readHistory returns all failovers and switchovers, and the summary of the latest one. Both are nil
// if there is none or the store does not respond.
func (a *Agent) readHistory(ctx context.Context) ([]timeline.Switch, *api.SwitchSummary) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts, err := a.store.ReadTimelines(ctx)
	if err != nil {
		return nil, nil
	}
	switches := timeline.GroupByPrimaryChange(parts)
	if len(switches) == 0 {
		return nil, nil
	}
	all := make([]api.SwitchSummary, 0, len(switches))
	for _, s := range switches {
		all = append(all, api.SummarizePrimaryChange(s))
	}
	slices.SortStableFunc(all, func(x, y api.SwitchSummary) int { return cmp.Compare(y.Epoch, x.Epoch) })
	a.statusCache.primaryChanges.Store(&all)
	return switches, &all[0]
}
