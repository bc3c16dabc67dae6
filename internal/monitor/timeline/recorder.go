package timeline

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// Limits on what one node keeps, so that a cluster that fails over repeatedly for a week exhausts
// neither memory nor the store.
const (
	maxEvents       = 200 // per part
	maxObservations = 64  // per part
	maxParts        = 8   // in memory; older parts are only in the store
	maxBeacons      = 64
	maxBoots        = 2 // earlier boots of the host, per part

	maxLeadTime  = time.Minute // how long before a switch an event may start and still belong to it
	maxTrailTime = time.Minute // how long after the record is steady a step still belongs to the switch
)

// Options configures a Recorder.
type Options struct {
	Node  cluster.NodeName
	Clock string                 // identifies the clock: the host's boot ID
	Now   func() cluster.Instant // reads that clock
}

// Recorder records one node's part of the timeline. It is safe for concurrent use.
type Recorder struct {
	Options

	mu              sync.Mutex
	parts           []*epochPart // sorted by epoch
	hasRecord       bool         // a record has been observed
	epoch           cluster.Epoch
	phase           cluster.Phase
	rev             cluster.Revision
	steadyAt        cluster.Instant
	steadyAtStartup bool             // the record was already steady when this agent started
	pending         []*recordedEvent // events from the steady phase that may precede the next switch
	beacons         []Beacon
	earlierBoots    map[cluster.Epoch][]NodePart // parts stored before the last reboot
}

type epochPart struct {
	NodePart
	events []*recordedEvent
	saved  uint64
}

// recordedEvent is shared between the part that contains it and the RunningStep that ends it.
type recordedEvent struct {
	Event
	ended bool
	owner *epochPart // nil while the event is in Recorder.pending
}

// NewRecorder returns an empty Recorder.
func NewRecorder(o Options) *Recorder { return &Recorder{Options: o} }

// ObserveRecord records that the watch delivered rec. The first record after a start is an initial
// read, not an observed change.
func (r *Recorder) ObserveRecord(rec cluster.Record, rev cluster.Revision) {
	r.addObservation(RecordObservation{Rev: rev, Record: SummarizeRecord(rec)})
}

// RecordSwap records that this node's compare-and-swap wrote rec, and the reason.
func (r *Recorder) RecordSwap(rec cluster.Record, rev cluster.Revision, why cluster.Reason, detail string) {
	r.addObservation(RecordObservation{Rev: rev, Record: SummarizeRecord(rec), WrittenHere: true, Why: why, Detail: detail})
}

func (r *Recorder) addObservation(s RecordObservation) {
	s.At = r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.Rev <= r.rev {
		// The response to a swap and the watch deliver the same change. The earlier one gives the
		// more accurate time, and the swap gives the reason.
		r.attachSwapReason(s)
		return
	}

	s.InitialRead = !r.hasRecord && !s.WrittenHere
	newEpoch := s.Record.Epoch != r.epoch
	wasSteady := r.hasRecord && r.phase == cluster.PhaseSteady
	r.hasRecord = true
	r.epoch, r.phase, r.rev = s.Record.Epoch, s.Record.Phase, s.Rev
	if s.Record.Phase == cluster.PhaseSteady {
		if !wasSteady || newEpoch {
			r.steadyAt, r.steadyAtStartup = s.At, s.InitialRead
			if p := r.findPart(r.epoch); p != nil {
				r.restoreSteadyTime(p)
			}
		}
		if s.InitialRead || (wasSteady && !newEpoch && s.At.Sub(r.steadyAt) > maxTrailTime) {
			return // not part of a switch
		}
	}

	p := r.findOrCreatePart(s.Record.Epoch)
	if len(p.Observations) < maxObservations && !slices.ContainsFunc(p.Observations, func(o RecordObservation) bool { return o.Rev == s.Rev }) {
		p.Observations = append(p.Observations, s)
		p.Seq++
	}
	if newEpoch {
		if wasSteady {
			r.attachPrecedingEvents(p, s.At)
		}
		r.pending = nil
	}
}

func (r *Recorder) attachSwapReason(s RecordObservation) {
	p := r.findPart(s.Record.Epoch)
	if p == nil || !s.WrittenHere {
		return
	}
	for i := range p.Observations {
		if p.Observations[i].Rev == s.Rev && !p.Observations[i].WrittenHere {
			p.Observations[i].WrittenHere, p.Observations[i].Why, p.Observations[i].Detail = true, s.Why, s.Detail
			p.Seq++
		}
	}
}

