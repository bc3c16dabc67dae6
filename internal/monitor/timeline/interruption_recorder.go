package timeline

// This file records the periods in which a primary completes no writes. An interruption is saved while
// it lasts, so that it remains known if the primary's agent or host fails next.

import (
	"cmp"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

const (
	maxInterruptionsPerEpoch = 20
	// minInterruption keeps slow commits, and the short locks of backups, out of the history.
	minInterruption = 3 * time.Second
	// An interruption that lasts is saved at an interval of a twentieth of its age, within these limits.
	minInterruptionSaveInterval = 750 * time.Millisecond
	maxInterruptionSaveInterval = 30 * time.Second
	// maxUnblockedWrite is the duration above which a write that has succeeded counts as blocked until its end.
	maxUnblockedWrite = 250 * time.Millisecond
)

// InterruptionEvent is a period in which a primary completed no writes, timed with its own clock.
type InterruptionEvent struct {
	// LastWrite and NextWrite are the completed writes before and after the period. Each is 0 if there is none.
	LastWrite cluster.Instant `json:"last_write,omitempty"`
	NextWrite cluster.Instant `json:"next_write,omitempty"`
	// From and Until limit the time in which the write probes failed or waited.
	From  cluster.Instant `json:"from"`
	Until cluster.Instant `json:"until"`

	WallTime  time.Time      `json:"wall_time,omitzero"` // From on the node's wall clock
	SyncPoint ClockSyncPoint `json:"beacon,omitzero"`    // the latest store change that the node had seen
	Reason    cluster.Reason `json:"reason"`
	Detail    string         `json:"detail,omitempty"`
}

// BeginWriteProbe records that the primary starts a write probe. The caller then calls
// RecordCompletedWrite, RecordFailedWrite or CancelWriteProbe.
func (r *Recorder) BeginWriteProbe() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writes.runningSince = r.Now()
}

// CancelWriteProbe records that the probe does not show whether clients can write.
func (r *Recorder) CancelWriteProbe() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writes.runningSince, r.writes.isProbeInconclusive = 0, true
}

// RecordFailedWrite records that clients cannot write to this primary. An empty detail keeps the
// previous one of the same reason.
func (r *Recorder) RecordFailedWrite(reason cluster.Reason, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.extendInterruption(r.Now()) {
		r.setInterruptionCause(reason, detail)
	}
	r.writes.runningSince, r.writes.isProbeInconclusive = 0, false
}

// RecordUnreachable records that no client has been able to connect to this primary since the given time,
// or that clients can connect if since is 0. Meanwhile, the writes of connected clients end no interruption.
func (r *Recorder) RecordUnreachable(since cluster.Instant, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := &r.writes
	isNew := w.current.From == 0
	if w.isUnreachable = since != 0 && w.last.At != 0 && r.extendInterruption(r.Now()); !w.isUnreachable {
		return
	}
	if isNew {
		from := min(max(since, w.firstAt), w.current.From)
		r.backdateInterruption(from, max(from.Add(-r.lastSample.ProbeInterval), w.firstAt)) // the fault began between two probes
	}
	r.setInterruptionCause(cluster.NoNewConnections, detail)
}

// RecordGateExpiryAtStartup records when the firewall gate closed while no agent renewed the lease, or
// 0 if it did not. If this node is still the primary, its first write ends that interruption.
func (r *Recorder) RecordGateExpiryAtStartup(at cluster.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writes.gateExpiredAt = at
}

// includeGateExpiry lets the current interruption begin when the gate closed without an agent.
func (r *Recorder) includeGateExpiry() {
	w := &r.writes
	at := w.gateExpiredAt
	if w.gateExpiredAt = 0; at == 0 || r.phase != cluster.PhaseSteady || !r.extendInterruption(r.Now()) {
		return
	}
	r.backdateInterruption(at, at)
	w.causes.latest, w.causes.latestSince = cluster.LeaseExpired, at
	r.setInterruptionCause(cluster.LeaseExpired, "the agent was not running")
}

// backdateInterruption moves the start of the current interruption, and its wall time with it.
func (r *Recorder) backdateInterruption(from, lastWrite cluster.Instant) {
	e := &r.writes.current
	if !e.WallTime.IsZero() {
		e.WallTime = e.WallTime.Add(from.Sub(e.From))
	}
	e.From, e.LastWrite = from, lastWrite
}

// DescribeInterruption adds a detail, such as the holder of a lock, if writes fail for this reason.
func (r *Recorder) DescribeInterruption(reason cluster.Reason, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.writes.current.Reason == reason {
		r.setInterruptionCause(reason, detail)
	}
}

// RecordCompletedWrite records that the probe has succeeded, which ends an interruption.
func (r *Recorder) RecordCompletedWrite() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.Now()
	if since := r.writes.runningSince; since != 0 && now.Sub(since) > maxUnblockedWrite {
		r.extendInterruption(now)
	}
	r.writes.runningSince, r.writes.isProbeInconclusive = 0, false
	r.recordWrite(now)
}

