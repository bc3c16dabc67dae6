// Package agent runs one node: the one place where core and the edges meet. It
// observes, decides, swaps the record, and carries out what its host has to do.
//
// It decides nothing itself: package decide says what the record becomes,
// package reconcile what this host does. The rule that must not be broken: the
// loop never waits for the store, the server or the kernel, and the renewal of
// the lease never waits for the loop.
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

	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/agent/hooks"
	"github.com/baton-db/baton/internal/agent/notify"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

// Options say what to run.
type Options struct {
	Config *config.Config
	Build  string // version, for people
	Log    *slog.Logger
	// Lacks says what would keep an active agent from starting on this host: asked
	// again and again in mode observe. It may be nil.
	Lacks func(context.Context) []string
	// Successor is what may replace this process in place; nil: nothing may.
	Successor Successor
	// Accounts has the server's accounts follow the nodes; nil: a person does.
	Accounts Accounts
	// DieAt is, for tests, the file that names the point at which this agent kills
	// itself; empty: there is none.
	DieAt string
	// Wall reads the wall clock, for people and for the limits on automatic
	// failovers, on which the nodes agree; nil: time.Now.
	Wall func() time.Time
	// Ready is called once the agent watches the store and its own server.
	Ready func()
	// Reload has the configuration's file read anew, and Reloaded is called with
	// what is in force then.
	Reload   <-chan os.Signal
	Reloaded func(*config.Config)
}

// Agent is one node, running.
type Agent struct {
	Options
	id       string // this incarnation
	settings cluster.Settings
	events   chan event
	live     *api.Live
	people   *api.Server
	recorder *timeline.Recorder
	hearing  *hearing
	loop     *loop
	parts    sync.WaitGroup

	memory   memory
	voter    *voter
	lines    *lines
	beat     atomic.Pointer[node.Heartbeat] // as the last look has it
	joined   sync.Mutex                     // guards store, for the API, which is up before it
	store    *shared
	host     *hostParts
	listener net.Listener
	link     *peer.Link    // to the other agents; nil if there are no certificates for it
	identity *pki.Identity // that this node shows there
	guests   guests
	notices  *notify.Teller // nil if nobody is told
	watchers []*watcher
	rewatch  chan []*watcher
	current  atomic.Pointer[inForce]
	// reloading is held while the configuration is read anew.
	reloading sync.Mutex
	lates     atomic.Int64 // late renewals
	window    window
	answered  lastAnswers
	names     *endpointmgr.Zone // nil if this node answers for no zone
	history   *history          // once this node has joined the store
}

// Run runs the agent until ctx ends, then gives up whatever it holds. Errors
// are those of the start; nothing has been changed on the host then.
func Run(ctx context.Context, o Options) error {
	a, err := start(ctx, o)
	if err != nil {
		return err
	}
	return a.run(ctx)
}

// newIncarnation names one run of an agent.
func newIncarnation() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

func start(ctx context.Context, o Options) (a *Agent, err error) {
	c := o.Config
	if o.Wall == nil {
		o.Wall = time.Now
	}
	a = &Agent{Options: o, id: newIncarnation(), settings: c.Settings(), events: make(chan event, 1024), live: &api.Live{},
		hearing: &hearing{h: node.StoreLiveness{PollInterval: c.Settings().PollInterval(), CallTimeout: c.Settings().StoreTimeout}}, rewatch: make(chan []*watcher, 1)}
	a.window.live, a.window.late = a.live, &a.lates
	a.Log = o.Log.With("node", string(c.Node), "cluster", c.Cluster)
	if err := wasDismissed(c); err != nil {
		return nil, err
	}
	a.people = a.newPeople()
	a.recorder = timeline.NewRecorder(timeline.Options{Node: c.Node, Clock: bootID(), Now: clock.Now})
	a.names = endpointmgr.OpenZone(c, a.Log)
	a.voter = &voter{settings: a.settings, started: clock.Now(), hears: func(now cluster.Instant) bool {
		silent, _ := a.hearing.state(now)
		return !silent
	}, beat: func(from cluster.NodeName, b node.Heartbeat) {
		now := clock.Now()
		a.offer(func(l *loop) { l.ReceiveHeartbeat(from, b, now) })
	}}
	m, err := remember(c.StateDir())
	if err != nil {
		return nil, err
	}
	a.memory = m
	if err := a.force(c); err != nil {
		return nil, err
	}
	if a.watchers, err = newWatchers(a, c); err != nil {
		return nil, err
	}
	if a.notices, err = notify.New(c, a.inForce().passwords.Notify, a.Wall, a.Log); err != nil {
		return nil, err
	}
	if a.host, err = openHost(ctx, a); err != nil {
		return nil, err
	}
	if a.listener, err = a.listenAPI(); err != nil {
		return nil, errors.Join(err, a.host.close(ctx))
	}
	if a.link, err = a.listenPeers(ctx); err != nil {
		return nil, errors.Join(err, a.listener.Close(), a.host.close(ctx))
	}
	return a, nil
}

