package agent

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/preheat"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/proc"
)

// loop is the agent's main loop. It collects observations, calls the decision core, swaps the
// record and starts steps. One goroutine owns it, and it never waits for the store, the server or
// the kernel. All slow work runs in other goroutines, which send their results back as events.
type loop struct {
	node.Node // this node's observations and the decisions based on them
	log       *slog.Logger
	wall      func() time.Time

	storeLiveness    *storeLiveness
	renewer          *leaseRenewer
	voter            *leaseVoter
	lanes            *laneRunner
	timeline         *timeline.Recorder
	swapper          *recordSwapper
	facts            *publisher[cluster.Fact]
	views            *publisher[cluster.View]
	observeNow       func() // triggers an immediate observation of the server
	queryLeaseExpiry func(node.ExpiryQuery)
	setHeartbeat     func(*node.Heartbeat)
	pollStore        func()
	components       [stageCount][]component

	state      persistentState
	saveState  func(persistentState) error
	errantData *errant.Manager // nil on a witness
	preheater  *preheat.Preheater
	clients    *clientconn.Ledger // nil if client connections are not tracked

	readProbeErrors  map[cluster.NodeName]string // errors of server.business.read on other nodes
	conditionSources map[cluster.Reason]map[string]string
	transientSeq     int    // counts the transient conditions shown so far
	onResigned       func() // called once a stopping node is no longer the primary

	hooks            *hooks.Set
	endpoints        *endpointmgr.Set
	endpointSettings []api.EndpointSetting   // all configured endpoints, for display
	addresses        api.ConfiguredAddresses // host addresses and VIPs, for display
	suspicionSpan    *timeline.RunningStep   // open while the primary is suspected to have failed
	lastResponses    *lastResponses          // of the other nodes' servers
	storeStatus      api.StoreStatus
	lastSwitch       *api.SwitchSummary
	lastSwitchReadAt cluster.Instant // when lastSwitch was read
	live             *server.LiveState
	statusCache      *statusCache // may be nil
	clusterState     clusterState
	observeMode      observeModeState
	loggedReason     cluster.Reason
	accountErrors    map[string]string       // keyed by the rejected operation
	loggedConditions map[cluster.Reason]bool // conditions that have been logged as raised
}

// event is a state update that runs in the main loop's goroutine.
type event func(*loop)

// run processes events until ctx is cancelled.
func (l *loop) run(ctx context.Context, events <-chan event) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			l.lanes.running.Wait()
			return
		case e := <-events:
			e(l)
		case f := <-l.lanes.results:
			l.onStepResult(f)
		case <-l.renewer.changed:
		case <-timer.C:
		}
		l.drainEvents(events)
		wake := l.tick(ctx)
		timer.Reset(wake)
	}
}

// drainEvents processes the queued events, so that one tick handles all of them.
func (l *loop) drainEvents(events <-chan event) {
	for range 100 {
		select {
		case e := <-events:
			e(l)
		case f := <-l.lanes.results:
			l.onStepResult(f)
		default:
			return
		}
	}
}

func (l *loop) onStepResult(f stepResult) {
	l.lanes.finish(f, clock.Now())
	if f.err != nil {
		l.RecordStepFailure(f.step)
	}
	l.ApplyResult(f.step, f.result)
	if f.step.StepKind == reconcile.StepFence && f.result.FencedEpoch != 0 {
		l.observeNow()
	}
}

// tick runs one iteration: it evaluates the current state, starts the resulting actions, and
// returns the delay until the next iteration.
func (l *loop) tick(ctx context.Context) time.Duration {
	now := clock.Now()
	l.recordMissedRenewals()
	l.reportReadProbeErrors()
	result := l.Tick(l.tickInput(now))
	if result.Fact != nil {
		l.facts.put(*result.Fact)
	}
	if result.View != nil {
		l.views.put(*result.View)
	}
	l.logOutcomeReason()
	l.logConditionChanges()
	wake := result.WakeAt
	l.storeLiveness.setPollInterval(node.StorePollInterval(l.Cache.Record, l.Settings))
	l.setHeartbeat(&result.Heartbeat)
	if result.ExpiryQuery != nil {
		l.queryLeaseExpiry(*result.ExpiryQuery)
	}
	if result.PollStore {
		l.pollStore()
	}
	l.clusterState.set(l.Cache.Record, result.Input.Peers) // set before any step for this record starts
	l.runComponents(ctx, beforeSteps, result)
	if l.Mode == cluster.ModeActive {
		l.hooks.StartPreSwitchover(result.World, now)
		l.swapper.try(ctx, result.Outcome, result.World)
		l.renewer.setDesiredEpoch(result.Plan.Lease, &l.Cache)
		if at := l.lanes.setDesiredSteps(ctx, result.Plan.Steps, now); at != 0 {
			wake = min(wake, at)
		}
	}

	l.runComponents(ctx, afterSteps, result)
	l.MarkRecordApplied(l.lanes.AllRunningWanted(result.Plan.Steps))
	l.updateObserveModePlan(result.World, result.Input, now)
	l.updateErrantState()
	l.publishStatus(result.Input, result.World)
	l.RecordStoreContact(result.Input, result.World, l.storeLiveness.sinceLastResponse(now))
	l.runComponents(ctx, afterStoreContact, result)
	l.live.Publish(l.snapshot(result.World, result.Input.LocalFact, now))
	l.runComponents(ctx, afterSnapshot, result)
	if l.ShuttingDown && l.Cache.Record.Primary != l.Self && !l.lanes.HasRunningSteps() {
		l.onResigned()
	}
	return max(wake.Sub(clock.Now()), time.Millisecond)
}

