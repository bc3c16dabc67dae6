package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// agent joins the production code of one node to the simulated world, as
// package agent joins it to a real one.
type agent struct {
	w    *world
	h    *host
	dead bool
	late time.Duration // what it wants of the store takes so much longer to get there

	n       node.Node
	keeper  node.LeaseHolder
	hearing node.StoreLiveness
	started cluster.Instant
	begun   bool // it has read the store
	told    node.Heartbeat
	last    node.TickResult
	vote    lease.Voter
	lanes   node.Lanes
	judge   node.ServerMonitor

	execute  *executor.Host
	running  map[reconcile.Lane]*span // the steps under way, each until its context ends
	routines []*routine
	peers    map[cluster.NodeName]cluster.Fact // that it has acted on
	facts    outbox[cluster.Fact]
	views    outbox[cluster.View]
	swapping bool
	wake     int // the newest timer; older ones are void
	renewals int // likewise, of those for renewals

	reading bool
	waiting []func(cluster.ServerFact, error) // for the next reading
	failing cluster.Instant                   // writes have been failing since
	watched []*watcher

	auditing gtid.Set // is being written down, or is
}

// outbox is a value to be written: one write at a time, the newest next.
type outbox[T any] struct {
	next *T
	busy bool
}

// startAgent starts an agent on this host.
func (h *host) startAgent() {
	if h.agent != nil || !h.up {
		return
	}
	w := h.w
	s, called := h.set()
	if _, member := s.Node(h.name); !member {
		return
	}
	h.agents++
	a := &agent{w: w, h: h, running: map[reconcile.Lane]*span{}, judge: node.ServerMonitor{ReceiveTimeout: node.ReceiveTimeoutFor(s)}}
	name := fmt.Sprintf("%s#%d", h.name, h.agents)
	a.n = node.Node{Self: h.name, Agent: name, Mode: cluster.ModeActive, Settings: s, ConfigHash: called, Cache: node.NewClusterCache(),
		Conditions: node.Conditions{}}
	a.n.Cache.NewestEpoch, a.n.Divergence.Errant = h.memory, h.errant
	if h.undoing != nil {
		a.n.Host.UnfinishedRewind = rewindBegun
	}
	a.n.Host.Startable = h.data && w.draw.start
	a.keeper = node.LeaseHolder{Settings: s, Self: h.name, Agent: name}
	a.execute = a.executor()
	a.execute.Progress = &fenceProgress{a: a}
	a.started, a.hearing = h.clock(), node.StoreLiveness{PollInterval: s.PollInterval(), CallTimeout: s.StoreTimeout}
	h.agent, h.frozen = a, 0
	w.trace(string(h.name), "the agent starts, remembering epoch %d", h.memory)
	if h.data {
		a.n.Host.AddressCount = 1
		if h.memory > 0 && h.mode() != reconcile.GateOpenLeased {
			h.gate.mode = reconcile.GateClosed // it was managed before
		}
		a.every(time.Second, a.lookAround)
		a.every(s.RenewInterval, a.observeNow)
		a.every(w.draw.limits.Normal, a.proveWriting)
		a.renewIn(s.RenewInterval)
		a.every(s.RenewInterval/2, a.ask)
		a.lookAround()
		a.observeNow()
	}

	for _, o := range w.nodes {
		if o != h && o.data {
			a.watch(o)
		}
	}

	a.every(s.PollInterval()/2, a.listen)
	a.every(s.HeartbeatInterval, a.beat)
	a.beat()
	a.look()
}

// deliver lets the agent take something in: at once, or when it moves again.
func (a *agent) deliver(f func()) {
	switch {
	case a.dead:
	case a.h.frozen > a.w.now:
		a.w.at(a.h.frozen, func() { a.deliver(f) })
	default:
		f()
	}
}

// after runs f when a timer of this host has run off.
func (a *agent) after(d time.Duration, f func()) {
	a.w.after(a.h.wait(d), func() { a.deliver(f) })
}