// recordWrite records that this primary has completed a write between the given time and now.
func (r *Recorder) recordWrite(after cluster.Instant) {
	w := &r.writes
	if !w.last.IsOwn || w.isUnreachable {
		return
	}
	r.includeGateExpiry()
	e, now := w.current, r.Now()
	w.firstAt = cmp.Or(w.firstAt, after)
	r.setLastWrite(after)
	e.Until = min(e.Until, after)
	if w.current = (InterruptionEvent{}); w.runningSince != 0 {
		w.runningSince = now
	}
	if p := r.findTimeline(w.last.Epoch); p != nil && p.hasUnfinishedInterruption() {
		last := len(p.Interruptions) - 1
		e = p.Interruptions[last].continuedBy(e) // an earlier agent may have saved it
		p.Interruptions = p.Interruptions[:last]
		p.Seq++
	}
	if e.NextWrite = now; e.Until.Sub(e.From) >= minInterruption {
		r.findOrCreateTimeline(w.last.Epoch).putInterruption(e)
	}
}

// extendInterruption records that no write has completed until now. It returns false before the first
// write of a new primary, because that time is part of the failover or switchover.
func (r *Recorder) extendInterruption(now cluster.Instant) bool {
	e := &r.writes.current
	if last := r.writes.last; !last.IsOwn || last.At == 0 && r.phase != cluster.PhaseSteady {
		return false
	}
	if e.From == 0 {
		e.LastWrite, e.From, e.Reason = r.writes.last.At, now, cluster.PrimaryCannotWrite
		r.writes.causes = interruptionCauses{}
		if r.writes.runningSince != 0 {
			e.From = r.writes.runningSince
		}
		if r.WallNow != nil {
			e.WallTime = r.WallNow().Add(e.From.Sub(now)).UTC()
		}
	}
	e.Until = now
	if n := len(r.clockSyncPoints); n > 0 {
		e.SyncPoint = r.clockSyncPoints[n-1]
	}
	return true
}

// setInterruptionCause sets the cause. A lost quorum takes precedence, because it makes the agent fence
// a server that works. Otherwise the earlier cause remains, because its backlog may explain the later
// failures, until another known cause has lasted as long.
func (r *Recorder) setInterruptionCause(reason cluster.Reason, detail string) {
	e, c := &r.writes.current, &r.writes.causes
	if reason != c.latest && reason != cluster.PrimaryCannotWrite {
		c.latest, c.latestSince = reason, r.Now()
	}
	switch {
	case e.Reason == cluster.StoreUnavailable:
	case reason == cluster.PrimaryCannotWrite &&
		slices.ContainsFunc(r.unassignedEvents, func(o *recordedEvent) bool { return o.Step == StepAwaitQuorum && !o.ended }):
		e.Reason, e.Detail = cluster.StoreUnavailable, detail
	case reason == cluster.PrimaryCannotWrite && e.Reason != reason:
	case reason == e.Reason:
		e.Detail = cmp.Or(detail, e.Detail)
	case e.Reason == cluster.PrimaryCannotWrite || r.Now().Sub(c.latestSince) >= c.latestSince.Sub(c.recordedSince):
		e.Reason, e.Detail, c.recordedSince = reason, detail, c.latestSince
	}
}

// interruptionCauses says when the known causes of the current interruption began.
type interruptionCauses struct {
	recordedSince cluster.Instant // of the interruption's Reason
	latest        cluster.Reason
	latestSince   cluster.Instant
}

// saveOngoingInterruption copies an interruption that lasts to the timeline, if an update is due.
func (r *Recorder) saveOngoingInterruption(isLastUpdate bool) {
	if since := r.writes.runningSince; since != 0 && r.Now().Sub(since) > minInterruptionSaveInterval {
		r.extendInterruption(r.Now())
	}
	e := r.writes.current
	if e.Until.Sub(e.From) < minInterruptionSaveInterval {
		return
	}
	p := r.findOrCreateTimeline(r.writes.last.Epoch)
	if p.hasUnfinishedInterruption() {
		saved := p.Interruptions[len(p.Interruptions)-1]
		e = saved.continuedBy(e)
		interval := min(max(e.Until.Sub(e.From)/20, minInterruptionSaveInterval), maxInterruptionSaveInterval)
		if e.Until.Sub(saved.Until) < interval && !isLastUpdate {
			return
		}
	}
	p.putInterruption(e)
}

// continuedBy returns the unfinished interruption e with the later observations of next.
func (e InterruptionEvent) continuedBy(next InterruptionEvent) InterruptionEvent {
	if next.From == 0 {
		return e
	}
	next.LastWrite, next.From, next.WallTime = e.LastWrite, e.From, e.WallTime
	return next
}

func (p *NodeTimeline) hasUnfinishedInterruption() bool {
	return len(p.Interruptions) > 0 && p.Interruptions[len(p.Interruptions)-1].NextWrite == 0
}

// putInterruption adds an interruption, or replaces the unfinished one.
func (p *NodeTimeline) putInterruption(e InterruptionEvent) {
	if p.hasUnfinishedInterruption() {
		p.Interruptions = p.Interruptions[:len(p.Interruptions)-1]
	}
	p.Interruptions = append(p.Interruptions, e)
	p.Interruptions = p.Interruptions[max(len(p.Interruptions)-maxInterruptionsPerEpoch, 0):]
	p.Seq++
}

// restoreInterruptions puts the interruptions that an earlier agent has saved before this agent's own.
func (p *NodeTimeline) restoreInterruptions(stored []InterruptionEvent) {
	own := p.Interruptions
	p.Interruptions = slices.Clone(stored)
	for _, e := range own {
		if p.hasUnfinishedInterruption() {
			e = p.Interruptions[len(p.Interruptions)-1].continuedBy(e)
		}
		p.putInterruption(e)
	}
}