// newLoop joins the parts.
func (a *Agent) newLoop(m memory) *loop {
	c := a.Config
	l := &loop{
		Node: node.Node{Self: c.Node, Agent: a.id, Mode: c.Mode, Build: a.Build, Settings: a.settings,
			Sites: c.Sites, ConfigHash: c.Hash(), RulesHash: c.Rules(), CompatibleRules: c.Akin(c.Before), SettingsVersion: c.Shared.Version,
			Cache: node.NewClusterCache(), Conditions: node.Conditions{}, WantRealtime: c.Realtime},
		log: a.Log, wall: a.Wall, hearing: a.hearing, answered: &a.answered, timeline: a.recorder, live: a.live,
		kick: func() {}, memory: m, remember: func(m memory) error { return m.keep(c.StateDir()) },
	}

	l.Cache.NewestEpoch, l.Divergence.Errant = m.Epoch, m.Errant
	l.OutsideSource = m.OutsideSource
	l.ExternalStore, l.HasLink = c.Store.External(), a.link != nil
	l.inquire, l.askStore, l.tell = a.inquire, a.store.ask, a.beat.Store
	l.voter = a.voter
	l.Host.AddressCount = len(c.Addresses)
	l.keeper = &keeper{
		keeps: node.LeaseHolder{Settings: a.settings, Self: c.Node, Agent: a.id, ExternalStore: l.ExternalStore}, renew: a.renewLease,
		extend: a.host.extend, log: a.Log,
		ask: func(n cluster.NodeName, q lease.VoteRequest, answered func(lease.VoteResponse)) {
			a.lines.ask(n, q, answered)
		},
		blind: a.blind, changed: make(chan struct{}, 1), kick: make(chan struct{}, 1), again: make(chan struct{}, 1),
		onTick: func(now cluster.Instant) { a.hearing.heard(now) },
		late:   a.renewalLate,
	}

	l.window = &a.window
	l.names = a.names
	a.window.keeper.Store(l.keeper)
	l.swapper = &swapper{self: c.Node, wall: a.Wall, call: a.settings.GracePeriod() / 2, swap: a.store.swap,
		refuse: a.store.refuse, change: l.keeper.change, hasChanged: l.keeper.hasChanged, ended: a.swapEnded}
	l.facts = newPublisher(2*a.settings.StoreTimeout, a.store.PutFact, func(f cluster.Fact, rev cluster.Revision) {
		a.recorder.Beacon(rev, true)
		a.post(func(l *loop) { l.Cache.UpdateFact(f.Node, f, rev, clock.Now()) })
	})
	l.views = newPublisher(2*a.settings.StoreTimeout, a.store.PutView, func(v cluster.View, rev cluster.Revision) {})
	l.lanes = &lanes{perform: func(context.Context, reconcile.Step) (node.StepResult, error) {
		return node.StepResult{}, errors.New("a witness has nothing to do")
	},
		results: make(chan finished, 16), timeline: a.recorder, log: a.Log, cancels: map[reconcile.Lane]context.CancelFunc{}}
	a.host.join(a, l)
	l.word = newWord(a)
	l.hooks = hooks.New(hooks.Options{Config: c, Timeline: a.recorder, Log: a.Log,
		Answer: func(request, why string) { a.post(func(l *loop) { l.SetHookResult(request, why) }) },
		Failed: func(which string) { a.post(func(l *loop) { l.Conditions.Set(cluster.HookFailed, which) }) }})
	l.Hooks.Configured = l.hooks.Delays()
	l.notices = a.notices
	die := interruptions{file: a.DieAt, log: a.Log}
	l.lanes.perform, l.swapper.swap = die.around(l.lanes.perform), die.aroundSwap(l.swapper.swap)
	return l
}

// post hands an event to the loop.
func (a *Agent) post(e event) { a.events <- e }

// offer is post for what comes again soon: it is left out if the loop has too much to do.
func (a *Agent) offer(e event) {
	select {
	case a.events <- e:
	default:
	}
}