// tickInput returns the inputs of a tick that do not arrive as events.
func (l *loop) tickInput(now cluster.Instant) node.TickInput {
	held := l.renewer.heldLease()
	unreachable, recoveredAt := l.storeLiveness.state(now)
	return node.TickInput{Now: now, WallTime: l.wall(), Lease: held, RenewalsExtendGate: l.renewer.isExtendingGate(), Vote: l.voter.currentVote(),
		StoreUnavailable: unreachable, StoreRespondedAt: now.Add(-l.storeLiveness.sinceLastResponse(now)), StoreRecoveredAt: recoveredAt, Running: l.lanes.RunningSteps()}
}

// logOutcomeReason logs why the record is left unchanged, whenever that reason changes.
func (l *loop) logOutcomeReason() {
	if l.Outcome.Next != nil || l.Outcome.Why == l.loggedReason {
		return
	}
	l.loggedReason = l.Outcome.Why
	if l.Outcome.Why != cluster.NoReason {
		l.log.Log(context.Background(), logLevel(l.Outcome.Why), "no action taken", "why", l.Outcome.Why, "detail",
			l.Outcome.Detail, "phase", l.Cache.Record.Phase, "epoch", l.Cache.Record.Epoch)
	}
}

// logConditionChanges logs the conditions that were raised or cleared on this node.
func (l *loop) logConditionChanges() {
	if l.loggedConditions == nil {
		l.loggedConditions = map[cluster.Reason]bool{}
	}
	for reason, c := range l.Conditions {
		if !l.loggedConditions[reason] {
			l.loggedConditions[reason] = true
			l.log.Log(context.Background(), logLevel(reason), "condition raised", "what", reason, "detail", c.Detail)
		}
	}
	for reason := range l.loggedConditions {
		if _, is := l.Conditions[reason]; !is {
			delete(l.loggedConditions, reason)
			l.log.Info("condition cleared", "what", reason)
		}
	}
}

// logLevel returns the level at which a reason is logged. Waits that occur in every failover or
// switchover are logged at info level, even if they would be serious if they lasted.
func logLevel(why cluster.Reason) slog.Level {
	if isWaitReason(why) {
		return slog.LevelInfo
	}
	switch row, _ := reasons.Explain(why); row.Severity {
	case reasons.Critical, reasons.Warning:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// onRecord handles a record from the store's watch or from this node's own swap.
func (l *loop) onRecord(r cluster.Record, rev cluster.Revision) {
	before, wentBack := l.Cache.Record, l.Cache.StoreRollback
	if r.Epoch >= l.Cache.NewestEpoch {
		l.voter.update(r, l.Cache.Lease)
	}
	switch l.ReceiveRecord(r, rev, clock.Now()) {
	case node.RecordUnchanged:
		return
	case node.RecordStale:
		if l.Cache.StoreRollback != wentBack {
			l.log.Error("ignoring the store's record: it is older than one that this node has seen", "epoch", r.Epoch, "seen", l.Cache.NewestEpoch)
		}
		return
	}

	if r.Primary != before.Primary {
		l.recordPrimaryFailure(before.Primary, r.Reason)
	}
	l.timeline.ObserveRecord(r, rev)
	l.log.Info("record", "epoch", r.Epoch, "phase", r.Phase, "primary", r.Primary, "reason", r.Reason, "by", r.By, "acks",
		r.CurrentAckQuorum().Members, "detail", r.Detail)
	if r.Epoch > l.state.Epoch {
		l.state.Epoch = r.Epoch
		if err := l.saveState(l.state); err != nil {
			l.log.Error("failed to save the agent's state", "err", err)
		}
	}

	if l.preheater != nil {
		l.preheater.OnRecord(r)
	}
	l.hooks.OnRecord(before, r)
	if l.clients != nil {
		l.clients.OnRecord(r)
	}
	l.observeNow()
}

// onServerFact handles a new observation of the local server.
func (l *loop) onServerFact(s cluster.ServerFact, began cluster.Instant) {
	if s.Incarnation != l.Server.Incarnation && l.Server.Incarnation != "" && s.Incarnation != "" {
		l.log.Warn("the server has restarted", "was", l.Server.Incarnation, "is", s.Incarnation)
	}
	if s.State != cluster.ServerStopped {
		l.Host.StoppedBy = ""
	}
	l.setAccountError("observing this server", s.LoginError)
	l.UpdateServer(s, began)
}

// onProcessEvent handles a state change of the server's process, which is known before any query
// could detect it.
func (l *loop) onProcessEvent(k proc.Kind) {
	switch k {
	case shuttingDown:
		l.MarkServerGone(cluster.ServerExiting, true)
	case proc.Exiting:
		l.MarkServerGone(cluster.ServerExiting, false)
	case proc.Gone:
		l.MarkServerGone(cluster.ServerStopped, false)
	default:
		return
	}
	l.timeline.Note(timeline.StepDetect, timeline.OK, "the server's process is "+string(k))
	l.observeNow()
}

// clusterState holds the latest record and facts that the main loop acted on, for use by steps.
type clusterState struct {
	mu     sync.Mutex
	record cluster.Record
	peers  map[cluster.NodeName]cluster.Fact
}

func (s *clusterState) set(r cluster.Record, peers map[cluster.NodeName]cluster.Fact) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record, s.peers = r, peers
}

func (s *clusterState) get() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.record, s.peers
}

// onGateState handles the state of the gate as read from the kernel.
func (l *loop) onGateState(s node.GateState) { l.UpdateGate(s.Mode, s.BlockedReplicas, s.Blocked) }