// every runs f again and again.
func (a *agent) every(d time.Duration, f func()) {
	a.after(d, func() {
		a.every(d, f)
		f()
	})
}

// look is one turn of the agent's loop: observe, decide, swap, have steps
// carried out.
func (a *agent) look() {
	if a.dead {
		return
	}
	w, now := a.w, a.h.clock()
	look := a.n.Tick(a.senses(now))
	a.last = look
	w.result.Steps++
	a.h.errant = a.n.Divergence.Errant
	a.audit()
	if look.Fact != nil {
		a.facts.next = look.Fact
		a.writeFact()
	}
	if look.View != nil {
		a.views.next = look.View
		a.writeView()
	}
	a.trySwap(look)
	a.told, a.hearing.PollInterval = look.Heartbeat, node.StorePollInterval(a.n.Cache.Record, a.n.Settings)
	if look.ExpiryQuery != nil {
		a.inquire(*look.ExpiryQuery)
	}
	if look.PollStore {
		a.askStore()
	}
	a.keeper.Initial = a.n.Cache.Initial
	a.keeper.ObserveKey(a.n.Cache.Lease)
	if a.keeper.SetDesired(look.Plan.Lease, a.n.Cache.RecordRev, a.n.Cache.Record.Voters) && a.h.data {
		a.renewIn(0)
	}
	turn := a.lanes.Schedule(look.Plan.Steps, now)
	for _, lane := range turn.Cancel {
		a.running[lane].err = executor.ErrStepCancelled
	}
	for _, s := range turn.Start {
		a.begin(s)
	}
	a.n.MarkRecordApplied(a.lanes.AllRunningWanted(look.Plan.Steps))
	a.peers = look.Input.Peers
	at := look.WakeAt
	if turn.WakeAt != 0 {
		at = min(at, turn.WakeAt)
	}
	a.wake++
	wake := a.wake
	a.after(max(at.Sub(now), time.Millisecond), func() {
		if wake == a.wake {
			a.look()
		}
	})

	if a.n.ShuttingDown && a.n.Cache.Record.Primary != a.n.Self && !a.lanes.HasRunningSteps() {
		a.left()
	}
}

func (a *agent) senses(now cluster.Instant) node.TickInput {
	silent, back := a.hearing.State(now)
	return node.TickInput{Now: now, WallTime: a.w.wall().Add(a.h.wallOff), Lease: a.keeper.Current, RenewalsExtendGate: a.keeper.GateOpen,
		Vote: a.vote, StoreUnavailable: silent, StoreRespondedAt: a.hearing.LastResponseAt(), StoreRecoveredAt: back, Running: a.lanes.RunningSteps()}
}

// left ends an agent that was told to stop.
func (a *agent) left() {
	if a.w.chaos.over > 0 {
		a.w.after(100*time.Millisecond, a.h.startAgent)
	}
	a.h.killAgent()
	if srv := a.h.srv; srv != nil {
		a.h.addr = address{}
		if m := a.h.mode(); m == reconcile.GateClosed || m == reconcile.GateHeld {
			a.h.resetClients()
		}
		if !srv.up || srv.answers() && srv.readOnly {
			a.h.gate = gate{mode: reconcile.GateMissing} // harmless
		}
	}
}

