// Package agent runs one node. It connects Baton's decision logic, which does no I/O, to the store,
// the database server and the kernel. It observes the cluster, updates the cluster record by
// compare-and-swap, and executes the steps for its own host.
//
// The agent makes no decisions itself: package decide computes the next cluster record, and package
// reconcile computes the steps for this host. Two rules must always hold: the main loop never waits
// for the store, the server or the kernel, and lease renewal never waits for the main loop.
package agent

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/agent/certificates"
	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/membership"
	"github.com/baton-db/baton/internal/agent/notify"
	"github.com/baton-db/baton/internal/agent/recovery"
	"github.com/baton-db/baton/internal/agent/settings"
	"github.com/baton-db/baton/internal/api/server"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

// Options configures an agent.
type Options struct {
	Config *config.Config
	Build  string // Baton's version, used only for display
	Log    *slog.Logger
	// CheckPrerequisites returns the problems that would prevent the agent from starting in active
	// mode on this host. It is called periodically in observe mode. It may be nil.
	CheckPrerequisites func(context.Context) []string
	// Successor is the executable that replaces this process when the agent restarts itself. If it
	// is nil, the agent cannot restart itself.
	Successor ReplacementBinary
	// UpdateAccounts updates the database accounts when nodes are added or removed. If it is nil,
	// the operator must update them.
	UpdateAccounts membership.AccountUpdater
	// FailpointFile is used only by tests. The file's content names the point at which this agent
	// kills itself (see failpoints). If FailpointFile is empty, failpoints are disabled.
	FailpointFile string
	// Wall reads the wall clock. It is used for display, and for the rate limits on automatic
	// failovers, which need a time that all nodes share. If it is nil, time.Now is used.
	Wall func() time.Time
	// Ready is called once the firewall gate is installed and the API server is running, before the
	// agent joins the store.
	Ready func()
	// A signal on Reload makes the agent reload its configuration file. Reloaded is then called
	// with the new active configuration.
	Reload   <-chan os.Signal
	Reloaded func(*config.Config)
}

// Agent is one running node.
type Agent struct {
	Options
	incarnation   string // random ID that changes at every agent start
	settings      cluster.Settings
	events        chan loopEvent
	liveState     *server.LiveState
	apiServer     *server.Server
	recorder      *timeline.Recorder
	storeLiveness *storeLiveness
	loop          *mainLoop
	goroutines    sync.WaitGroup

	state            persistentState
	voter            *leaseVoter
	peerConns        *peerConns
	heartbeat        atomic.Pointer[node.Heartbeat] // latest heartbeat built by the main loop
	storeMu          sync.Mutex                     // guards the field store, which API requests may read before it is set
	store            *storeClient
	host             *hostComponents
	listener         net.Listener
	peerLink         *peer.Link // connection to the other agents; nil without certificates
	membership       *membership.Manager
	certificates     *certificates.Manager
	recovery         *recovery.Manager
	settingsManager  *settings.Manager
	notifier         *notify.Notifier // nil if no notifications are configured
	watchers         []*nodeWatcher
	watcherUpdates   chan []*nodeWatcher
	runningConfig    atomic.Pointer[activeConfig]
	lateRenewalCount atomic.Int64 // number of late lease renewals
	statusCache      statusCache
	lastResponses    lastResponseTimes
	dnsZone          *endpointmgr.DNSZone // nil if this node serves no DNS zone
	history          *historyWriter       // set once this node has joined the store
}

// Run runs the agent until ctx is cancelled, and then releases everything that it holds. If the
// startup fails, Run returns the error and leaves the host unchanged.
func Run(ctx context.Context, o Options) error {
	a, err := newAgent(ctx, o)
	if err != nil {
		return err
	}
	return a.run(ctx)
}

// newAgentRunID returns a random ID for one run of an agent.
func newAgentRunID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // rand.Read never returns an error
	return hex.EncodeToString(b[:])
}

