package agent

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/platform/clock"
)

// eventsEvery is how often the primary notes which scheduled events are enabled.
const eventsEvery = 10 * time.Second

// proveWriting has the primary prove that a write comes back: a full or stuck
// disk is noticed by nothing else. A commit that waits for an acknowledgement
// and one that waits for a lock are answers. The user's own statement, if there
// is one, has to succeed too.
func (h *hostParts) proveWriting(ctx context.Context, a *Agent) {
	var own, business detect.WriteTracker
	still := stall{timeline: a.recorder}
	var recorded cluster.Instant
	var commits commitProgress
	for next := range clock.Rounds(ctx, nil) {
		now := a.inForce()
		next.Reset(now.config.Detection.Normal)
		r, _ := h.executor.ClusterState()
		serves := r.Phase == cluster.PhaseSteady || r.Phase == cluster.PhasePromoting
		if r.Primary != a.Config.Node || !serves || !h.process.Alive() {
			own, business, commits = detect.WriteTracker{}, detect.WriteTracker{}, commitProgress{}
			still.over()
			h.progress.write.end()
			h.progress.awaitsAck.Store(false)
			h.writesSilent.Store(false)
			h.writeTook.Store(0)
			a.post(func(l *loop) { l.provedWriting(proved{}) })
			continue
		}

		if at := clock.Now(); at.Sub(recorded) > eventsEvery {
			h.recordEvents(ctx, a)
			recorded = at
		}
		// In pieces no longer than the limit: after each it is looked at what the server lacks.
		hang := now.settings.HangTimeout
		within := min(hang, own.NextTimeout(clock.Now(), h.hangs(now.settings)))
		starved := h.watchStarving(ctx, within)
		h.progress.write.begin()
		wrote, answer := h.ask(ctx, within, h.database.WriteProbe, ownEnd)
		if starved() {
			hang = h.hangs(now.settings)
		}
		if wrote.Outcome != detect.WriteTimedOut && wrote.Outcome != detect.WriteAwaitsAck {
			h.progress.write.end()
		}
		h.progress.awaitsAck.Store(wrote.Outcome == detect.WriteAwaitsAck)
		commits.observe(wrote, h.observer.hung())
		own = own.Observe(wrote).WithProgress(h.progress.seen().CommitEvidence().At)
		still.saw(wrote, hang/2)
		if wrote.Outcome == detect.WriteDone {
			h.writeTook.Store(int64(max(wrote.EndedAt.Sub(wrote.StartedAt), 1)))
		}
		p := proved{refused: answer.Refused, blocked: commits.blocked(clock.Now(), hang)}
		p.why, p.stuck = own.FailureReason(hang)
		if locked := own.LockedFor(clock.Now()); locked >= hang {
			p.locked = "the write probe has met a lock for " + locked.Round(time.Second).String()
		}
		if statement := now.config.ServerOf(a.Config.Node).Business.Write; statement == "" {
			business = detect.WriteTracker{}
		} else {
			business = h.proveBusiness(ctx, business, statement, now.config.Detection.Timeout.Business)
			if why, stuck := business.FailureReason(h.hangs(now.settings)); business.HasSucceeded && p.stuck == "" && why != cluster.NoReason {
				p.why, p.stuck = why, "server.business.write: "+stuck
			}
			if words, failing := business.LastFailure(); failing && !business.HasSucceeded {
				p.wrong = words
			}
			p.wrong = cmp.Or(p.wrong, business.LastRefusal())
		}

		if answer.Verdict == db.NoSchema && r.Phase == cluster.PhaseSteady {
			p.refused = h.mendSchema(ctx, a, r.Epoch)
		}
		h.writesSilent.Store(own.LastTimedOut())
		if _, failing := own.LastFailure(); failing || still.lasts() {
			next.Reset(now.config.Detection.Critical)
		}
		a.post(func(l *loop) { l.provedWriting(p) })
	}
}

// proveBusiness runs the user's write statement. If that goes unanswered while the server makes
// progress, Baton's own write decides whether all commits are queued or only this statement is stuck.
func (h *hostParts) proveBusiness(ctx context.Context, writes detect.WriteTracker, statement string, limit time.Duration) detect.WriteTracker {
	h.progress.business.begin()
	defer h.progress.business.end()
	probe := func(ctx context.Context) db.Answer { return h.database.BusinessProbe(ctx, statement) }
	did, _ := h.ask(ctx, limit, probe, businessEnd)
	writes = writes.Observe(did)
	if did.Outcome != detect.WriteTimedOut {
		return writes
	}
	if h.progress.seen().CommitEvidence().At < did.StartedAt {
		return writes
	}
	if own, _ := h.ask(ctx, limit/5, h.database.WriteProbe, ownEnd); own.Outcome != detect.WriteDone {
		return writes.WithProgress(h.progress.seen().CommitEvidence().At)
	}
	did, _ = h.ask(ctx, limit/5, probe, businessEnd) // the queue may have cleared only just now
	return writes.Observe(did)
}

// watchStarving looks, once half of the time for an answer is over, whether the server runs or
// waits for a processor. One that does neither is not helped by more time.
func (h *hostParts) watchStarving(ctx context.Context, within time.Duration) (starved func() bool) {
	ctx, cancel := context.WithCancel(ctx)
	var seen atomic.Bool
	late := time.AfterFunc(within/2, func() {
		for !seen.Load() && clock.Waited(ctx, within/12) {
			seen.Store(hoststat.WantsProcessor(h.process.pid()))
		}
	})
	return func() bool {
		late.Stop()
		cancel()
		return seen.Load()
	}
}