func (a *agent) trySwap(look node.TickResult) {
	out := look.Outcome
	if out.Next == nil && len(out.Refused) == 0 || a.swapping {
		return
	}
	a.swapping = true
	for _, q := range out.Refused {
		a.w.store.call(a, putsOther, a.w.settings.GracePeriod()/2, func() (cluster.Revision, error) {
			if _, there := a.w.store.requests[q.ID]; !there {
				return 0, errGuard
			}
			return a.w.store.putRequest(q)
		}, func(cluster.Revision, error) {})
	}

	if out.Next == nil {
		a.after(time.Millisecond, func() { a.swapping = false })
		return
	}
	next := *out.Next
	next.By = a.n.Self
	var key *cluster.Lease
	sent := a.h.clock()
	if out.ChangesVoters {
		value, may := a.keeper.PrepareChange(next.Voters, look.World.RecordRev, sent)
		if !may {
			a.after(time.Millisecond, func() { a.swapping = false; a.ask() })
			return
		}
		key = &value
	}
	a.w.store.call(a, swaps, a.w.settings.GracePeriod()/2,
		a.w.store.swap(a.h, look.World.RecordRev, out.LeaseRev, next, key, sent, out.Why, out.Done), func(rev cluster.Revision, err error) {
			a.swapping = false
			switch {
			case err == nil:
				a.w.trace(string(a.h.name), "swapped: %s, %s", out.Why, out.Detail)
				if key != nil {
					kept := a.keeper.CommitChange(rev, sent, a.h.clock())
					if kept.ExtendGate {
						a.h.extend(a.keeper.GateDeadline())
					}
					if kept.RenewNow {
						a.renewIn(0)
					}
				}
				a.sawRecord(next, rev)
			case key != nil && errors.Is(err, errGuard):
				a.keeper.RecordChangeRefused()
			}
			a.look()
		})
}

func (a *agent) writeFact() {
	if a.facts.busy || a.facts.next == nil {
		return
	}
	f := *a.facts.next
	a.facts.next, a.facts.busy = nil, true
	a.w.store.call(a, putsFact, 2*a.w.settings.StoreTimeout, a.w.store.putFact(f), func(rev cluster.Revision, err error) {
		a.facts.busy = false
		if err == nil {
			a.n.Cache.UpdateFact(f.Node, f, rev, a.h.clock())
			a.writeFact()
			a.look()
			return
		}
		if a.facts.next == nil {
			a.facts.next = &f
		}
		a.after(a.w.settings.StoreTimeout/4, a.writeFact)
	})
}

func (a *agent) writeView() {
	if a.views.busy || a.views.next == nil {
		return
	}
	v := *a.views.next
	a.views.next, a.views.busy = nil, true
	a.w.store.call(a, putsView, 2*a.w.settings.StoreTimeout, a.w.store.putView(v), func(_ cluster.Revision, err error) {
		a.views.busy = false
		if err == nil {
			a.writeView()
			return
		}
		if a.views.next == nil {
			a.views.next = &v
		}
		a.after(a.w.settings.StoreTimeout/4, a.writeView)
	})
}

// renewIn has the next renewal be looked at after d, and no other one before.
func (a *agent) renewIn(d time.Duration) {
	a.renewals++
	turn := a.renewals
	a.after(d, func() {
		if turn != a.renewals {
			return
		}
		if wait := a.keeper.TimeToNextWrite(a.h.clock()); d > 0 && wait > 0 {
			a.renewIn(wait)
			return
		}
		a.renew()
		a.renewIn(a.keeper.RetryInterval())
	})
}

// renew sends a renewal of the lease, if one is to be sent. It waits for none
// before it.
func (a *agent) renew() {
	r := a.keeper.NextRenewal(a.h.clock())
	if r.Epoch == 0 {
		return
	}
	sent := a.h.clock()
	a.w.store.call(a, renews, a.w.settings.StoreTimeout, a.w.store.renew(a.h, r, sent),
		func(rev cluster.Revision, err error) {
			if err != nil {
				a.look()
				return
			}
			now := a.h.clock()
			a.hearing.RecordResponse(now)
			kept := a.keeper.RecordRenewal(r.Epoch, sent, now, rev)
			if kept.ExtendGate {
				a.h.extend(a.keeper.GateDeadline())
			}
			if kept.Changed {
				a.look()
				a.ask()
			}
		})
}

// listen reads the lease key when the store has been quiet.
func (a *agent) listen() {
	if a.hearing.SinceLastResponse(a.h.clock()) >= a.hearing.PollInterval {
		a.askStore()
	}
}