func newAgent(ctx context.Context, o Options) (a *Agent, err error) {
	c := o.Config
	if o.Wall == nil {
		o.Wall = time.Now
	}
	a = &Agent{Options: o, incarnation: newAgentRunID(), settings: c.ProtocolSettings(), events: make(chan loopEvent, 1024), liveState: &server.LiveState{},
		storeLiveness: &storeLiveness{tracker: node.StoreLiveness{PollInterval: c.ProtocolSettings().PollInterval(), CallTimeout: c.ProtocolSettings().StoreTimeout}}, watcherUpdates: make(chan []*nodeWatcher, 1)}
	a.statusCache.liveState, a.statusCache.lateRenewals = a.liveState, &a.lateRenewalCount
	a.Log = withClusterTerminology(o.Log, a.settings).With("node", string(c.Node), "cluster", c.Cluster)
	if err := membership.CheckNotRemoved(c); err != nil {
		return nil, err
	}
	if a.state, err = loadPersistentState(c.StateDir()); err != nil {
		return nil, err
	}
	a.settingsManager = a.newSettingsManager()
	if a.recovery, err = a.newRecoveryManager(); err != nil {
		return nil, err
	}
	a.membership = a.newMembershipManager()
	a.certificates = &certificates.Manager{ActiveConfig: a.activeConfigWithoutPasswords, Wall: a.Wall, OnInstalled: a.reportCertificateExpiry, Log: a.Log}
	a.apiServer = a.newAPIServer()
	a.recorder = timeline.NewRecorder(timeline.Options{Node: c.Node, Clock: bootID(), Now: clock.Now, Service: c.IsService()})
	a.dnsZone = endpointmgr.OpenDNSZone(c, a.Log)
	a.voter = &leaseVoter{settings: a.settings, startedAt: clock.Now(), isStoreReachable: func(now cluster.Instant) bool {
		unreachable, _ := a.storeLiveness.state(now)
		return !unreachable
	}, onHeartbeat: func(from cluster.NodeName, b node.Heartbeat) {
		now := clock.Now()
		a.recovery.RecordHeartbeat(from, now)
		a.tryPostEvent(func(l *mainLoop) { l.ReceiveHeartbeat(from, b, now) })
	}}
	if err := a.activateConfig(c); err != nil {
		return nil, err
	}
	if a.watchers, err = newNodeWatchers(a, c); err != nil {
		return nil, err
	}
	if a.notifier, err = notify.New(c, a.activeConfig().passwords.Notify, a.Wall, a.Log); err != nil {
		return nil, err
	}
	if a.host, err = initHostComponents(ctx, a); err != nil {
		return nil, err
	}
	if a.listener, err = a.listenOnAPISocket(); err != nil {
		return nil, errors.Join(err, a.host.close(ctx))
	}
	if a.peerLink, err = a.listenForPeers(ctx); err != nil {
		return nil, errors.Join(err, a.listener.Close(), a.host.close(ctx))
	}
	return a, nil
}

