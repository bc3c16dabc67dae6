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
	"github.com/baton-db/baton/internal/agent/netcheck"
	"github.com/baton-db/baton/internal/agent/notify"
	"github.com/baton-db/baton/internal/agent/preheat"
	"github.com/baton-db/baton/internal/agent/readervip"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/monitor/reasons"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/proc"
)

// loop is where core and the edges meet: it observes, decides, swaps and has
// steps carried out. One goroutine owns it; it never waits for the store, the
// server or the kernel. Everything that takes time runs elsewhere and comes
// back as an event.
type loop struct {
	node.Node // what this node has seen and done, and what follows from it
	log       *slog.Logger
	wall      func() time.Time

	hearing  *hearing
	keeper   *keeper
	voter    *voter
	lanes    *lanes
	timeline *timeline.Recorder
	swapper  *swapper
	facts    *publisher[cluster.Fact]
	views    *publisher[cluster.View]
	kick     func() // observe the server again, now
	inquire  func(node.ExpiryQuery)
	tell     func(*node.Heartbeat)
	askStore func()

	memory   memory
	remember func(memory) error
	diverged *errant.Data // nil on a witness
	heater   *preheat.Heater
	delay    *commitDelay         // nil on a witness
	clients  *clientconn.Ledger   // nil where no ledger is kept
	takeover *clientconn.Takeover // nil where nobody is told anything

	unread    map[cluster.NodeName]string // how server.business.read fails on others
	observers *netcheck.Observers         // nil where nobody is asked to look at this node's addresses
	blamed    map[cluster.Reason]map[string]string
	passed    int    // how often something has passed that is shown for a while
	left      func() // called once this node has no role any more while leaving

	hooks      *hooks.Set
	notices    *notify.Teller // nil if nobody is told
	endpoints  *endpointmgr.Set
	ways       []api.EndpointSetting // all that are configured, for people
	places     api.Places            // likewise
	word       *word                 // nil where there is no link to the other agents
	suspected  *timeline.Running     // a sign that the primary has failed
	answered   *lastAnswers          // of other servers
	storeLooks api.Store
	lastSwitch *api.LastSwitch
	lastRead   cluster.Instant // when that was read
	live       *api.Live
	window     *window           // nil where nobody looks in
	names      *endpointmgr.Zone // nil if this node answers for no zone
	readers    *readervip.Holder // nil if there are none, and where none are taken
	situation  situation
	explained  explained
	saidWhy    cluster.Reason
	refused    map[string]string       // by what was to be done
	said       map[cluster.Reason]bool // conditions
}

// event is something that the loop has to take in.
type event func(*loop)

// run takes in events until ctx ends.
func (l *loop) run(ctx context.Context, events <-chan event) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			l.lanes.all.Wait()
			return
		case e := <-events:
			e(l)
		case f := <-l.lanes.results:
			l.finished(f)
		case <-l.keeper.changed:
		case <-timer.C:
		}
		l.drain(events)
		wake := l.step(ctx)
		timer.Reset(wake)
	}
}

// drain takes in what has arrived meanwhile, so that one look serves for all.
func (l *loop) drain(events <-chan event) {
	for range 100 {
		select {
		case e := <-events:
			e(l)
		case f := <-l.lanes.results:
			l.finished(f)
		default:
			return
		}
	}
}

func (l *loop) finished(f finished) {
	l.lanes.finish(f, clock.Now())
	if f.err != nil {
		l.RecordStepFailure(f.step)
	}
	l.ApplyResult(f.step, f.seen)
	if f.step.StepKind == reconcile.StepFence && f.seen.FencedEpoch != 0 {
		l.kick()
	}
}

// step looks once: what is so, what should be, what is to be done.
func (l *loop) step(ctx context.Context) time.Duration {
	now := clock.Now()
	l.suspect()
	l.sayReads()
	look := l.Tick(l.senses(now))
	if look.Fact != nil {
		l.facts.put(*look.Fact)
	}
	if look.View != nil {
		l.views.put(*look.View)
	}
	l.sayWhy()
	l.sayConditions()
	wake := look.WakeAt
	l.hearing.listen(node.StorePollInterval(l.Cache.Record, l.Settings))
	l.tell(&look.Heartbeat)
	if look.ExpiryQuery != nil {
		l.inquire(*look.ExpiryQuery)
	}
	if look.PollStore {
		l.askStore()
	}
	l.situation.set(l.Cache.Record, look.Input.Peers) // before any step begins that it has asked for
	if l.delay != nil {
		l.delay.allow(l.MaySlowWriters(look.World.StoreUnavailable))
	}
	if l.Mode == cluster.ModeActive {
		l.hooks.Ask(look.World, now)
		l.swapper.try(ctx, look.Outcome, look.World)
		l.keeper.want(look.Plan.Lease, &l.Cache)
		if at := l.lanes.want(ctx, look.Plan.Steps, now); at != 0 {
			wake = min(wake, at)
		}
	}

	if l.takeover != nil {
		l.takeover.Tend(look.Input)
	}
	if l.observers != nil {
		l.observers.Tend(look.Input)
	}
	if l.word != nil {
		l.word.tend(ctx, look.Input) // before what this node leads, which is work
	}
	l.endpoints.Lead(look.Input, look.World)
	l.MarkRecordApplied(l.lanes.AllRunningWanted(look.Plan.Steps))
	l.explain(look.World, look.Input, now)
	l.tendDiverged()
	l.show(look.Input, look.World)
	l.NoteStoreContact(look.Input, look.World, l.hearing.quiet(now))
	if l.names != nil {
		l.names.Look(&l.Node, look.Input)
	}
	if l.readers != nil {
		l.readers.Look(&l.Node, look.Input)
	}
	l.live.Publish(l.snapshot(look.World, look.Input.Own, now))
	if l.notices != nil {
		l.notices.Look(look.World, look.Input.Own, look.Outcome, now, l.wall(), l.outage())
	}
	if l.ShuttingDown && l.Cache.Record.Primary != l.Self && !l.lanes.HasRunningSteps() {
		l.left()
	}
	return max(wake.Sub(clock.Now()), time.Millisecond)
}