// attachPrecedingEvents adds the events that led to a new switch to its part.
func (r *Recorder) attachPrecedingEvents(p *epochPart, at cluster.Instant) {
	p.Beacons = slices.Clone(r.beacons)
	for _, e := range append(r.detachOpenStalls(), r.pending...) {
		// Keep fence steps of any age: a partitioned node fences itself long before it sees the new
		// record. Also keep stalls and suspicions that are still open, however old.
		lasts := !e.ended && (e.Step == StepStall || e.Step == StepDetect)
		stale := at.Sub(e.At) > maxLeadTime && !isFenceStep(e.Step) && !lasts
		passed := e.Step == StepStall && e.Outcome == OK
		if e.Outcome == Cleared || passed || stale || len(p.events) >= maxEvents {
			continue
		}
		e.owner = p
		p.events = append(p.events, e)
	}
}

// detachOpenStalls removes the stalls that have not ended from the earlier switches and returns
// them, because they led to the next switch.
func (r *Recorder) detachOpenStalls() (stalls []*recordedEvent) {
	for _, p := range r.parts {
		before := len(p.events)
		p.events = slices.DeleteFunc(p.events, func(e *recordedEvent) bool {
			is := e.Step == StepStall && !e.ended
			if is {
				stalls = append(stalls, e)
			}
			return is
		})
		if len(p.events) != before {
			p.Seq++
		}
	}
	return stalls
}

// RecordBeacon records a store change, other than a record change, that all nodes watch, such as a
// lease renewal or a fact. A node calls it when the watch delivers the change, and with mine set
// when the store confirms its own write. The earlier of the two times is kept.
func (r *Recorder) RecordBeacon(rev cluster.Revision, mine bool) {
	at := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	i, known := slices.BinarySearchFunc(r.beacons, rev,
		func(b Beacon, rev cluster.Revision) int { return cmp.Compare(b.Rev, rev) })
	if known {
		r.beacons[i].WrittenHere = r.beacons[i].WrittenHere || mine
		return
	}
	r.beacons = slices.Insert(r.beacons, i, Beacon{Rev: rev, At: at, WrittenHere: mine})
	if len(r.beacons) > maxBeacons {
		r.beacons = slices.Delete(r.beacons, 0, len(r.beacons)-maxBeacons)
	}
}

