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
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// serveAPI serves the API on the socket until ctx is cancelled.
func serveAPI(ctx context.Context, env *environment, s *server.Server, l net.Listener) {
	if err := env.platform.ServeAPI(s, ctx, l); err != nil && ctx.Err() == nil {
		env.Log.Error("failed to serve the API", "err", err)
	}
}

// apiAgent implements server.Agent by combining the components that handle its requests.
type apiAgent struct {
	*storeAccess
	*restarter
	*hostInspector
	*membership.Manager
}

// clearHookFailures ends the condition hook-failed on this node, and returns the failures.
func (env *environment) clearHookFailures(ctx context.Context) ([]string, error) {
	set, err := callInMainLoop(ctx, env, func(l *mainLoop) *hooks.Set { return l.hooks })
	if err != nil {
		return nil, err
	}
	return set.ClearFailures(), nil // outside the main loop, because it posts an event there
}

// storeAccess gives API requests and components access to the store. Its methods fail until this
// node has joined the store. It implements auth.DocumentStore.
type storeAccess struct {
	observeOnly bool
	mu          sync.Mutex
	client      *storeClient // nil until this node has joined the store
}

func (a *storeAccess) setClient(s *storeClient) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.client = s
}

// withStore runs a store operation with the timeout for API requests.
func (a *storeAccess) withStore(ctx context.Context, do func(context.Context, *storeClient) error) error {
	s, err := a.joinedStore()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	return do(ctx, s)
}

// ListDocuments returns all shared authentication entries of one kind from the store, by name.
func (a *storeAccess) ListDocuments(ctx context.Context, kind string) (all map[string][]byte, err error) {
	err = a.withStore(ctx, func(ctx context.Context, s *storeClient) error {
		all, err = s.ListDocuments(ctx, kind)
		return err
	})
	return all, err
}

// PutDocument writes a shared authentication entry to the store.
func (a *storeAccess) PutDocument(ctx context.Context, kind, name string, value []byte, keep int) error {
	return a.withStore(ctx, func(ctx context.Context, s *storeClient) error { return s.PutDocument(ctx, kind, name, value, keep) })
}

// DeleteDocumentIfPresent deletes a shared authentication entry from the store. If several callers
// try to delete the same entry, only the first succeeds.
func (a *storeAccess) DeleteDocumentIfPresent(ctx context.Context, kind, name string) error {
	return a.withStore(ctx, func(ctx context.Context, s *storeClient) error { return s.DeleteDocumentIfPresent(ctx, kind, name) })
}

// DeleteDocument deletes a shared authentication entry from the store.
func (a *storeAccess) DeleteDocument(ctx context.Context, kind, name string) error {
	return a.withStore(ctx, func(ctx context.Context, s *storeClient) error { return s.DeleteDocument(ctx, kind, name) })
}

// apiStoreTimeout is how long an API request waits for the store to respond.
const apiStoreTimeout = 3 * time.Second

