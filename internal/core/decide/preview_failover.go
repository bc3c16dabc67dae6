package decide

import (
	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// FailoverPreview is the expected result of an operator's failover request.
type FailoverPreview struct {
	// Refused is why the request would be refused; empty if it would be accepted.
	Refused string
	// Choice is the result of the election. Without a winner, Blocked says what it would wait for.
	Choice  candidate.Choice
	Blocked cluster.ReadinessReason
	// MayLoseWrites is true if the winner could lack acknowledged writes.
	MayLoseWrites bool
}

// PreviewFailover runs a failover request and its election on the current state. Unlike
// AssessReadiness it removes no host: a primary that is alive takes part. to may be empty.
func PreviewFailover(w World, to cluster.NodeName, force bool, now cluster.Instant) FailoverPreview {
	if out := w.undecidable(now); out.Why != cluster.NoReason {
		return FailoverPreview{Refused: out.Detail}
	}
	asked := request(w, cluster.Request{Kind: cluster.RequestFailover, To: to, Force: force}, now)
	if asked.Next == nil {
		return FailoverPreview{Refused: asked.Detail}
	}
	s := w.afterLoss(now)
	if len(s.noQuorum) > 0 && !force {
		return FailoverPreview{Blocked: s.noQuorum[0]}
	}

	var p FailoverPreview
	out := s.electUnder(*asked.Next, now)
	if out.Choice != nil {
		p.Choice = *out.Choice
	}
	switch {
	case out.Next == nil:
		p.Blocked = cluster.ReadinessReason{Reason: out.Why, Detail: out.Detail}
		return p
	case out.Choice == nil: // the election rewinds a diverged server first
		p.Choice = candidate.Choice{Winner: out.Next.Rejoin.Node, DecidedBy: cluster.OnlyCandidate}
	}

	unforced := *asked.Next
	unforced.Force = false
	p.MayLoseWrites = len(w.lossRisks(p.Choice.Winner)) > 0 || force && s.electUnder(unforced, now).Next == nil
	return p
}
