package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
)

// What people do in an ordinary week. None of it breaks anything, and some of it comes in
// the way of what does.
const (
	StrayWrite  Fault = "stray-write"  // somebody writes on a replica
	PlannedStop Fault = "planned-stop" // a service manager hands the role over and stops the server
	JoiningHang Fault = "joining-hang" // a replica that is only joining hangs
	RewindCut   Fault = "rewind-cut"   // a rewind loses its agent, its server or its host
	ApplierJam  Fault = "applier-jam"  // a replica cannot apply what it received, until somebody mends that
)

var allHabits = []Fault{StrayWrite, PlannedStop, JoiningHang, RewindCut, ApplierJam}

// habits has them happen, by numbers of their own, so that runs without them are what they
// were before there was such a thing.
type habits struct {
	w       *world
	own     *rand.Rand
	jams    *rand.Rand
	joining cluster.NodeName // who was joining at the last look
	epoch   cluster.Epoch    // in which
	since   int64            // when that began
	cut     string           // the rewind that was interrupted last
}

// ordinary draws whether a run has them, and limits on automatic failovers.
func (w *world) ordinary(seed uint64) {
	own := rand.New(rand.NewPCG(seed, 0x3ee6))
	if own.IntN(3) != 0 {
		return
	}
	s := &w.settings
	s.CoolDown = []time.Duration{10 * time.Second, time.Minute, 10 * time.Minute}[own.IntN(3)]
	s.MaxPerHour = []int{0, 1, 3}[own.IntN(3)]
	s.Rejoin.Unacknowledged = cluster.RejoinRewind
	w.habits = &habits{w: w, own: own, jams: rand.New(rand.NewPCG(seed, 0x1062))}
	w.trace("", "limits: a cool-down of %s, %d failovers an hour", s.CoolDown, s.MaxPerHour)
	w.after(5*time.Second, w.habits.next)
	w.after(5*time.Second, w.habits.look)
	w.after(5*time.Second, w.habits.jam)
}

func (b *habits) between(low, high time.Duration) time.Duration {
	return low + time.Duration(b.own.Int64N(int64(high-low)))
}

func (b *habits) next() {
	w := b.w
	if w.chaos.over > 0 {
		return
	}
	switch {
	case w.chaos.calm: // one thing is being tried by itself
	case b.own.IntN(2) == 0:
		b.strayWrite()
	default:
		b.stop()
	}
	w.after(b.between(w.draw.apart, 6*w.draw.apart), b.next)
}

// strayWrite has an administrator write by mistake on a replica that follows. (On a crashed
// primary that has not got back what it lost yet he would have a number given twice, which
// nothing shows.)
func (b *habits) strayWrite() {
	w := b.w
	data := slices.DeleteFunc(slices.Clone(w.nodes), func(h *host) bool {
		return !h.data || h.name == w.store.record.value.Primary || !h.srv.replica.connected || w.lacksItsOwn(h)
	})
	if len(data) == 0 {
		return
	}
	h := data[b.own.IntN(len(data))]
	w.note(StrayWrite, h)
	h.srv.commit(nil, 0, func(bool) {})
}

// lacksItsOwn reports that others have transactions of a server which it has lost itself.
func (w *world) lacksItsOwn(h *host) bool {
	h.srv.set()
	return slices.ContainsFunc(w.nodes, func(o *host) bool {
		if !o.data {
			return false
		}
		o.srv.set()
		return o.srv.last[h.srv.id] > h.srv.last[h.srv.id]
	})
}

// stop stops the primary's server as its service manager does, and starts it again.
func (b *habits) stop() {
	w := b.w
	h := w.node(w.store.record.value.Primary)
	if h == nil || !h.srv.answers() || !w.store.serves() {
		return
	}
	w.note(PlannedStop, h)
	w.chaos.ask(Switchover)
	late := w.now + int64(w.settings.HandoffTimeout)
	var look func()
	look = func() {
		if w.store.record.value.Primary == h.name && w.now < late {
			w.after(20*time.Millisecond, look)
			return
		}
		h.sicken()
		h.srv.shutDown(b.between(0, w.settings.HangTimeout), b.between(0, time.Second))
		w.after(b.between(w.settings.HangTimeout, 4*w.settings.HangTimeout), h.srv.start)
	}

	w.after(20*time.Millisecond, look)
}

// jam has a replica meet a row that it cannot apply, now and then.
func (b *habits) jam() {
	w := b.w
	if w.chaos.over > 0 {
		return
	}
	w.after(w.draw.apart+time.Duration(b.jams.Int64N(int64(12*w.draw.apart))), b.jam)
	h := w.nodes[b.jams.IntN(len(w.nodes))]
	if w.chaos.calm || !h.data || h.srv.replica.source == nil || h.srv.jammed {
		return
	}
	w.note(ApplierJam, h)
	h.srv.jammed = true
	w.after(time.Duration(b.jams.Int64N(int64(2*w.settings.PromoteStallTimeout))), func() {
		h.srv.jammed = false
		h.srv.applyNext()
	})
}

