package decide

import (
	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// Outlook is what would become of a cluster if its primary were gone now with
// its whole host, the worst that a single failure does. It is no prophecy of
// its own: the decision itself is asked, about a world that is imagined.
type Outlook struct {
	Primary cluster.NodeName // who is imagined to be gone

	// NoQuorum lists the quorums that would be missing. No election is held without them.
	NoQuorum []cluster.ReadinessReason

	// Held is what would keep the cluster from taking the role away by itself,
	// with the evidence; Nothing if nothing would.
	Held       cluster.Reason
	HeldDetail string

	// Choice is how the election would end. Without a Winner it would wait, and
	// Stuck and StuckDetail say for what.
	Choice      candidate.Choice
	Stuck       cluster.Reason
	StuckDetail string
	// Forced is who a person's --force would promote out of being stuck; empty
	// if not even that would help.
	Forced cluster.NodeName

	// Promised are the nodes that would promise.
	Promised []cluster.NodeName
	// Unheard is what the primary has executed and whoever would be promoted, if
	// need be by force, would not have, going by the newest facts.
	Unheard gtid.Set
	// Proven says that the promises would show every acknowledged write.
	Proven bool
	// ToApply is how many transactions the winner would have to apply.
	ToApply uint64
	// Needed are the others of whom none may be lost as well: without it the
	// election would wait. Empty if it waits already.
	Needed []cluster.NodeName

	survivors survivors
	next      cluster.Record // with which the winner would begin
}

// IfPrimaryWereGone thinks the loss of the primary through. It reports false
// where there is none to lose.
func IfPrimaryWereGone(w World, now cluster.Instant) (Outlook, bool) {
	p := w.Record.Primary
	if w.RecordRev == 0 || p == "" || w.Unreadable != "" || w.Record.SchemaVersion > cluster.MaxSchemaVersion {
		return Outlook{}, false
	}
	o := Outlook{Primary: p}
	if out := w.undecidable(now); out.Why != cluster.NoReason {
		o.NoQuorum = []cluster.ReadinessReason{{Reason: out.Why,
			Detail: out.Detail + "; ask another node for the current state"}}
		return o, true
	}
	s := w.afterLoss(now, p)
	held := s.hold(now)
	o.survivors, o.NoQuorum, o.Held, o.HeldDetail = s, s.noQuorum, held.Why, held.Detail
	if len(o.NoQuorum) > 0 {
		return o, true
	}

	for _, n := range w.Settings.DataNodes() {
		if s.alive(n, now) && !s.observes(n) && s.fact(n).HoldReason == "" {
			o.Promised = append(o.Promised, n)
		}
	}
	out := s.elect(now, false)
	switch {
	case out.Next == nil:
		o.Stuck, o.StuckDetail = out.Why, out.Detail
		if out.Choice != nil {
			o.Choice = *out.Choice
		}
		out = s.elect(now, true)
	case out.Choice == nil:
		o.Stuck, o.StuckDetail = cluster.AwaitingPromises, "the election would first wait for the "+out.Detail
	}
	if out.Next == nil {
		o.Unheard = w.fact(p).Server.Executed
		return o, true
	}
	if out.Choice == nil { // it would be made fit for it first
		o.Forced = out.Next.Rejoin.Node
		o.Unheard = w.fact(p).Server.Executed.Subtract(w.fact(o.Forced).Server.Transactions())
		return o, true
	}
	winner := out.Choice.Winner
	o.Unheard = w.fact(p).Server.Executed.Subtract(out.Choice.Required)
	o.ToApply = out.Choice.Required.Ahead(s.fact(winner).Server.Executed)
	if o.Stuck != cluster.NoReason {
		o.Forced = winner
		return o, true
	}
	o.Choice, o.next = *out.Choice, *out.Next
	o.Proven = len(w.lossRisks(winner)) == 0
	for _, n := range s.deciding {
		if rest := w.afterLoss(now, p, n); len(rest.noQuorum) > 0 || rest.elect(now, false).Next == nil {
			o.Needed = append(o.Needed, n)
		}
	}
	return o, true
}
