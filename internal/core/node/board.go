package node

import (
	"cmp"
	"errors"
	"slices"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/lease"
)

// The keys of the record and of the lease, as Board.Unreadable names them.
const (
	RecordKey = "record"
	LeaseKey  = "lease"
)

// Board is what this node has seen of the store, with when it saw it.
type Board struct {
	Record    cluster.Record
	RecordRev cluster.Revision
	PhaseAt   cluster.Instant
	Newest    cluster.Epoch // the highest epoch ever seen, over restarts too
	Found     Found

	Lease    lease.Observation
	Facts    map[cluster.NodeName]decide.Observed[cluster.Fact]
	Views    map[cluster.NodeName]decide.Observed[cluster.View]
	Requests map[string]decide.Observed[cluster.Request]
	// Word is the newest term of which its primary told this node directly that
	// clients can pass its gate.
	Word decide.PrimaryAnnouncement

	// Walls are the other nodes' wall clocks, in Unix seconds as they would be when
	// this node's own clock of instants was at its start: by facts that were
	// written while this node watched.
	Walls map[cluster.NodeName]int64

	// WentBack says that the store's record is of an older epoch than Newest.
	WentBack string

	// Unreadable are keys whose value this build cannot read, with why. While
	// the record is among them, or a newer version's lease, nothing is decided.
	Unreadable map[string]error
}

// Found is the first version of the record that an agent saw. The agents before it on its host
// knew no later one.
type Found struct {
	Record *cluster.Record
	Rev    cluster.Revision
}

// NewBoard returns a board on which nothing has been seen.
func NewBoard() Board {
	return Board{
		Facts:      map[cluster.NodeName]decide.Observed[cluster.Fact]{},
		Views:      map[cluster.NodeName]decide.Observed[cluster.View]{},
		Requests:   map[string]decide.Observed[cluster.Request]{},
		Unreadable: map[string]error{},
		Walls:      map[cluster.NodeName]int64{},
	}
}

// Told takes in what a primary says directly. An older term's word is no news.
func (b *Board) Told(w decide.PrimaryAnnouncement) {
	if w.Epoch > b.Word.Epoch {
		b.Word = w
	}
}

// SawRecord takes in a version of the record. It reports whether it is news;
// one of an older epoch than has been seen before never is.
func (b *Board) SawRecord(r cluster.Record, rev cluster.Revision, now cluster.Instant) bool {
	if rev <= b.RecordRev || r.Epoch < b.Newest {
		return false
	}
	if r.Epoch != b.Record.Epoch || r.Phase != b.Record.Phase {
		b.PhaseAt = now
	}
	if b.Found.Record == nil {
		b.Found = Found{&r, rev}
	}
	b.Record, b.RecordRev, b.Newest = r, rev, r.Epoch
	b.Lease = b.Lease.ForRecord(r)
	delete(b.Unreadable, RecordKey)
	b.WentBack = ""
	return true
}

// SawLease takes in a version of the lease key. It reports whether it is news.
func (b *Board) SawLease(l cluster.Lease, rev cluster.Revision, now cluster.Instant) bool {
	if rev <= b.Lease.Rev {
		return false
	}
	heard := b.Lease.StoreRecoveredAt
	b.Lease = lease.Observation{Rev: rev, Holder: l.Holder, Epoch: l.Epoch, Agent: l.Agent,
		Length: l.Length, PreviousLength: l.PreviousLength, IsolationLimit: l.IsolationLimit, SeenAt: now, StoreRecoveredAt: heard}.ForRecord(b.Record)
	return true
}

// CannotRead takes in a value that this build cannot read, and keeps what it has
// read of that key before. A lease that is damaged was written all the same: its
// end is counted from now, and whoever acts upon it names this version of it.
func (b *Board) CannotRead(key string, why error, rev cluster.Revision, now cluster.Instant) {
	b.Unreadable[key] = why
	if key == LeaseKey && !errors.Is(why, cluster.ErrNewerSchema) && rev > b.Lease.Rev {
		b.Lease.Rev, b.Lease.SeenAt = rev, now
	}
}

// newerLease is why the lease cannot be read, if a newer version wrote it.
func (b *Board) newerLease() error {
	if why := b.Unreadable[LeaseKey]; errors.Is(why, cluster.ErrNewerSchema) {
		return why
	}
	return nil
}

// SawFact takes in a version of n's fact.
func (b *Board) SawFact(n cluster.NodeName, f cluster.Fact, rev cluster.Revision, now cluster.Instant) {
	before, known := b.Facts[n]
	if rev <= before.Rev || known && f.Agent == before.Value.Agent && f.Seq < before.Value.Seq {
		return // an older one that was under way for longer
	}
	b.renew(n, f, rev, now)
}

// renew puts a fact in the place of the one before it.
func (b *Board) renew(n cluster.NodeName, f cluster.Fact, rev cluster.Revision, now cluster.Instant) {
	before, known := b.Facts[n]
	seen := decide.Observed[cluster.Fact]{Value: f, Rev: rev, At: now, ProgressAt: before.ProgressAt, AgeUnknown: !known}
	if !known || before.Value.Progress != f.Progress || before.Value.Epoch != f.Epoch || before.Value.Agent != f.Agent {
		seen.ProgressAt = now
	}
	b.Facts[n] = seen
	if known && f.WallTime != 0 {
		b.Walls[n] = f.WallTime - seconds(now)
	}
}

// SawView takes in a version of n's view.
func (b *Board) SawView(n cluster.NodeName, v cluster.View, rev cluster.Revision, now cluster.Instant) {
	if rev > b.Views[n].Rev {
		b.Views[n] = decide.Observed[cluster.View]{Value: v, Rev: rev, At: now}
	}
}

// SawRequest takes in a version of a request.
func (b *Board) SawRequest(q cluster.Request, rev cluster.Revision, now cluster.Instant) {
	if rev > b.Requests[q.ID].Rev {
		b.Requests[q.ID] = decide.Observed[cluster.Request]{Value: q, Rev: rev, At: now}
	}
}

// Asked returns the requests, oldest first.
func (b *Board) Asked() []decide.Observed[cluster.Request] {
	var all []decide.Observed[cluster.Request]
	for _, q := range b.Requests {
		all = append(all, q)
	}
	slices.SortFunc(all, func(x, y decide.Observed[cluster.Request]) int {
		return cmp.Or(cmp.Compare(x.Rev, y.Rev), cmp.Compare(x.Value.ID, y.Value.ID))
	})
	return all
}

// Peers returns the newest fact of every node.
func (b *Board) Peers() map[cluster.NodeName]cluster.Fact {
	facts := make(map[cluster.NodeName]cluster.Fact, len(b.Facts))
	for n, seen := range b.Facts {
		facts[n] = seen.Value
	}
	return facts
}
