// Package decide answers what the record should become next.
//
// Every node runs Next over the same shared facts and tries to swap in what it
// returns; exactly one swap wins. Next reads no clock and performs nothing. The
// rule that must not be broken: a record that ends a term is returned only
// with a guard on the lease key's revision (Outcome.LeaseRev), so that a
// renewal this node has not seen makes the swap fail. (docs/dev/design.md, Lease and gate.)
package decide

import (
	"maps"
	"slices"
	"time"

	"github.com/baton-db/baton/internal/core/candidate"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/lease"
)

// Seen is a shared value with what this node knows of its arrival.
type Seen[T any] struct {
	Value T
	Rev   cluster.Revision
	At    cluster.Instant // when this node last saw it change
	// MovedAt is, for facts, when this node last saw its Progress change.
	MovedAt cluster.Instant
	// AgeUnknown marks the first fact of a node that this agent read. It may have been in the store
	// for any length of time.
	AgeUnknown bool
}

// World is everything that one node's decision rests on.
type World struct {
	Self   cluster.NodeName
	Config string // hash of this node's settings
	Rules  string // hash of those that elections and the lease rest on
	// Akin are the rules of the versions of the cluster's settings right before and after this
	// node's own, if only their timing differs: see docs/dev/safety.md, 5.
	Akin     []string
	Settings cluster.Settings
	Sites    []string // in order of preference

	Record    cluster.Record
	RecordRev cluster.Revision // 0: there is no record
	// WentBack, if not empty, says that the store holds a record of an older
	// epoch than this node has seen. Record is not that one.
	WentBack string
	// Unreadable, if not empty, says why this build cannot read the record or the
	// lease that the store holds. Record and Lease are what it could read last.
	Unreadable string
	PhaseAt    cluster.Instant // when this node first saw the present epoch and phase
	Lease      lease.Watch

	Facts    map[cluster.NodeName]Seen[cluster.Fact]
	Views    map[cluster.NodeName]Seen[cluster.View]
	Requests []Seen[cluster.Request] // oldest first
	// Word is what a primary told this node directly, ahead of its fact.
	Word Word

	Hooks Hooks
	// CatchUp is, on the primary, the latest catch-up for a switchover.
	CatchUp cluster.CatchUp

	// Held is until when this node holds the lease of the record's epoch; 0: it does not.
	Held cluster.Instant
	// LinkedAt is since when all nodes reach each other directly, and ApartAt since when one that could
	// take over reaches too few; 0: that is not so.
	LinkedAt, ApartAt cluster.Instant
	// UnvotedAt is since when the store answers this primary, and no majority of the voters does; 0: that is not so.
	UnvotedAt cluster.Instant
	// External says that the store is run by somebody else, and may outlive most of the nodes.
	External bool

	// StoreSilent says that the store does not answer this node now.
	StoreSilent bool
	// StoreAt is when it answered last.
	StoreAt cluster.Instant
	// HeardAt is when the store last came back after a silence.
	HeardAt cluster.Instant
	// AckSilentSince is, on the primary, since when a member of the ack set
	// does not acknowledge (TrackAcks).
	AckSilentSince map[cluster.NodeName]cluster.Instant
	// Checkpoint is, on the primary, what a replica must hold before an election may rely on it.
	Checkpoint Checkpoint
	// Lags has the lag of every replica for which it is known.
	Lags map[cluster.NodeName]cluster.Lag
	// Joins are, on the primary, those who did not manage to join the ack set.
	Joins Joins
	// Afar is, on the primary, how well replicas of other sites acknowledge.
	Afar Afar
	// Wall is the time of day that most nodes agree on, in Unix seconds, for the
	// cool-down and the limit per hour alone.
	Wall int64

	// Only forecasts use the following fields.

	// WithoutStore are the nodes that report directly that the store does not answer them.
	WithoutStore []cluster.NodeName
	// PrimaryHad are earlier positions of the primary; zero where unknown. A replica that has Recently
	// is current.
	PrimaryHad struct{ Recently gtid.Set }
}

