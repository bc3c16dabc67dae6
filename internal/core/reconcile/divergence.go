package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// readings is how many readings later than the first news of the primary after the own
// snapshot its position must have been taken.
const readings = 8

// Divergence finds what this server has and the primary does not.
//
// The two positions are never read at the same moment: a replica that keeps up is usually
// ahead of what the primary last published. So a snapshot of the own position is held
// against a reading that the primary surely made later. What is known of the primary at the
// moment of the snapshot says nothing of that: an agent that has just started has it from
// the store, where it may be many seconds old. The next news was under way for two leases at
// most; readings are a quarter of a lease apart, so that one that came readings later is later
// than the snapshot, too.
type Divergence struct {
	snapshot gtid.Set
	epoch    cluster.Epoch
	agent    string // the primary's agent when the snapshot was taken
	reading  uint64 // of the primary's: known when the snapshot was taken, or in the first news after that
	taken    bool
	dated    bool   // there has been news since
	start    string // of the own server: another one may have other data

	// Errant is what was found; it stays until a later look finds otherwise, over restarts
	// too: an election that took it for common history could demand it of everybody.
	Errant gtid.Set
}

// Look compares once more and returns what is known now.
func (d Divergence) Look(in Input) Divergence {
	p, r := in.Peers[in.Record.Primary], in.Record
	srv := in.Own.Server
	if r.Primary == in.Self {
		return Divergence{}
	}
	if srv.State == cluster.ServerUp && d.start != srv.Incarnation {
		lost := d.Errant.Subtract(srv.Executed.WithoutCovered())
		d = Divergence{start: srv.Incarnation, Errant: d.Errant.Subtract(lost)}
	}
	if r.Primary == "" || p.ServingEpoch != r.Epoch || srv.State != cluster.ServerUp ||
		r.HistoryHoldReason(in.Self, srv) != "" || r.IsUnrecorded(p.Server.History) {
		return Divergence{start: d.start, Errant: d.Errant} // nothing to compare with: what was known stays
	}

	switch {
	case !d.taken || d.epoch != r.Epoch || d.agent != p.Agent:
		return d.snap(in)
	case !d.dated:
		d.dated = p.Server.ReadCount != d.reading
		d.reading = p.Server.ReadCount
		return d
	case p.Server.ReadCount < d.reading+readings:
		return d
	}
	d.Errant = d.snapshot.Subtract(p.Server.Executed)
	if !d.Errant.OfServer(srv.ID).IsZero() {
		// What was written here since the snapshot is errant, too.
		d.Errant = d.Errant.Union(srv.Executed.OfServer(srv.ID).Subtract(p.Server.Executed))
	}
	return d.snap(in)
}

// snap takes the next snapshot.
func (d Divergence) snap(in Input) Divergence {
	p := in.Peers[in.Record.Primary]
	return Divergence{start: d.start, snapshot: in.Own.Server.Transactions(), epoch: in.Record.Epoch, agent: p.Agent,
		reading: p.Server.ReadCount, taken: true, Errant: d.Errant}
}

// Undone is what is known once everything that only this server had was taken back.
// What was read before that says nothing of it any more.
func (d Divergence) Undone() Divergence { return Divergence{start: d.start} }

// Held says why a node with errant transactions does not follow; empty if it
// has none.
func (d Divergence) Held() string {
	if d.Errant.IsZero() {
		return ""
	}
	return fmt.Sprintf("it has transactions that the primary does not: %s", d.Errant)
}
