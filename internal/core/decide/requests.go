package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/loss"
)

// receiverReconnectTime is how long a switchover request waits for a candidate's replication
// receiver (I/O thread) to connect. A replica restarts that thread when it joins or leaves the ack
// set.
const receiverReconnectTime = time.Second

// handleNextRequest handles the oldest pending request, if there is one. Requests are handled one
// at a time, each against the cluster record that the previous one produced.
func handleNextRequest(w World, now cluster.Instant) (Outcome, bool) {
	for _, seen := range w.Requests {
		if seen.Value.Refused != "" {
			continue
		}
		out := handleRequest(w, seen.Value, now)
		if out.isCandidateReconnecting && now.Sub(seen.At) < receiverReconnectTime {
			continue
		}
		if out, waits := w.Hooks.applyHookResult(seen.Value, out); !waits && out.awaitedCatchUp == nil {
			return out, true
		}
	}
	return Outcome{}, false
}

func handleRequest(w World, q cluster.Request, now cluster.Instant) Outcome {
	r := w.Record
	switch {
	case (q.Kind == cluster.RequestPause || q.Kind == cluster.RequestResume) && r.Paused != nil && isUnexpectedPauseOrMaintenance(q, r.Paused.At):
		return refuseRequest(q, fmt.Sprintf("%s has paused the cluster in the meantime: see `baton status`", r.Paused.By))
	case q.Kind == cluster.RequestPause:
		next := r
		next.Paused = &cluster.Pause{By: q.By, Why: q.Why, At: q.At}
		return markRequestDone(q, replaceRecord(next, r.Reason, r.Detail).withReason(cluster.PausedByRequest, describeRequester(q)))
	case q.Kind == cluster.RequestResume:
		next := r
		next.Paused = nil
		return markRequestDone(q, replaceRecord(next, r.Reason, r.Detail).withReason(cluster.ResumedByRequest, describeRequester(q)))
	case q.Kind == cluster.RequestMaintenance, q.Kind == cluster.RequestMaintenanceEnd:
		return handleMaintenanceRequest(w, q)
	case q.Epoch != 0 && q.Epoch != r.Epoch:
		return refuseRequest(q, DescribeEpochMismatch(q, r)+": check `baton status` and try again")
	}

	if q.To != "" {
		if n, ok := w.Settings.Node(q.To); !ok || n.Role != cluster.DataRole {
			return refuseRequest(q, w.terminology().Sprintf("%q is not a data node of this cluster; the data nodes are %s", q.To, formatNames(w.Settings.DataNodes())))
		}
	}

	if q.To != "" && w.isObserveOnly(q.To) {
		return refuseRequest(q, fmt.Sprintf("the agent of %s only observes and would not promote it: set mode: active in its configuration file and restart it", q.To))
	}
	switch q.Kind {
	case cluster.RequestSwitchover:
		return handleSwitchoverRequest(w, q, now)
	case cluster.RequestFailover:
		if r.Phase == cluster.PhaseSteady && !q.Force && q.To != r.Primary && w.fact(q.To).DescribeDataDifference() != "" {
			if choice, hasAlternative := PreviewSwitchover(w, "", now); hasAlternative {
				return refuseRequest(q, describeRejectedRequestedNode(q.To, choice))
			}
		}
		return handleFailoverRequest(w, q)
	case cluster.RequestRejoin:
		if w.Settings.Service {
			return refuseRequest(q, "a service has no data to repair: its nodes return by themselves")
		}
		return handleRejoinRequest(w, q, now)
	}

	return refuseRequest(q, fmt.Sprintf("this build does not support requests of kind %q", q.Kind))
}

// DescribeEpochMismatch returns why a request that was made for another epoch is refused.
func DescribeEpochMismatch(q cluster.Request, r cluster.Record) string {
	return fmt.Sprintf("the cluster is at epoch %d, but the request was made for epoch %d", r.Epoch, q.Epoch)
}

// handleMaintenanceRequest puts a node in maintenance or takes it out of maintenance.
func handleMaintenanceRequest(w World, q cluster.Request) Outcome {
	r := w.Record
	if _, ok := w.Settings.Node(q.Node); !ok {
		return refuseRequest(q, fmt.Sprintf("%q is not a node of this cluster; the nodes are %s", q.Node, formatNames(namesOfNodes(w.Settings.Nodes))))
	}
	if m := r.MaintenanceOf(q.Node); m != nil && isUnexpectedPauseOrMaintenance(q, m.At) {
		return refuseRequest(q, fmt.Sprintf("%s has put %s in maintenance in the meantime: see `baton status`", m.By, q.Node))
	}
	next, why := r.WithoutMaintenance(q.Node), cluster.MaintenanceEnded
	if q.Kind == cluster.RequestMaintenance {
		switch q.Node {
		case r.Primary:
			return refuseRequest(q, w.terminology().Sprintf("%s is the primary: move the primary role first (baton switchover), or stop all automatic changes (baton pause)", q.Node))
		case r.Candidate:
			return refuseRequest(q, fmt.Sprintf("%s is about to become %s: wait for the failover or switchover to end", q.Node, w.terminology().PrimaryRoleName()))
		}
		next, why = r.WithMaintenance(cluster.Maintenance{Node: q.Node, By: q.By, Why: q.Why, At: q.At}),
			cluster.MaintenanceBegan
	}
	return markRequestDone(q, replaceRecord(next, r.Reason, r.Detail).withReason(why, fmt.Sprintf("%s, %s", q.Node, describeRequester(q))))
}