// askStore reads the lease key.
func (a *agent) askStore() {
	var seen entry[cluster.Lease]
	a.w.store.call(a, reads, a.w.settings.StoreTimeout, func() (cluster.Revision, error) { seen = a.w.store.lease; return 0, nil },
		func(_ cluster.Revision, err error) {
			if err != nil {
				a.hearing.RecordFailure()
				a.look()
				return
			}
			now := a.h.clock()
			a.hearing.RecordResponse(now)
			if seen.rev != 0 {
				a.n.Cache.UpdateLease(seen.value, seen.rev, now)
			}
			a.look()
		})
}

// sawNews takes in what the watch delivered.
func (a *agent) sawNews(n news) {
	now, b := a.h.clock(), &a.n.Cache
	a.hearing.RecordResponse(now)
	if n.snapshot {
		b.StoreRollback = ""
	}
	if n.snapshot && !a.begun {
		a.begun = true
		key := node.NewClusterCache()
		key.UpdateLease(n.lease.value, n.lease.rev, now)
		a.vote = lease.NewVoter(a.started, n.record.value, key.Lease, a.n.Settings)
	}
	if n.record != nil && n.record.rev != 0 {
		a.sawRecord(n.record.value, n.record.rev)
	}
	for _, id := range n.done {
		delete(b.Requests, id)
	}
	if n.lease != nil && n.lease.rev != 0 {
		b.UpdateLease(n.lease.value, n.lease.rev, now)
		a.vote = a.vote.ObserveStore(b.Record, b.Lease)
	}
	if n.fact != nil {
		b.UpdateFact(n.fact.value.Node, n.fact.value, n.fact.rev, now)
	}
	if n.view != nil {
		b.UpdateView(n.view.value.Observer, n.view.value, n.view.rev, now)
	}
	if n.request != nil {
		b.UpdateRequest(n.request.value, n.request.rev, now)
	}
	if n.snapshot {
		for name, e := range n.facts {
			b.UpdateFact(name, e.value, e.rev, now)
		}
		for name, e := range n.views {
			b.UpdateView(name, e.value, e.rev, now)
		}
		b.Requests = map[string]decide.Observed[cluster.Request]{}
		for _, e := range n.requests {
			b.UpdateRequest(e.value, e.rev, now)
		}
	}

	a.look()
}

func (a *agent) sawRecord(r cluster.Record, rev cluster.Revision) {
	if len(r.Voters) > 0 && a.h.old {
		a.n.Cache.SetDecodeError(node.RecordKey, cluster.ErrNewerSchema, rev, a.h.clock())
		return
	}
	if r.Epoch >= a.n.Cache.NewestEpoch {
		a.vote = a.vote.ObserveStore(r, a.n.Cache.Lease) // before anything rests on it
	}
	if a.n.ReceiveRecord(r, rev, a.h.clock()) == node.RecordNewer {
		a.h.memory = max(a.h.memory, r.Epoch)
		if a.h.data {
			a.observeNow()
		}
	}
}

// lookAround reads the gate and the addresses from the kernel.
func (a *agent) lookAround() {
	a.readGate()
	a.readAddresses()
	a.look()
}

func (a *agent) readGate() {
	g := &a.h.gate
	a.n.UpdateGate(a.h.mode(), append([]cluster.NodeName(nil), g.cut...), append([]cluster.NodeName(nil), g.blocked...))
}

func (a *agent) readAddresses() { a.n.UpdateAddresses(a.h.boundHere(), a.h.addr.muted) }

func (a *agent) observeNow() { a.observe(func(cluster.ServerFact, error) {}) }

// observe reads the server, one reading at a time.
func (a *agent) observe(done func(cluster.ServerFact, error)) {
	if a.reading {
		a.waiting = append(a.waiting, done)
		return
	}
	a.reading = true
	srv, s, began := a.h.srv, a.w.settings, a.h.clock()
	finish := func(f cluster.ServerFact, err error) {
		a.reading = false
		a.n.UpdateServer(f, began)
		done(f, err)
		next := a.waiting
		a.waiting = nil
		for _, d := range next {
			a.observe(d)
		}
		a.look()
	}

	if !srv.listens() {
		a.after(time.Millisecond, func() { finish(a.judge.RecordNoResponse(srv.alive(), a.h.clock(), s.HangTimeout), errServerDown) })
		return
	}
	patience := a.judge.NextReadTimeout(a.h.clock(), s.HangTimeout)
	a.w.after(a.w.between(200*time.Microsecond, 2*time.Millisecond), func() {
		if !srv.answers() {
			a.after(patience, func() { finish(a.judge.RecordNoResponse(srv.alive(), a.h.clock(), s.HangTimeout), errServerDown) })
			return
		}
		f, tick := srv.fact()
		a.after(a.w.between(100*time.Microsecond, time.Millisecond),
			func() { finish(a.judge.RecordReading(f, tick, a.h.clock()), nil) })
	})
}