// hangs is how long the server may answer nothing until it is taken for hung: longer where it
// may only be waiting for a processor.
func (h *hostParts) hangs(s cluster.Settings) time.Duration {
	if h.queue.Long() {
		return max(s.HangTimeout, 2*s.GracePeriod())
	}
	return s.HangTimeout
}

// mendSchema makes Baton's schema anew that somebody has dropped, with the marker of
// this term: without it this server's data would look older than any copy that still
// has one. It returns why that did not come about.
func (h *hostParts) mendSchema(ctx context.Context, a *Agent, epoch cluster.Epoch) string {
	ctx, cancel := context.WithTimeout(ctx, a.inForce().settings.HangTimeout)
	defer cancel()
	err := h.database.EnsureSchema(ctx)
	if err == nil {
		err = h.database.WriteMarker(ctx, epoch, a.Config.Node)
	}
	if err != nil {
		return fmt.Sprintf("the schema %s is gone from the primary and could not be made anew: %v", db.Schema, err)
	}
	a.Log.Warn("somebody had dropped what Baton keeps in its schema: it is made anew", "schema", db.Schema, "epoch", epoch)
	return ""
}

// ask has one write made, and looks at the host if it did not come about.
func (h *hostParts) ask(ctx context.Context, within time.Duration, probe func(context.Context) db.Answer,
	end func(db.Verdict) detect.WriteOutcome) (detect.WriteAttempt, db.Answer) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	w := detect.WriteAttempt{StartedAt: clock.Now()}
	answer := probe(ctx)
	w.EndedAt, w.Outcome = clock.Now(), end(answer.Verdict)
	w.Message = strings.TrimSpace(string(answer.Verdict) + " " + answer.Detail)
	if answer.Verdict == db.NoAnswer && answer.Detail != "" {
		w.Message = answer.Detail // which says that, and more
	}
	if w.Outcome != detect.WriteDone && w.Outcome != detect.WriteExpectedError && w.Outcome != detect.WriteAwaitsAck {
		if d := h.disk.Load(); d != nil {
			w.Disk = *d
		}
		w.BlockedThreads = hoststat.WaitingThreads(h.process.pid())
	}
	return w, answer
}

// ownEnd puts the answer to Baton's own write in the words of package detect.
func ownEnd(v db.Verdict) detect.WriteOutcome {
	switch v {
	case db.Done:
		return detect.WriteDone
	case db.AckWait:
		return detect.WriteAwaitsAck
	case db.ReadOnly, db.NoSchema, db.Killed:
		return detect.WriteExpectedError
	case db.LockWait:
		return detect.WriteLocked
	case db.TooManyConnections:
		return detect.WriteNoConnection
	case db.Denied, db.Misfit:
		return detect.WriteRefused
	case db.DiskFull:
		return detect.WriteDiskFull
	case db.DiskReadOnly:
		return detect.WriteDiskReadOnly
	case db.NoAnswer:
		return detect.WriteTimedOut
	}
	return detect.WriteFailed
}

// businessEnd does that with the user's statement. A table that is not there is
// no work done, and is not there on the replicas either.
func businessEnd(v db.Verdict) detect.WriteOutcome {
	if v == db.NoSchema {
		return detect.WriteRefused
	}
	return ownEnd(v)
}

// proved is what the attempts to write have come to.
type proved struct {
	why     cluster.Reason // Nothing: writes come back
	stuck   string         // how they do not
	wrong   string         // how the user's statement fails that has never succeeded in this term
	blocked string         // how commits stand still in a hung server
	locked  string         // for how long a lock has been in the way

	refused string // why the server refuses Baton's own write
}

// provedWriting takes in how writes fail on the primary, and how the user's
// statement fails that has never succeeded in this term. The latter is no
// reason to move the role: it would fail on the next server just as well.
func (l *loop) provedWriting(p proved) {
	l.WriteError, l.WriteErrorReason, l.CommitsBlocked = p.stuck, p.why, p.blocked
	l.Conditions.Set(cluster.BusinessWriteFailing, p.wrong)
	l.Conditions.Set(cluster.WritesLocked, p.locked)
	l.isRefused("writing", p.refused)
}

// watchDisk looks at the disk of the server's data. It runs beside everything
// else: of a file system on the network, even that question may hang.
func (h *hostParts) watchDisk(ctx context.Context, a *Agent) {
	var unfit string
	for next := range clock.Rounds(ctx, nil) {
		next.Reset(clock.UntilTick(a.inForce().config.Detection.Normal))
		dir := cmp.Or(h.process.dataDir(), a.inForce().config.ServerOf(a.Config.Node).DataDir)
		if dir == "" {
			continue // no server has been seen yet
		}
		d, err := hoststat.Disk(dir)
		if err != nil {
			a.Log.Debug("look at the disk of the server's data", "err", err)
			continue
		}
		h.disk.Store(&d)
		if why := d.StartProblem(); why != unfit {
			a.Log.Info("the disk of the server's data", "dir", dir, "unfit", why, "free", d.Free)
			unfit = why
			a.post(func(l *loop) { l.Host.DiskUnfit = why })
		}
	}
}

// recordEvents notes which scheduled events are enabled, for the next primary.
func (h *hostParts) recordEvents(ctx context.Context, a *Agent) {
	call, cancel := context.WithTimeout(ctx, a.inForce().settings.HangTimeout)
	defer cancel()
	if _, err := h.database.RecordEvents(call); err != nil {
		a.Log.Debug("record the scheduled events", "err", err)
	}
}