// Outcome is what one look at the world leads to.
type Outcome struct {
	// Next is the record to swap in; nil if it should stay as it is.
	Next *cluster.Record
	// LeaseRev, if not nil, is the revision the lease key must still have.
	LeaseRev *cluster.Revision
	// Keeps says that others are to keep the lease of a primary that serves: its keeper has to agree
	// (node.Keeper.Change), and the swap writes the lease key, too.
	Keeps bool
	// Done are requests that this swap carries out: deleted with it.
	Done []string
	// Refused are requests to be written back with their refusal.
	Refused []cluster.Request
	// Why is the reason of Next or, without one, for leaving things alone.
	Why    cluster.Reason
	Detail string
	// WakeAt is when to look again although nothing changed; 0: no need.
	WakeAt cluster.Instant
	// Choice is how the candidate was chosen, if one was.
	Choice *candidate.Choice

	catchUp *cluster.CatchUp // of one request: it waits for this
}

func stay(why cluster.Reason, detail string) Outcome { return Outcome{Why: why, Detail: detail} }

func (o Outcome) wake(at cluster.Instant) Outcome {
	if o.WakeAt == 0 || at < o.WakeAt {
		o.WakeAt = at
	}
	return o
}

// swap returns the outcome that replaces the record.
func swap(next cluster.Record, why cluster.Reason, detail string) Outcome {
	next.Reason, next.Detail = why, detail
	return Outcome{Next: &next, Why: why, Detail: detail}
}

// guarded makes the swap fail if the lease was renewed meanwhile.
func (o Outcome) guarded(w World) Outcome {
	rev := w.Lease.Rev
	o.LeaseRev = &rev
	return o
}

// staleAfter is how long a fact counts without having been rewritten.
func (w World) staleAfter() time.Duration {
	return max(3*w.Settings.HeartbeatInterval, w.Settings.AckLeaveTimeout)
}

// fresh reports whether n's agent has been heard of lately.
func (w World) fresh(n cluster.NodeName, now cluster.Instant, within time.Duration) bool {
	seen, ok := w.Facts[n]
	return ok && now.Sub(max(seen.At, w.HeardAt)) <= within
}

// heard reports positive evidence that n's agent ran lately. Unlike fresh, it gives no benefit of
// the doubt after this agent's start or the store's return. Entering the ack set requires it.
func (w World) heard(n cluster.NodeName, now cluster.Instant) bool {
	seen, ok := w.Facts[n]
	return ok && (n == w.Self || !seen.AgeUnknown && now.Sub(seen.At) <= w.staleAfter())
}

func (w World) fact(n cluster.NodeName) cluster.Fact { return w.Facts[n].Value }

// alive reports that n's agent was heard of lately and its server does what it says.
func (w World) alive(n cluster.NodeName, now cluster.Instant) bool {
	s := w.fact(n).Server
	return w.fresh(n, now, w.staleAfter()) && s.State == cluster.ServerUp && s.LoginError == ""
}

// observes reports that n's agent only observes: it sees what others see, and
// carries nothing out.
func (w World) observes(n cluster.NodeName) bool { return w.fact(n).Mode == cluster.ModeObserve }

// differing returns nodes heard of lately whose settings are not ours.
func (w World) differing(now cluster.Instant) []cluster.NodeName {
	var names []cluster.NodeName
	for _, n := range slices.Sorted(maps.Keys(w.Facts)) {
		if w.fresh(n, now, w.staleAfter()) && w.fact(n).ConfigHash != w.Config {
			names = append(names, n)
		}
	}
	return names
}

// disagreeing returns those of them that must not decide about one lease together.
func (w World) disagreeing(now cluster.Instant) []cluster.NodeName {
	return slices.DeleteFunc(w.differing(now), func(n cluster.NodeName) bool {
		rules := w.fact(n).RulesHash
		return rules != "" && (rules == w.Rules || slices.Contains(w.Akin, rules))
	})
}

// promised returns the promises for the present epoch, by node.
func (w World) promised() []cluster.NodeName {
	var names []cluster.NodeName
	for _, n := range w.Settings.DataNodes() {
		if p := w.fact(n).Promise; p != nil && p.Epoch == w.Record.Epoch {
			names = append(names, n)
		}
	}
	return names
}
