package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// Next returns what the record should become, seen from w.Self at now.
func Next(w World, now cluster.Instant) Outcome {
	switch {
	case w.StoreSilent:
		return stay(cluster.StoreUnavailable, "no majority of the store answers this node")
	case w.WentBack != "":
		return stay(cluster.StoreRolledBack, w.WentBack)
	case w.Unreadable != "":
		return stay(cluster.NewerSchema, w.Unreadable)
	case w.RecordRev == 0:
		return w.firstKept(bootstrap(w, now))
	case w.Record.SchemaVersion > cluster.MaxSchemaVersion:
		return stay(cluster.NewerSchema, fmt.Sprintf("the record has schema %d, this build knows %d",
			w.Record.SchemaVersion, cluster.MaxSchemaVersion))
	}

	if out := trackHistory(w); out.Next != nil {
		return out
	}
	w = w.withinHistory(now)
	switch w.Record.Phase {
	case cluster.PhaseSteady:
		return steady(w, now)
	case cluster.PhaseHandoff:
		return handoff(w, now)
	case cluster.PhaseFencing:
		return fencing(w, now)
	case cluster.PhaseElecting:
		return electing(w, now)
	case cluster.PhasePromoting:
		return promoting(w, now)
	}
	return stay(cluster.NewerSchema, fmt.Sprintf("the record's phase %q is not known to this build", w.Record.Phase))
}

// steady: a primary serves. Requests first, then failures, then the ack set.
func steady(w World, now cluster.Instant) Outcome {
	if out, acted := requests(w, now); acted {
		return out
	}
	if out, changed := keeps(w, now); changed {
		return out
	}
	f, held := failure(w, now)
	if f.why != cluster.NoReason {
		return endTerm(w, f)
	}
	if out := acks(w, now); out.Next != nil {
		return out
	}
	if out := rejoinOver(w, now); out.Next != nil {
		return out
	}
	if held.Why == cluster.NoReason {
		if out := rejoinByPolicy(w, now); out.Next != nil {
			return out
		}
		if out := fillByPolicy(w, now); out.Next != nil {
			return out
		}
	}
	return held
}

// fencing waits until the previous primary surely cannot serve.
func fencing(w World, now cluster.Instant) Outcome {
	if out, acted := requests(w, now); acted {
		return out
	}
	r := w.Record
	next := r
	next.Phase = cluster.PhaseElecting
	if f := w.fact(r.Previous); f.FencedEpoch+1 >= r.Epoch && f.FencedEpoch > 0 && w.saidSinceLease(r.Previous) {
		return swap(w.over(next, r.Previous), r.Reason, r.Detail).because(cluster.PrimaryFenced,
			fmt.Sprintf("%s reports that it is fenced", r.Previous)).guarded(w)
	}
	if w.neverLeased() && !r.Force {
		return stay(cluster.AwaitingFence, fmt.Sprintf(
			"%s was writable before it ever held a lease, so no lease's end stops it: it must report that it is fenced, or a person must say that it is gone (baton failover --force)", r.Previous))
	}
	if out, applies := forceWithoutVoters(w, now); applies {
		return out
	}
	if w.Lease.Expired(now, w.Settings) {
		return swap(next, r.Reason, r.Detail).because(cluster.LeaseExpired, w.ranOut(r.Previous, now)).guarded(w)
	}
	return stay(cluster.AwaitingFence, fmt.Sprintf("%s may still hold its lease", r.Previous)).wake(
		w.Lease.ExpiresAt(w.Settings))
}

// neverLeased reports that the primary to be fenced was adopted as it was,
// writable, and that nobody has held a lease since. A candidate is read-only
// until it holds one.
func (w World) neverLeased() bool {
	s := w.fact(w.Record.Previous).Server
	return w.Lease.Rev == 0 && (s.State == cluster.ServerUp || s.State == cluster.ServerHung) && !s.ReadOnly
}

// because keeps the record's own reason and gives the step its own.
func (o Outcome) because(why cluster.Reason, detail string) Outcome {
	o.Why, o.Detail = why, detail
	return o
}