// isUnexpectedPauseOrMaintenance reports whether the requester has neither seen nor made the pause or
// maintenance entry that was made at entryTime. The request must then not change that entry. The
// result is false if Request.Expect is empty.
func isUnexpectedPauseOrMaintenance(request cluster.Request, entryTime string) bool {
	return request.Expect != "" && request.Expect != entryTime && request.At != entryTime
}

// describeRequester names the user who made the request, and the reason if one was given.
func describeRequester(q cluster.Request) string {
	text := "requested by " + q.By
	if q.Force {
		text = "forced by " + q.By
	}
	if q.Why != "" {
		text += ": " + q.Why
	}
	return text
}

func markRequestDone(q cluster.Request, o Outcome) Outcome {
	o.DoneRequests = append(o.DoneRequests, q.ID)
	return o
}

func refuseRequest(q cluster.Request, why string) Outcome {
	q.Refused = why
	return Outcome{Refused: []cluster.Request{q}, Why: cluster.RequestRefused, Detail: why}
}

// handleSwitchoverRequest starts a switchover, or refuses the request.
func handleSwitchoverRequest(w World, q cluster.Request, now cluster.Instant) Outcome {
	r := w.Record
	if r.Phase != cluster.PhaseSteady {
		return refuseRequest(q, fmt.Sprintf("a failover or switchover is already in progress (%s at epoch %d): wait for it to end", r.Phase, r.Epoch))
	}
	if q.To == r.Primary {
		return refuseRequest(q, w.terminology().Sprintf("%s is the primary already: name another node if you want a switchover", q.To))
	}
	if f := w.fact(r.Primary); f.ServingEpoch != r.Epoch || w.Lease.Expired(now, w.Settings) {
		return refuseRequest(q, fmt.Sprintf("%s does not serve now, so a switchover is not possible: see `baton status`", r.Primary))
	}
	if why := w.describeBlockingChannels(r.Primary); why != "" {
		return refuseRequest(q, why)
	}
	if why := w.whyFinalPositionIsUnreliable(); why != "" && !q.Force {
		return refuseRequest(q, why)
	}
	choice, ok := chooseSwitchoverTarget(w, q, now)
	if !ok {
		return refuseForLackOfCandidate(w, q, choice)
	}
	if why := w.whySwitchoverHidesErrantTransactions(choice.Winner); why != "" && !q.Force {
		return refuseRequest(q, why)
	}

	if out, caughtUp := evaluateCatchUp(w, q, choice.Winner); !caughtUp {
		return out
	}
	next := r
	next.Epoch++
	next.Lossless = loss.ExtendLosslessEpochs(w.Record, next.Epoch, true) // the primary has not changed yet
	next.Phase = cluster.PhaseHandoff
	next.Candidate = choice.Winner
	next.Previous = ""
	next.Request = q.ID
	next.Failed = nil
	next.Joining = ""
	o := markRequestDone(q, replaceRecord(next, cluster.SwitchoverRequested, describeRequester(q)).onlyIfLeaseUnchanged(w))
	o.Choice = &choice
	return o
}

// refuseForLackOfCandidate refuses a switchover for which the election has rejected all candidates.
func refuseForLackOfCandidate(w World, q cluster.Request, choice candidate.Choice) Outcome {
	why, candidates := describeRejections(choice), w.Settings.DataNodes()
	if q.To != "" {
		why, candidates = describeRejectedRequestedNode(q.To, choice), []cluster.NodeName{q.To}
	} else if slices.ContainsFunc(choice.Rejected, func(r candidate.Rejection) bool {
		return r.Reason == cluster.DataDiffers || r.Reason == cluster.ReplicationFilter
	}) {
		why = fmt.Sprintf("%s. With --force, clients would use such data", why)
	}
	out := refuseRequest(q, why)
	out.isCandidateReconnecting = slices.ContainsFunc(candidates, func(n cluster.NodeName) bool {
		rep := w.fact(n).Server.Replica
		return rep.Source != "" && !rep.Receiver && rep.Error == ""
	})
	return out
}

// handleFailoverRequest starts a failover at the operator's request.
//
// If a failover is already in progress, two kinds of request are accepted. A forced request decides
// the election with the votes that have arrived. An unforced request can name a candidate at a
// manual site, where nodes are promoted only on request.
func handleFailoverRequest(w World, q cluster.Request) Outcome {
	r := w.Record
	switch {
	case r.Phase == cluster.PhaseFencing || r.Phase == cluster.PhaseElecting:
		if !q.Force && !w.Settings.NeedsOperatorToPromote(q.To, r.Previous) {
			return refuseRequest(q, fmt.Sprintf("a failover is already in progress (%s at epoch %d); --force decides it with the available promises%s",
				r.Phase, r.Epoch, w.terminology().SelectMessage(" and may lose acknowledged writes", "")))
		}
		next := r
		next.Force, next.Candidate, next.Request = r.Force || q.Force, q.To, q.ID
		return markRequestDone(q, replaceRecord(next, r.Reason, r.Detail).withReason(cluster.FailoverRequested, describeRequester(q)))
	case q.To == r.Primary:
		return refuseRequest(q, w.terminology().Sprintf("%s is the primary already", q.To))
	}

	o := endEpoch(w, primaryFailure{why: cluster.FailoverRequested, detail: describeRequester(q), byOperator: true})
	o.Next.Candidate, o.Next.Force, o.Next.Request = q.To, q.Force, q.ID
	o.Next.Failed = append(slices.Clone(r.Failed), r.Primary)
	return markRequestDone(q, o)
}