// SubmitRequest writes a request, such as one for a switchover, to the store. It implements
// server.Agent.
func (a *storeAccess) SubmitRequest(ctx context.Context, request cluster.Request) error {
	if a.observeOnly {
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
func (a *storeAccess) RefuseRequest(ctx context.Context, request cluster.Request) error {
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
func (a *storeAccess) joinedStore() (*storeClient, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.client == nil {
		return nil, errors.New("this node has not joined the store yet: on the first start, it waits for the agents of all nodes")
	}
	return a.client, nil
}

// NodeTimelines reads the timeline events that all nodes have saved in the store. It implements
// server.Agent.
func (a *storeAccess) NodeTimelines(ctx context.Context) ([]timeline.NodeTimeline, error) {
	s, err := a.joinedStore()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, apiStoreTimeout)
	defer cancel()
	return s.ReadTimelines(ctx)
}

// DeleteRequest removes a refused request from the store after its sender has read the refusal.
func (a *storeAccess) DeleteRequest(ctx context.Context, id string) error {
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

// storeMonitor reads the store's status and the history for display.
type storeMonitor struct {
	*environment
	store       *storeClient
	statusCache *statusCache
}

// pollStoreStatus periodically reads the store's status, such as its leader, and the last failover
// or switchover. Finding the last failover or switchover requires reading the whole history. The
// history is therefore read often only while nodes may still add events to it.
func (m *storeMonitor) pollStoreStatus(ctx context.Context) {
	var epoch cluster.Epoch
	var updatesUntil, read, polledAt cluster.Instant
	var status api.StoreStatus
	var members cluster.StoreFact
	clock.RunEvery(ctx, 2*time.Second, func() {
		call, cancel := context.WithTimeout(ctx, time.Second)
		if m.store.member != nil || status.Members == 0 || m.clock.Now().Sub(polledAt) >= externalStorePollInterval {
			status, members = m.store.readStatus(call, m.Config.Nodes)
			polledAt = m.clock.Now()
		}
		status, members := status, members // copy both values, because the main loop reads them later
		if m.store.member != nil {
			if _, err := m.store.member.PromoteLearners(call); err != nil {
				m.Log.Debug("a new store member is not a voter yet", "err", err)
			}
		}
		cancel()
		r := m.clusterRecord()
		now := m.clock.Now()
		if r.Epoch != epoch || r.Phase != cluster.PhaseSteady {
			epoch, updatesUntil = r.Epoch, now.Add(historyUpdateWindow)
		}
		var history []timeline.Switch
		var last *api.SwitchSummary
		if now <= updatesUntil || now.Sub(read) >= historyRefreshInterval {
			history, last = m.readHistory(ctx)
			read = now
		}
		m.postEvent(func(l *mainLoop) {
			l.storeStatus = status
			l.node.UpdateStoreMembers(members)
			l.node.Conditions.Set(cluster.StoreDegraded, describeDegradedStore(status))
			l.node.Conditions.Set(cluster.StoreSlow, m.store.slowDiskReason())
			if last != nil {
				l.history, l.lastPrimaryChange, l.lastPrimaryChangeReadAt = history, last, now
			}
			policy := decide.StoreLeaderPolicy{Record: l.node.Cache.Record, Settings: l.node.Settings}
			if better := policy.BetterLeaders(l.node.Self); status.Leader == l.node.Self && len(better) > 0 {
				go m.store.transferLeadership(ctx, better)
			}
		})
	})
}

// timelineCompleteAfter is how long after a failover or switchover all nodes can be expected to
// have saved their timeline events. The nodes save them twice per second.
const timelineCompleteAfter = time.Second

// lastOutageDuration returns how long writes were unavailable in the failover or switchover that
// started the current epoch. It returns nil until all nodes have saved their timeline events.
func (l *mainLoop) lastOutageDuration() *api.SwitchSummary {
	if s := l.lastPrimaryChange; s != nil && s.Epoch == l.node.Cache.Record.Epoch && l.node.Cache.Record.Phase == cluster.PhaseSteady &&
		l.lastPrimaryChangeReadAt.Sub(l.node.Cache.PhaseStartedAt) > timelineCompleteAfter {
		return s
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
func reportLateLeaseRenewal(env *environment, count *atomic.Int64, detail string) {
	seq := count.Add(1)
	env.setCondition(cluster.LeaseRenewalLate, detail)
	time.AfterFunc(lateRenewalDisplayTime, func() {
		if count.Load() == seq {
			env.setCondition(cluster.LeaseRenewalLate, "")
		}
	})
}

// readHistory returns all failovers and switchovers, and the summary of the latest one. Both are nil
// if there is none or the store does not respond.
func (m *storeMonitor) readHistory(ctx context.Context) ([]timeline.Switch, *api.SwitchSummary) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts, err := m.store.ReadTimelines(ctx)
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
	m.statusCache.primaryChanges.Store(&all)
	return switches, &all[0]
}