// RecordChoice records how the candidate of an epoch's election was chosen. The node whose swap
// made the choice calls it.
func (r *Recorder) RecordChoice(epoch cluster.Epoch, c candidate.Choice) {
	choice := Choice{Chosen: c.Winner, DecidedBy: c.DecidedBy}
	for _, p := range c.Rejected {
		choice.Rejected = append(choice.Rejected, RejectedCandidate(p))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.findOrCreatePart(epoch)
	p.Choice = &choice
	p.Seq++
}

// RunningStep is a step that has started and is finished by End.
type RunningStep struct {
	r *Recorder
	e *recordedEvent
}

// Begin records the start of a step. The caller must call End.
func (r *Recorder) Begin(step Step, detail string) *RunningStep {
	return r.BeginAt(step, r.Now(), detail)
}

// BeginAt is like Begin for a step that started earlier, at the given time on the recorder's clock.
func (r *Recorder) BeginAt(step Step, at cluster.Instant, detail string) *RunningStep {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := &recordedEvent{Event: Event{Step: step, Rev: r.rev, Phase: r.phase, At: at, Detail: detail}}
	r.assignEvent(e)
	return &RunningStep{r: r, e: e}
}

// End records the outcome of the step. A non-empty detail replaces the initial one. Only the first
// call has an effect.
func (s *RunningStep) End(outcome Outcome, detail string) {
	if s == nil {
		return // no step was recorded
	}
	at := s.r.Now()
	s.r.mu.Lock()
	defer s.r.mu.Unlock()
	if s.e.ended {
		return
	}
	s.e.ended = true
	s.e.Took, s.e.Outcome = at.Sub(s.e.At), outcome
	s.e.Detail = cmp.Or(detail, s.e.Detail)
	if s.e.owner != nil {
		s.e.owner.Seq++
	}
}

// Note records a step of zero duration.
func (r *Recorder) Note(step Step, outcome Outcome, detail string) {
	r.Begin(step, "").End(outcome, detail)
}

// assignEvent adds an event to the switch that is in progress or has just ended. Otherwise it keeps
// the event as pending, for the next switch to claim.
func (r *Recorder) assignEvent(e *recordedEvent) {
	if !r.hasRecord {
		return
	}
	steady := r.phase == cluster.PhaseSteady
	p := r.findPart(r.epoch)
	if !steady && p == nil {
		p = r.findOrCreatePart(r.epoch)
	}
	if steady && (p == nil || e.At.Sub(r.steadyAt) > maxTrailTime || startsSwitch(e.Step)) {
		r.addPending(e)
		return
	}
	if len(p.events) < maxEvents {
		e.owner = p
		p.events = append(p.events, e)
		p.Seq++
	}
}

// addPending keeps an event from the steady phase for as long as it may turn out to be the cause of
// the next switch.
func (r *Recorder) addPending(e *recordedEvent) {
	r.pending = slices.DeleteFunc(r.pending, func(o *recordedEvent) bool {
		switch {
		case !o.ended:
			return false
		case isFenceStep(o.Step):
			return e.Step == StepOpenGate // the node serves again, so it was not replaced
		}
		return o.Outcome == Cleared || e.At.Sub(o.At) > maxLeadTime
	})
	if len(r.pending) >= maxEvents {
		r.pending = slices.Delete(r.pending, 0, 1)
	}
	r.pending = append(r.pending, e)
}

// startsSwitch reports whether a step that occurs while the record is steady belongs to the next
// switch and not to the previous one.
func startsSwitch(s Step) bool { return s == StepDetect || s == StepConfirm || isFenceStep(s) }

func isFenceStep(s Step) bool {
	switch s {
	case StepFence, StepCloseGate, StepSockets, StepDropAddress, StepKillServer:
		return true
	}
	return false
}

// UnsavedParts returns the parts that have changed since they were last saved.
func (r *Recorder) UnsavedParts() []NodePart {
	r.mu.Lock()
	defer r.mu.Unlock()
	var parts []NodePart
	for _, p := range r.parts {
		if p.Seq != p.saved {
			parts = append(parts, p.snapshot())
		}
	}
	return parts
}

// MarkSaved records that this version of a part is in the store.
func (r *Recorder) MarkSaved(p NodePart) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if own := r.findPart(p.Epoch); own != nil {
		own.saved = max(own.saved, p.Seq)
	}
}

// Part returns a snapshot of the node's part for an epoch.
func (r *Recorder) Part(epoch cluster.Epoch) (NodePart, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.findPart(epoch)
	if p == nil {
		return NodePart{}, false
	}
	return p.snapshot(), true
}

func (p *epochPart) snapshot() NodePart {
	s := p.NodePart
	s.Observations, s.Beacons = slices.Clone(p.Observations), slices.Clone(p.Beacons)
	s.Events = make([]Event, len(p.events))
	for i, e := range p.events {
		s.Events[i] = e.Event
	}
	return s
}

func (r *Recorder) findPart(epoch cluster.Epoch) *epochPart {
	i := slices.IndexFunc(r.parts, func(p *epochPart) bool { return p.Epoch == epoch })
	if i < 0 {
		return nil
	}
	return r.parts[i]
}

func (r *Recorder) findOrCreatePart(epoch cluster.Epoch) *epochPart {
	if p := r.findPart(epoch); p != nil {
		return p
	}
	p := &epochPart{NodePart: NodePart{Schema: Schema, Node: r.Node, Epoch: epoch, Clock: r.Clock, EarlierBoots: r.earlierBoots[epoch]}}
	r.insertPart(p)
	return p
}

func (r *Recorder) insertPart(p *epochPart) {
	r.parts = append(r.parts, p)
	slices.SortFunc(r.parts, func(a, b *epochPart) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if len(r.parts) > maxParts {
		r.parts = slices.Delete(r.parts, 0, len(r.parts)-maxParts)
	}
}

// TimeStep begins a sub-step and returns a function that ends it with the given error.
func (r *Recorder) TimeStep(step Step) (end func(error)) {
	span := r.Begin(step, "")
	return func(err error) {
		if err != nil {
			span.End(Failed, err.Error())
			return
		}
		span.End(OK, "")
	}
}
