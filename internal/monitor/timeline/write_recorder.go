package timeline

// This file records when the primary completes writes. The sources are the write probe, the epoch marker,
// and the status of the local server, which also shows the writes of clients.

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// writeProbeSlack is how long after its regular start a write probe counts as overdue.
const writeProbeSlack = 250 * time.Millisecond

// LastWrite is the last write of a primary that a node has seen, timed with that node's clock.
type LastWrite struct {
	Epoch     cluster.Epoch   `json:"epoch"`         // in which the primary was promoted
	IsOwn     bool            `json:"own,omitempty"` // the node was that primary, and not its replica
	At        cluster.Instant `json:"at"`
	NextDue   cluster.Instant `json:"next_due"`   // a working primary would have written again by then
	SeenUntil cluster.Instant `json:"seen_until"` // until then, the node would have seen another write
}

// writeState is what this node knows about the writes of the current primary.
type writeState struct {
	primary cluster.NodeName
	last    LastWrite // At is 0 before the first write

	firstAt             cluster.Instant    // the first write of this primary
	isUnreachable       bool               // clients cannot connect
	runningSince        cluster.Instant    // start of the probe that has not returned yet; 0 if none
	isProbeInconclusive bool               // the last probe did not show whether clients can write
	current             InterruptionEvent  // From is 0 unless a write has failed since the last one
	causes              interruptionCauses // of current
	hasNotWritten       bool               // every status since the promotion shows no new transaction
	gateExpiredAt       cluster.Instant    // when the gate closed before this agent started; 0 after the first write
}

// ServerSample is a status of the local server.
type ServerSample struct {
	Status        cluster.Reading
	At            cluster.Instant // when the query began
	AdmitsClients bool
	ProbeInterval time.Duration
}

// trackPrimary starts a new writeState if the record names a new primary or none. It returns the last
// write of the previous primary, if that is known.
func (r *Recorder) trackPrimary(o ClusterRecordObservation) (previous LastWrite) {
	epoch, primary := o.Record.Epoch, o.Record.Primary
	if o.Record.Phase == cluster.PhaseHandoff {
		epoch-- // the primary of the previous epoch still serves
	}
	if epoch == r.writes.last.Epoch && primary == r.writes.primary {
		return LastWrite{}
	}
	r.saveOngoingInterruption(true)
	if previous = r.writes.last; previous.IsOwn {
		previous.SeenUntil = o.At
	}
	next := writeState{primary: primary, last: LastWrite{Epoch: epoch, IsOwn: primary == r.Node}, hasNotWritten: !o.InitialRead}
	if previous.Epoch == 0 {
		next.gateExpiredAt = r.writes.gateExpiredAt
	}
	r.writes = next
	return previous
}

// ObserveServer records a status of the local server. It ignores an unknown or repeated status.
func (r *Recorder) ObserveServer(s ServerSample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.lastSample
	if s.Status.ReadCount <= before.Status.ReadCount {
		return
	}
	r.lastSample = s
	switch w := &r.writes; {
	case s.Status.Incarnation != before.Status.Incarnation:
		w.hasNotWritten = false
	case w.last.IsOwn:
		r.observePrimary(before, s)
	case s.Status.Replica.Receiver && s.Status.Replica.Source == w.primary:
		if w.last.SeenUntil = s.At; !before.Status.Transactions().Contains(s.Status.Transactions()) {
			r.setLastWrite(before.At)
		}
	}
}

func (r *Recorder) observePrimary(before, s ServerSample) {
	w := &r.writes
	if w.last.At == 0 && r.phase == cluster.PhasePromoting {
		if w.hasNotWritten = w.hasNotWritten && before.Status.OwnTransactions().Contains(s.Status.OwnTransactions()); w.hasNotWritten {
			r.findOrCreateTimeline(r.epoch).NoWriteUntil = s.At // saved with the next step
		}
		return
	}

	isProbed := !w.isProbeInconclusive && r.phase != cluster.PhaseHandoff
	switch {
	case s.Status.ReadOnly || !s.AdmitsClients || before.At < max(w.last.At, w.current.From):
	case s.Status.HasCompletedCommitsSince(before.Status.Fact()):
		r.recordWrite(before.At)
	case s.Status.SemiSyncSource.Stuck:
		if r.extendInterruption(s.At) {
			r.setInterruptionCause(cluster.CommitsBlocked, "")
		}
	case !isProbed && s.Status.SemiSyncSource.Waiting == 0 && w.current.From == 0: // an idle primary without probes has no outage
		r.setLastWrite(s.At)
	}
}

func (r *Recorder) setLastWrite(at cluster.Instant) {
	r.writes.last.At, r.writes.last.NextDue = at, r.Now().Add(r.lastSample.ProbeInterval+writeProbeSlack)
}