// newLoop creates the main loop and connects the agent's components to it.
func (a *Agent) newLoop(state persistentState) *mainLoop {
	c := a.Config
	l := &mainLoop{
		Node: node.Node{Self: c.Node, Agent: a.incarnation, Mode: c.Mode, Build: a.Build, AgentURL: c.AgentURL(), Settings: a.settings,
			Sites: c.Sites, ConfigHash: c.SettingsHash(), RulesHash: c.ElectionRulesHash(), CompatibleRules: c.CompatibleElectionRulesHashes(c.Previous), SettingsVersion: c.Shared.Version,
			Cache: node.NewClusterCache(), Conditions: node.Conditions{}, WantRealtime: c.Realtime},
		log: a.Log, wallClock: a.Wall, storeLiveness: a.storeLiveness, lastResponses: &a.lastResponses, timeline: a.recorder, liveState: a.liveState,
		observeNow: func() {}, state: state, saveState: func(m persistentState) error { return m.save(c.StateDir()) },
	}

	l.Cache.NewestEpoch, l.Divergence.Errant = max(state.Epoch, c.Shared.Recovery.Generation.StartEpoch()), state.Errant
	l.OutsideSource, l.Commits.CommitWatch = state.OutsideSource, state.PrimaryEpoch.Commits
	l.Filters, l.FiltersUnknown = state.Filters, !state.HasFilters && !a.settings.Service && c.LocalNode().Role == cluster.DataRole
	l.ExternalStore, l.HasPeerCertificates = c.Store.IsExternal(), a.peerLink != nil
	l.queryLeaseExpiry, l.pollStore, l.setHeartbeat = a.queryLeaseExpiry, a.store.pollNow, a.heartbeat.Store
	l.voter = a.voter
	l.Host.AddressCount, l.Host.AddressCountBySite = len(c.WriterVIPsOf(c.Node)), countWriterVIPsBySite(c)
	l.renewer = &leaseRenewer{
		holder: node.LeaseHolder{Settings: a.settings, Self: c.Node, Agent: a.incarnation, ExternalStore: l.ExternalStore}, renew: a.renewLease,
		extendInKernel: a.host.extendKernelTimeouts, log: a.Log,
		requestVote: func(n cluster.NodeName, q lease.VoteRequest, onResponse func(lease.VoteResponse)) {
			a.peerConns.requestVote(n, q, onResponse)
		},
		storeDowntime: a.storeDowntime, leaseChanged: make(chan struct{}, 1), renewNow: make(chan struct{}, 1), requestVotesNow: make(chan struct{}, 1),
		onRenewed:     func(now cluster.Instant) { a.storeLiveness.recordResponse(now) },
		onLateRenewal: a.reportLateLeaseRenewal,
	}

	l.statusCache = &a.statusCache
	a.statusCache.renewer.Store(l.renewer)
	l.swapper = &clusterRecordWriter{self: c.Node, wall: a.Wall, timeout: a.settings.GracePeriod() / 2, swap: a.store.compareAndSwapRecord,
		refuseRequest: a.store.saveRefusedRequest, prepareVoterChange: l.renewer.prepareVoterChange, finishVoterChange: l.renewer.finishVoterChange, onResult: a.onRecordSwapResult}
	l.factPublisher = newStoreValuePublisher(2*a.settings.StoreTimeout, a.store.PutNodeFact, func(f cluster.Fact, rev cluster.Revision) {
		a.recorder.RecordClockSyncPoint(rev, true)
		a.postEvent(func(l *mainLoop) { l.Cache.UpdateNodeFact(f.Node, f, rev, clock.Now()) })
	})
	l.viewPublisher = newStoreValuePublisher(2*a.settings.StoreTimeout, a.store.PutProbeResults, func(v cluster.View, rev cluster.Revision) {})
	l.stepQueues = &stepQueueRunner{performStep: func(context.Context, reconcile.Step) (node.StepResult, error) {
		return node.StepResult{}, errors.New("a witness does not execute steps")
	},
		results: make(chan stepResult, 16), timeline: a.recorder, log: a.Log, cancelFuncs: map[reconcile.Lane]context.CancelFunc{}}
	a.host.attachToLoop(a, l)
	l.hooks = hooks.New(hooks.Options{Config: c, Timeline: a.recorder, Log: a.Log,
		OnVerdict:         func(request, why string) { a.postEvent(func(l *mainLoop) { l.SetHookResult(request, why) }) },
		OnFailuresChanged: func(which string) { a.postEvent(func(l *mainLoop) { l.Conditions.Set(cluster.HookFailed, which) }) }})
	l.Hooks.Configured = l.hooks.HasBlockingHooks()
	a.attachComponents(l)
	if c.Shared.Recovery.Generation != 0 {
		guardStepsDuringRecovery(l.stepQueues, a.recovery)
	}
	points := failpoints{file: a.FailpointFile, log: a.Log}
	l.stepQueues.performStep, l.swapper.swap = points.wrapStep(l.stepQueues.performStep), points.wrapRecordSwap(l.swapper.swap)
	return l
}