// look has what depends on the moment happen, and sees that nobody waits for long for a
// replica that is only joining.
func (b *habits) look() {
	w := b.w
	w.after(50*time.Millisecond, b.look)
	r := w.store.record.value
	if w.chaos.over > 0 || w.chaos.calm {
		return
	}
	if r.Joining != b.joining || r.Epoch != b.epoch {
		b.joining, b.epoch, b.since = r.Joining, r.Epoch, w.now
		if h := w.node(r.Joining); h != nil && b.own.IntN(2) == 0 {
			w.note(JoiningHang, h)
			w.chaos.strikeServer(ServerHang, h)
		}
	}

	for _, h := range w.nodes {
		if h.undoing != nil && h.undoing.asked != b.cut && b.own.IntN(3) == 0 {
			b.cut = h.undoing.asked
			w.note(RewindCut, h)
			w.chaos.strikeAt([]Fault{AgentKill, ServerCrash, HostCrash}[b.own.IntN(3)], h)
		}
	}

	b.checkJoining(r)
}

func (b *habits) checkJoining(r cluster.Record) {
	w := b.w
	p := w.node(r.Primary)
	if r.Joining == "" || r.Phase != cluster.PhaseSteady || len(r.CurrentAckQuorum().Members) > 0 ||
		w.settings.OnEmptyAckSet == cluster.EmptyAckSetWait || p == nil || !w.well(p) || w.isLoaded() {
		return
	}
	most := 2*w.settings.AckLeaveTimeout + 2*time.Second
	if waited := time.Duration(w.now - max(w.chaos.served, b.since)); waited > most {
		w.violate("clients have waited %s for %s, which is only joining", waited, r.Joining)
	}
}

// note counts something that people did.
func (w *world) note(what Fault, h *host) {
	w.trace("***", "%s at %s", what, h.name)
	w.chaos.count(what)
}

// audit has an agent write down what only its server has, after a while.
func (a *agent) audit() {
	errant := a.n.Divergence.Errant
	if a.w.habits == nil || errant.IsZero() || errant.Equal(a.auditing) {
		return
	}
	a.auditing = errant
	a.after(a.w.habits.between(20*time.Millisecond, 2*time.Second), func() {
		told, wrote := false, false
		for _, t := range a.h.srv.log {
			if errant.Contains(t.gtid()) && t.write != nil {
				told, wrote = told || t.write.acked, true
			}
		}
		a.n.AuditedErrant = errant
		a.n.ErrantReport = cluster.ErrantSummary{What: "some rows", ReportPath: "a file", Unacknowledged: !told, Undoable: true, NoDataChanged: !wrote}
		a.look()
	})
}

// undoing is a rewind that was begun, as the host's disk remembers it.
type undoing struct {
	asked string // by which request
	what  gtid.Set
}

var errWritable = errors.New("the server is not read-only")

// rewind takes back what only this server has. Everything may be interrupted at any point,
// and goes on there.
func (a *agent) rewind(ctx context.Context, s reconcile.Step) (node.StepResult, error) {
	h, w := a.h, a.w
	over := func(detail string) (node.StepResult, error) {
		_, err := a.observed(ctx)
		if err != nil {
			return node.StepResult{}, err
		}
		return node.StepResult{Rejoin: &node.RejoinState{Finished: &cluster.RejoinResult{ID: s.RequestID, Detail: detail}, Undone: true}},
			nil
	}
	if h.undoing == nil && a.n.Divergence.Errant.IsZero() {
		return over("there was nothing left to take back")
	}
	if h.undoing == nil {
		h.undoing = &undoing{asked: s.RequestID, what: a.n.Divergence.Errant}
	}
	a.n.Host.UnfinishedRewind = rewindBegun
	half := node.StepResult{Rejoin: &node.RejoinState{UnfinishedRewind: rewindBegun}}

	hostTime{a}.Sleep(ctx, w.between(5*time.Millisecond, time.Second))
	if ctx.Err() != nil {
		return half, ctx.Err()
	}
	err := control{a: a, life: h.srv.life}.do(ctx, func(srv *server) error {
		if !srv.readOnly {
			return errWritable
		}
		// Like the real one, it takes back nothing until all of it is in the log.
		if slices.ContainsFunc(srv.replica.relay, func(t txn) bool { return h.undoing.what.Contains(t.gtid()) }) {
			return errUnapplied
		}
		srv.takeBack(h.undoing.what)
		return nil
	})
	if err != nil {
		return half, err
	}

	hostTime{a}.Sleep(ctx, w.between(5*time.Millisecond, 500*time.Millisecond)) // its log begins anew
	if ctx.Err() != nil {
		return half, ctx.Err()
	}
	h.undoing = nil
	w.result.Rewound++
	return over("some rows")
}

const rewindBegun = "a rewind was begun and is not over"

// takeBack removes transactions from the data and the log.
func (s *server) takeBack(what gtid.Set) {
	s.log = slices.DeleteFunc(slices.Clone(s.log), func(t txn) bool { return what.Contains(t.gtid()) })
	s.recount()
	s.trace("takes %s back, holding %s", what, s.position())
}

func (t txn) gtid() gtid.Set {
	return gtid.MustParse(fmt.Sprintf("0-%d-%d..%d", t.server, t.seq, t.seq))
}
