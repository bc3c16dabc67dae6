package decide

import (
	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// AwaitsCatchUp returns the catch-up that this node, as primary, has to run before a requested
// switchover can begin.
func AwaitsCatchUp(w World, now cluster.Instant) (cluster.CatchUp, bool) {
	if w.Self != w.Record.Primary || w.Record.Phase != cluster.PhaseSteady || w.StoreSilent {
		return cluster.CatchUp{}, false
	}
	for _, seen := range w.Requests {
		if q := seen.Value; q.Refused == "" && q.Kind == cluster.RequestSwitchover {
			if awaited := request(w, q, now).catchUp; awaited != nil {
				return *awaited, true
			}
		}
	}
	return cluster.CatchUp{}, false
}

// switchoverChoice chooses the candidate of a switchover. It keeps the one that is catching up for
// as long as that is eligible, because the ranking changes with the replicas' lag.
func switchoverChoice(w World, q cluster.Request, now cluster.Instant) (candidate.Choice, bool) {
	choice, ok := Preview(w, q.To, now)
	if c := w.CatchUp; ok && c.Request == q.ID && c.Candidate != choice.Winner {
		if kept, eligible := Preview(w, c.Candidate, now); eligible {
			return kept, true
		}
	}
	return choice, ok
}

// judgeCatchUp refuses a switchover whose candidate is too far behind, or lets it wait for the
// catch-up. caughtUp is true if it may begin.
func judgeCatchUp(w World, q cluster.Request, to cluster.NodeName) (out Outcome, caughtUp bool) {
	primary, c := w.fact(w.Record.Primary), w.CatchUp
	// Once the primary measures, an estimate no longer counts. Nor does it predict the rates with slowed writers.
	measured := c.Request == q.ID || primary.CatchUp != nil && primary.CatchUp.Request == q.ID ||
		q.SlowWriters && primary.RunsCatchUp
	if why := w.Behind(to); why != "" && !measured {
		return refuse(q, why), false
	}
	switch {
	case !primary.RunsCatchUp:
		return out, true
	case c.Request != q.ID || c.Candidate != to || !c.Done:
		return Outcome{catchUp: &cluster.CatchUp{Request: q.ID, Candidate: to, SlowWriters: q.SlowWriters}}, false
	case c.Refusal != "":
		return refuse(q, c.Refusal), false
	}
	return out, true
}