// serverGone takes in that the server's process has ended, or is about to.
func (a *agent) serverGone(state cluster.ServerState, shutDown bool) {
	a.deliver(func() {
		if !a.h.srv.alive() {
			a.n.MarkServerGone(state, shutDown)
			a.observeNow()
			a.look()
		}
	})
}

// proveWriting has the primary prove that a write comes back.
func (a *agent) proveWriting() {
	r := a.n.Cache.Record
	serves := r.Primary == a.n.Self && (r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhasePromoting) && a.h.srv.up
	now := a.h.clock()
	switch {
	case !serves, !a.h.srv.full:
		a.failing, a.n.WriteError, a.n.WriteErrorReason = 0, "", cluster.NoReason
	case a.failing == 0:
		a.failing = now
	case now.Sub(a.failing) >= a.w.settings.HangTimeout:
		a.n.WriteError, a.n.WriteErrorReason = "disk full", cluster.PrimaryDiskFull
		a.look()
	}
}

// watcher looks at another node's server.
type watcher struct {
	of           *host
	port, server detect.HealthTracker
}

func (a *agent) watch(of *host) {
	t := &watcher{of: of, port: detect.NewHealthTracker(detect.PortProbe, a.w.draw.limits),
		server: detect.NewHealthTracker(detect.ServerProbe, a.w.draw.limits)}
	a.watched = append(a.watched, t)
	a.probe(t, &t.port, a.w.draw.timeout, func(v *cluster.NodeView, l cluster.HealthResult) { v.Port = l }, of.srv.listens)
	a.probe(t, &t.server, a.w.settings.HangTimeout, func(v *cluster.NodeView, l cluster.HealthResult) { v.Server = l },
		of.srv.answers)
}

// probe asks one layer, again and again.
func (a *agent) probe(t *watcher, track *detect.HealthTracker, timeout time.Duration,
	put func(*cluster.NodeView, cluster.HealthResult), answers func() bool) {
	var said cluster.HealthResult
	var ask func()
	ask = func() {
		sent := a.h.clock()
		*track = track.ProbeStarted(sent, timeout)
		end := func(o detect.ProbeOutcome, why string) func() {
			return func() {
				now := a.h.clock()
				*track = track.Observe(now, detect.ProbeResult{Sent: sent, ProbeOutcome: o, Latency: now.Sub(sent), Error: why})
				if v := track.Evaluate(now); v.State != said.State || v.Evidence != said.Evidence {
					said = v
					a.n.UpdateView(t.of.name, func(nv *cluster.NodeView) { put(nv, v) })
					a.look()
				}
				a.after(track.NextInterval(), ask)
			}
		}

		w := a.w
		there := w.net.delay(a.h.i, t.of.i)
		w.after(there, func() {
			back := w.net.delay(t.of.i, a.h.i)
			switch {
			case !t.of.up || !w.net.both(a.h.i, t.of.i) || there+back > timeout:
				a.after(timeout-min(there, timeout), end(detect.NoResponse, "no answer"))
			case w.refused(a.h, t.of) || !t.of.srv.listens():
				a.after(back, end(detect.Refused, "connection refused"))
			case answers():
				a.after(back, end(detect.Responded, ""))
			default:
				a.after(timeout-min(there, timeout), end(detect.NoResponse, "no answer"))
			}
		})
	}

	a.after(a.w.between(0, a.w.draw.limits.Normal), ask)
}