// senses are what a look at now rests on besides what the loop has taken in.
func (l *loop) senses(now cluster.Instant) node.TickInput {
	held := l.keeper.held()
	silent, back := l.hearing.state(now)
	return node.TickInput{Now: now, WallTime: l.wall(), Lease: held, RenewalsExtendGate: l.keeper.extends(), Vote: l.voter.now(),
		StoreUnavailable: silent, StoreRespondedAt: now.Add(-l.hearing.quiet(now)), StoreRecoveredAt: back, Running: l.lanes.RunningSteps()}
}

// sayWhy logs the reason of a decision, or for leaving things alone, when it
// changes.
func (l *loop) sayWhy() {
	if l.Outcome.Next != nil || l.Outcome.Why == l.saidWhy {
		return
	}
	l.saidWhy = l.Outcome.Why
	if l.Outcome.Why != cluster.NoReason {
		l.log.Log(context.Background(), loudness(l.Outcome.Why), "nothing is decided now", "why", l.Outcome.Why, "detail",
			l.Outcome.Detail, "phase", l.Cache.Record.Phase, "epoch", l.Cache.Record.Epoch)
	}
}

// sayConditions logs what has come to be out of order here, and what is right
// again.
func (l *loop) sayConditions() {
	if l.said == nil {
		l.said = map[cluster.Reason]bool{}
	}
	for reason, c := range l.Conditions {
		if !l.said[reason] {
			l.said[reason] = true
			l.log.Log(context.Background(), loudness(reason), "out of order", "what", reason, "detail", c.Detail)
		}
	}
	for reason := range l.said {
		if _, is := l.Conditions[reason]; !is {
			delete(l.said, reason)
			l.log.Info("in order again", "what", reason)
		}
	}
}

// loudness is the level at which a reason for doing nothing is logged. What is
// awaited in every switch stays quiet, however grave it would be if it lasted.
func loudness(why cluster.Reason) slog.Level {
	if waits(why) {
		return slog.LevelInfo
	}
	switch row, _ := reasons.Explain(why); row.Severity {
	case reasons.Critical, reasons.Warning:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// sawRecord takes in a record from the watch or from the own swap.
func (l *loop) sawRecord(r cluster.Record, rev cluster.Revision) {
	before, said := l.Cache.Record, l.Cache.StoreRollback
	if r.Epoch >= l.Cache.NewestEpoch {
		l.voter.saw(r, l.Cache.Lease)
	}
	switch l.ReceiveRecord(r, rev, clock.Now()) {
	case node.RecordUnchanged:
		return
	case node.RecordStale:
		if l.Cache.StoreRollback != said {
			l.log.Error("the store has gone back: its record is not believed", "epoch", r.Epoch, "seen", l.Cache.NewestEpoch)
		}
		return
	}

	if r.Primary != before.Primary {
		l.proved(before.Primary, r.Reason)
	}
	l.timeline.Saw(r, rev)
	l.log.Info("record", "epoch", r.Epoch, "phase", r.Phase, "primary", r.Primary, "reason", r.Reason, "by", r.By, "acks",
		r.CurrentAckQuorum().Members, "detail", r.Detail)
	if r.Epoch > l.memory.Epoch {
		l.memory.Epoch = r.Epoch
		if err := l.remember(l.memory); err != nil {
			l.log.Error("keep in mind", "err", err)
		}
	}

	if l.heater != nil {
		l.heater.Saw(r)
	}
	l.hooks.Saw(before, r)
	if l.clients != nil {
		l.clients.Saw(r)
	}
	l.kick()
}

// observed takes in what the server looks like now.
func (l *loop) observed(s cluster.ServerFact, began cluster.Instant) {
	if s.Incarnation != l.Server.Incarnation && l.Server.Incarnation != "" && s.Incarnation != "" {
		l.log.Warn("the server has restarted", "was", l.Server.Incarnation, "is", s.Incarnation)
	}
	if s.State != cluster.ServerStopped {
		l.Host.StoppedBy = ""
	}
	l.isRefused("looking at this server", s.LoginError)
	l.UpdateServer(s, began)
}

// sawProcess takes in what became of the server's process, before any reading
// could notice it.
func (l *loop) sawProcess(k proc.Kind) {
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
	l.kick()
}

// situation is the newest record and facts that the loop acted on, for steps.
type situation struct {
	mu     sync.Mutex
	record cluster.Record
	peers  map[cluster.NodeName]cluster.Fact
}

func (s *situation) set(r cluster.Record, peers map[cluster.NodeName]cluster.Fact) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record, s.peers = r, peers
}

func (s *situation) get() (cluster.Record, map[cluster.NodeName]cluster.Fact) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.record, s.peers
}

// sawGate takes in the gate as it was read from the kernel.
func (l *loop) sawGate(s node.GateState) { l.UpdateGate(s.Mode, s.Cut, s.Blocked) }
