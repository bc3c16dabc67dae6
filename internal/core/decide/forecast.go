package decide

import (
	"slices"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/loss"
)

// FailoverForecast predicts what would happen if the primary's whole host were lost now, which is
// the worst single failure. It has no logic of its own: it runs the real decision code on a
// simulated state.
type FailoverForecast struct {
	Primary cluster.NodeName // the primary whose loss is simulated

	// MissingQuorums lists the majorities that would no longer exist, such as that of the store's
	// members or of the nodes that grant the lease. No election can take place without them.
	MissingQuorums []cluster.ReadinessReason

	// DeferReason is the reason that would prevent an automatic failover, or NoReason. DeferDetail
	// gives the evidence.
	DeferReason  cluster.Reason
	DeferDetail  string
	deferMessage *cluster.Message

	// Choice is the result of the election. If it has no winner, the election would be blocked, and
	// BlockReason and BlockDetail explain why.
	Choice       candidate.Choice
	BlockReason  cluster.Reason
	BlockDetail  string
	blockMessage *cluster.Message
	// ForcedWinner is the node that --force would promote in a blocked election. It is empty if
	// force would not help.
	ForcedWinner cluster.NodeName

	// Promised lists the nodes that would vote (give an election promise) in the election.
	Promised []cluster.NodeName
	// Unreplicated holds the transactions that the primary has executed but that the new primary
	// would lack, according to the newest published states. The new primary is the election's
	// winner or ForcedWinner.
	Unreplicated gtid.Set
	// Loss says whether the remaining nodes could lack acknowledged writes.
	Loss loss.Verdict
	// ToApply is how many transactions the winner would have to apply.
	ToApply uint64
	// CriticalNodes lists each node whose loss together with the primary would block the election.
	// It is empty if the loss of the primary alone blocks the election.
	CriticalNodes []cluster.NodeName

	survivors  survivingCluster
	nextRecord cluster.Record // the cluster record that would start the winner's promotion
}

// ForecastFailover simulates the loss of the primary's host. It returns false if there is no
// primary.
func ForecastFailover(w World, now cluster.Instant) (FailoverForecast, bool) {
	p := w.Record.Primary
	if w.RecordRev == 0 || p == "" || w.DecodeError != "" || w.Record.SchemaVersion > cluster.MaxSchemaVersion {
		return FailoverForecast{}, false
	}
	if out := w.whyCannotDecide(now); out.Why != cluster.NoReason {
		return FailoverForecast{Primary: p, MissingQuorums: []cluster.ReadinessReason{{Reason: out.Why, Detail: out.Detail}}}, true
	}
	o := w.forecastFailoverAfterLossOf([]cluster.NodeName{p}, now)
	if o.nextRecord.Primary == "" {
		return o, true
	}
	for _, n := range o.survivors.deciding {
		if rest := w.simulateLossOfHosts(now, p, n); len(rest.missingQuorums) > 0 || rest.simulateFailover(now, false).Next == nil {
			o.CriticalNodes = append(o.CriticalNodes, n)
		}
	}
	return o, true
}

// forecastFailoverAfterLossOf simulates the loss of the given hosts, which include the primary's. It
// does not set CriticalNodes.
func (w World) forecastFailoverAfterLossOf(lostNodes []cluster.NodeName, now cluster.Instant) FailoverForecast {
	o := w.forecastElectionAfterLossOf(lostNodes, now)
	sources := o.Promised
	if len(o.MissingQuorums) > 0 { // there would be no election, but a recovery would use these nodes
		sources = o.survivors.nodesWithUsableData()
	}
	o.Loss = loss.Assess(w.lossEvidence(loss.Forecast, o.Choice.Winner, sources))
	return o
}

func (w World) forecastElectionAfterLossOf(lostNodes []cluster.NodeName, now cluster.Instant) FailoverForecast {
	p := w.Record.Primary
	o := FailoverForecast{Primary: p}
	s := w.simulateLossOfHosts(now, lostNodes...)
	held := s.whyFailoverWouldNotStart(now)
	o.survivors, o.MissingQuorums, o.DeferReason, o.DeferDetail = s, s.missingQuorums, held.Why, held.Detail
	o.deferMessage = held.Message
	if len(o.MissingQuorums) > 0 {
		return o
	}

	for _, n := range w.Settings.DataNodes() {
		if s.isAlive(n, now) && !s.isObserveOnly(n) && s.fact(n).HoldReason == "" {
			o.Promised = append(o.Promised, n)
		}
	}
	out := s.simulateFailover(now, false)
	switch {
	case out.Next == nil:
		o.BlockReason, o.BlockDetail, o.blockMessage = out.Why, out.Detail, out.Message
		if out.Choice != nil {
			o.Choice = *out.Choice
		}
		if w.Settings.Service && out.Why == cluster.NoEligibleCandidate {
			o.blockMessage = describeRejections(withoutRejectionsOfNodes(o.Choice, lostNodes))
			o.BlockDetail = o.blockMessage.Text
		}
		out = s.simulateFailover(now, true)
	case out.Choice == nil:
		o.BlockReason, o.BlockDetail = cluster.AwaitingPromises, "the election would first wait for the "+out.Detail
	}
	if out.Next == nil {
		o.Unreplicated = w.fact(p).Server.Executed
		return o
	}
	if out.Choice == nil { // the election would first undo (rewind) the errant transactions of a node
		o.ForcedWinner = out.Next.Rejoin.Node
		o.Unreplicated = w.fact(p).Server.Executed.Subtract(w.fact(o.ForcedWinner).Server.Transactions())
		return o
	}
	winner := out.Choice.Winner
	o.Unreplicated = w.fact(p).Server.Executed.Subtract(out.Choice.Required)
	o.ToApply = out.Choice.Required.CountMissingFrom(s.fact(winner).Server.Executed)
	if o.BlockReason != cluster.NoReason {
		o.ForcedWinner = winner
		return o
	}
	o.Choice, o.nextRecord = *out.Choice, *out.Next
	return o
}

// withoutRejectionsOfNodes removes the nodes in lost from the list of rejected candidates. The loss
// of these nodes is only simulated, and no message should report a healthy node as down.
func withoutRejectionsOfNodes(c candidate.Choice, lost []cluster.NodeName) candidate.Choice {
	c.Rejected = slices.DeleteFunc(slices.Clone(c.Rejected), func(r candidate.Rejection) bool { return slices.Contains(lost, r.Node) })
	return c
}