// promoting waits until the new primary serves, or is known not to.
func promoting(w World, now cluster.Instant) Outcome {
	if out, acted := requests(w, now); acted {
		return out
	}
	r := w.Record
	c, f := r.Primary, w.fact(r.Primary)
	serving := f.ServingEpoch == r.Epoch
	if fail, _ := failure(w, now); fail.why != cluster.NoReason {
		return endTerm(w, fail)
	}
	if !serving {
		if why, detail, at := stalled(w, now); why != cluster.NoReason {
			return endTerm(w, failed{why: why, detail: detail})
		} else {
			return stay(cluster.AwaitingCatchUp, w.describePromotion()).wake(at)
		}
	}

	if out := acks(w, now); out.Next != nil {
		return out
	}
	if f.MarkerAckedEpoch != r.Epoch {
		return stay(cluster.AwaitingMarker, fmt.Sprintf("%s serves; nobody has acknowledged its term yet", c))
	}
	grace := w.PhaseAt.Add(w.Settings.PromoteStallTimeout)
	if f.EndpointsEpoch != r.Epoch && now < grace {
		return stay(cluster.AwaitingEndpoints, fmt.Sprintf("%s serves; not every endpoint is verified", c)).wake(grace)
	}
	if source := f.Server.Replica.Source; source != "" && now < grace {
		return stay(cluster.AwaitingDetach, fmt.Sprintf("%s serves, and is still set up as a replica of %s", c, source)).wake(grace)
	}
	next := r
	next.Phase = cluster.PhaseSteady
	next.Quorums = slices.Clone(r.Quorums[max(0, len(r.Quorums)-1):])
	if len(next.Quorums) > 0 {
		next.Quorums[0].PrimaryIncarnation = f.Server.Incarnation // it may have restarted before it served
	}
	next.Failed = nil
	next.Source = ""
	return swap(next, r.Reason, r.Detail).because(cluster.EpochBegan, fmt.Sprintf("%s serves at epoch %d", c, r.Epoch))
}

// stalled judges a candidate that does not serve yet.
func stalled(w World, now cluster.Instant) (cluster.Reason, string, cluster.Instant) {
	c := w.Record.Primary
	seen := w.Facts[c]
	if w.observes(c) {
		return cluster.CandidateLost, fmt.Sprintf("the agent of %s only observes now (mode: observe)", c), 0
	}
	heard := max(seen.At, w.PhaseAt, w.HeardAt)
	silentAt := heard.Add(2 * w.Settings.GracePeriod())
	if now >= silentAt {
		return cluster.CandidateLost, fmt.Sprintf("nothing heard from %s for %s", c, now.Sub(heard)), 0
	}
	if f := seen.Value; f.Server.Replica.Broken && f.Epoch == w.Record.Epoch && now >= w.PhaseAt.Add(w.Settings.GracePeriod()) {
		// It was started anew for the promotion, and stopped again.
		return cluster.CandidateStalled, fmt.Sprintf("%s cannot apply what it received: %s", c, f.Server.Replica.Error), 0
	}
	moved := max(seen.MovedAt, w.PhaseAt, w.HeardAt)
	if source := w.Record.Source; source != "" && !isStuckByItself(seen.Value.Server, w.Record) {
		// The source must apply a transaction before it can send it. That time counts after the
		// candidate has received it, too: its own progress has only just begun then.
		moved = max(moved, w.Facts[source].MovedAt)
	}
	stallAt := moved.Add(w.Settings.PromoteStallTimeout)
	if now >= stallAt {
		return cluster.CandidateStalled, fmt.Sprintf("no progress for %s: %s", now.Sub(moved).Round(time.Millisecond), w.describePromotion()), 0
	}
	return cluster.NoReason, "", min(silentAt, stallAt)
}

// isStuckByItself reports whether a candidate's own server holds the promotion up, whatever its source does.
func isStuckByItself(s cluster.ServerFact, r cluster.Record) bool {
	return s.State != cluster.ServerUp || s.Transactions().Contains(r.Required) && s.Replica.Backlog.Current.State == cluster.ApplierBlocked
}

func list(names []cluster.NodeName) string {
	if len(names) == 0 {
		return "nobody"
	}
	parts := make([]string, len(names))
	for i, n := range names {
		parts[i] = string(n)
	}
	return strings.Join(parts, ", ")
}