// postEvent sends an event to the main loop.
func (a *Agent) postEvent(e loopEvent) { a.events <- e }

// tryPostEvent is like postEvent, but drops the event if the queue is full. Use it only for events
// that will soon be sent again.
func (a *Agent) tryPostEvent(e loopEvent) {
	select {
	case a.events <- e:
	default:
	}
}

// onRecordSwapResult handles the result of a compare-and-swap of the cluster record.
func (a *Agent) onRecordSwapResult(request recordSwapRequest, rev cluster.Revision, err error) {
	if err != nil {
		a.Log.Debug("failed to update the cluster record", "to", request.nextRecord.Phase, "epoch", request.nextRecord.Epoch, "why", request.outcome.Why, "err", err)
		a.postEvent(func(*mainLoop) {})
		return
	}
	a.Log.Info("cluster record updated", "epoch", request.nextRecord.Epoch, "phase", request.nextRecord.Phase, "primary", request.nextRecord.Primary, "why",
		request.outcome.Why, "detail", request.outcome.Detail)
	a.recorder.RecordClusterRecordWrite(request.nextRecord, rev, request.outcome.Why, request.outcome.Detail)
	if c := request.outcome.Choice; c != nil {
		a.recorder.RecordCandidateChoice(request.nextRecord.Epoch, *c)
	}
	if verdict := request.outcome.Loss; verdict != nil && (!request.nextRecord.Planned || !verdict.IsLossless()) {
		a.recorder.RecordDataLossCheck(verdict.Risks)
	}
	a.postEvent(func(l *mainLoop) { l.onRecordWrittenByThisNode(request, rev) })
}

// onRecordWrittenByThisNode updates the cache after this node has written the cluster record,
// without waiting for the store's watch event. It also removes the completed requests, which the
// same store transaction deleted. Otherwise the node would execute those requests again.
func (l *mainLoop) onRecordWrittenByThisNode(request recordSwapRequest, rev cluster.Revision) {
	for _, id := range request.completedRequests {
		delete(l.Cache.Requests, id)
	}
	l.onClusterRecord(request.nextRecord, rev)
}