// swapEnded takes in what came of an attempt to swap the record.
func (a *Agent) swapEnded(s swapOf, rev cluster.Revision, err error) {
	if err != nil {
		a.Log.Debug("the record was not swapped", "to", s.next.Phase, "epoch", s.next.Epoch, "why", s.out.Why, "err", err)
		a.post(func(*loop) {})
		return
	}
	a.Log.Info("record swapped", "epoch", s.next.Epoch, "phase", s.next.Phase, "primary", s.next.Primary, "why",
		s.out.Why, "detail", s.out.Detail)
	a.recorder.Swapped(s.next, rev, s.out.Why, s.out.Detail)
	if c := s.out.Choice; c != nil {
		a.recorder.Chose(s.next.Epoch, *c)
	}
	a.post(func(l *loop) { l.sawRecord(s.next, rev) })
}

// run runs all parts until ctx ends, then leaves in order: hand the role over,
// stop what watches, close the store, clean the host.
func (a *Agent) run(ctx context.Context) error {
	ctx = runcmd.WithSecrets(ctx, func() []string { return a.inForce().passwords.Hidden() })
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	a.spawn(func() { a.serveAPI(work, a.listener) })
	a.spawn(func() { a.watchCertificates(work) })
	a.spawn(func() { a.servePeers(work, a.link) })
	a.spawn(func() { a.answerPublicly(work, listenAgain) })
	a.spawn(func() { a.answerDNS(work, listenAgain) })
	if a.Ready != nil {
		a.Ready() // the gate is shut and people are answered; the server may start
	}
	if err := a.joinStore(ctx); err != nil {
		stop()
		a.parts.Wait()
		return errors.Join(err, a.host.close(context.WithoutCancel(ctx)))
	}
	a.catchUp(ctx)
	a.inheritErrant(ctx)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	a.spawn(func() { a.store.watchMember(work, fail) })
	a.spawn(func() { a.store.follow(work, a.post) })
	a.spawn(func() { a.store.listen(work, a.post) })
	a.spawn(func() { a.loop.keeper.run(work) })
	for _, p := range a.storePaths() {
		a.spawn(func() { p.run(work) })
	}
	link := a.leaseLink(work)
	a.lines = a.newLines(work, link, func() { signal(a.loop.keeper.again) })
	if link != nil {
		a.spawn(func() { a.loop.keeper.asks(work) })
		a.spawn(func() { a.beats(work) })
	}
	a.spawn(func() { a.loop.facts.run(work) })
	a.spawn(func() { a.loop.views.run(work) })
	a.spawn(func() { a.history.run(work) })
	a.spawn(func() { a.watchStore(work) })
	a.spawn(func() { a.keepStore(work) })
	a.spawn(func() { a.keepAccounts(work) })
	a.spawn(func() { a.noticeRemoval(work) })
	a.host.end = fail
	a.host.spawn(work, a)
	if a.notices != nil {
		a.spawn(func() { a.notices.Run(work) })
	}
	a.loop.hooks.Run(work, a.spawn)
	if a.Config.Mode == cluster.ModeObserve && !a.host.witness {
		a.spawn(func() { a.lookWhatLacks(work) })
	}
	a.spawn(func() { a.watchNodes(work) })
	a.spawn(func() { a.awaitReload(work) })
	a.spawn(func() { a.followSettings(work) })
	looped := make(chan struct{})
	go func() { defer close(looped); a.loop.run(work, a.events) }()
	a.Log.Info("agent runs", "build", a.Build, "mode", a.Config.Mode, "incarnation", a.id, "lease", a.settings.Lease)

	<-ctx.Done()
	a.handRoleOver(work, stopping)
	a.leave(work)
	stop()
	<-looped
	a.parts.Wait()
	end, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	a.history.save(end) // how the role was handed over, which nobody else can tell
	err := context.Cause(ctx)
	if errors.Is(err, context.Canceled) {
		err = nil // told to stop
	}
	return errors.Join(err, a.store.close(end), a.host.close(end))
}

// joinStore starts this node's member of the store, or connects to one, and
// joins the parts. The first time a cluster starts it waits for all nodes.
func (a *Agent) joinStore(ctx context.Context) error {
	s, err := openStore(ctx, a)
	if err != nil {
		return err
	}
	a.joined.Lock()
	a.store = s
	a.history = &history{recorder: a.recorder, read: s.Parts, write: s.putHistory, log: a.Log}
	a.joined.Unlock()
	a.loop = a.newLoop(a.memory)
	return nil
}

func (a *Agent) spawn(f func()) { a.parts.Go(f) }