// run runs all components until ctx is cancelled. It then shuts down in order: it hands over the
// primary role, stops the goroutines, closes the store and cleans up the host.
func (a *Agent) run(ctx context.Context) error {
	ctx = runcmd.WithSecrets(ctx, func() []string { return a.activeConfig().passwords.ValuesToRedact() })
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	a.startGoroutine(func() { a.serveAPI(work, a.listener) })
	a.startGoroutine(func() { a.watchCertificates(work) })
	a.startGoroutine(func() { a.servePeers(work, a.peerLink) })
	a.startGoroutine(func() { a.recovery.Run(work) })
	a.startGoroutine(func() { a.serveHTTP(work, listenRetryInterval) })
	a.startGoroutine(func() { a.serveDNS(work, listenRetryInterval) })
	if a.Ready != nil {
		a.Ready() // the firewall blocks clients and the API is up, so the database server may start
	}
	if err := a.joinStore(ctx); err != nil {
		stop()
		a.goroutines.Wait()
		return errors.Join(err, a.host.close(context.WithoutCancel(ctx)))
	}
	applier := a.newSettingsApplier()
	applier.ApplyMissedSettings(ctx)
	a.restoreErrantGTIDs(ctx)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	a.startGoroutine(func() { a.store.watchLocalMember(work, fail) })
	a.startGoroutine(func() { a.store.forwardChanges(work, a.postEvent) })
	a.startGoroutine(func() { a.store.pollLease(work, a.postEvent) })
	a.startGoroutine(func() { a.loop.renewer.run(work) })
	for _, p := range a.storeReconnectors() {
		a.startGoroutine(func() { p.run(work) })
	}
	link := a.peerLinkForLease(work)
	a.peerConns = a.newPeerConns(work, link, func() { notifyNonBlocking(a.loop.renewer.requestVotesNow) })
	if link != nil {
		a.startGoroutine(func() { a.loop.renewer.runRenewalsByVoters(work) })
		a.startGoroutine(func() { a.sendHeartbeats(work) })
		a.startGoroutine(func() { a.restoreMetricSeries(work) })
	}
	if !a.host.isWitness {
		a.startGoroutine(func() { a.countConnections(work) })
	}
	if len(a.Config.HTTP.Listen) > 0 {
		a.startGoroutine(func() { clock.RunEvery(work, auth.TokenPreloadInterval, func() { a.apiServer.Tokens.Preload(work) }) })
	}
	a.startGoroutine(func() { a.loop.factPublisher.run(work) })
	a.startGoroutine(func() { a.loop.viewPublisher.run(work) })
	a.startGoroutine(func() { a.history.run(work) })
	a.startGoroutine(func() { a.pollStoreStatus(work) })
	a.startGoroutine(func() { a.runStoreMaintenance(work) })
	a.startGoroutine(func() { membership.SyncAccounts(work, a.Config, a.UpdateAccounts, a.Log) })
	a.startGoroutine(func() { a.membership.WatchForOwnRemoval(work) })
	a.host.stopAgent = fail
	a.host.startWorkers(work, a)
	if a.notifier != nil {
		a.startGoroutine(func() { a.notifier.Run(work) })
	}
	a.loop.hooks.Run(work, a.startGoroutine)
	if a.Config.Mode == cluster.ModeObserve && !a.host.isWitness {
		a.startGoroutine(func() { a.watchPrerequisites(work) })
	}
	a.startGoroutine(func() { a.watchNodes(work) })
	a.startGoroutine(func() { applier.ReloadOnSignal(work, a.Reload) })
	a.startGoroutine(func() { applier.Run(work) })
	looped := make(chan struct{})
	go func() { defer close(looped); a.loop.run(work, a.events) }()
	a.Log.Info("agent started", "build", a.Build, "mode", a.Config.Mode, "incarnation", a.incarnation, "lease", a.settings.Lease)

	<-ctx.Done()
	a.handOverPrimaryRole(work, reasonAgentStopping)
	a.resignPrimaryRole(work)
	stop()
	<-looped
	a.goroutines.Wait()
	end, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	a.history.save(end) // save now: only this node has its timeline events of the final switchover
	err := context.Cause(ctx)
	if errors.Is(err, context.Canceled) {
		err = nil // a requested stop is not an error
	}
	return errors.Join(err, a.store.close(end), a.host.close(end))
}

// joinStore starts this node's embedded etcd member, or connects to an external etcd, and creates
// the main loop. On the first start of a cluster, it waits for all nodes.
func (a *Agent) joinStore(ctx context.Context) error {
	if err := a.recovery.LeaveOldStore(ctx); err != nil {
		return err
	}
	s, err := openStore(ctx, a)
	if err != nil {
		return err
	}
	if err := a.recovery.EnterNewStore(ctx, recoveryStoreAdapter{s}); err != nil {
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), apiStoreTimeout)
		defer cancel()
		return errors.Join(err, s.close(end))
	}
	a.storeMu.Lock()
	a.store = s
	a.history = &historyWriter{recorder: a.recorder, read: s.ReadTimelines, write: s.saveTimeline, log: a.Log}
	a.storeMu.Unlock()
	a.loop = a.newLoop(a.state)
	if g := a.recovery.SupersededBy(); g != 0 {
		a.loop.fenceAfterRecoveryElsewhere(g)
	}
	return nil
}

func (a *Agent) startGoroutine(f func()) { a.goroutines.Go(f) }
