package reconcile

import (
	"fmt"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
)

// readingsUntilCompare is the number of readings that the primary must make, after its first update
// following the snapshot, before the two positions are compared.
const readingsUntilCompare = 8

// DivergenceDetector finds errant transactions: those that this server has and the primary lacks.
//
// The two positions are never read at the same moment, and a current replica is usually ahead of
// the primary's last published position. So a snapshot of this server's position is compared with a
// reading that the primary certainly made later. The primary's fact at the time of the snapshot
// cannot date that: a newly started agent reads it from the store, where it may be many seconds
// old. The next update is delayed by at most two leases. Readings are a quarter of a lease apart,
// so one that is readingsUntilCompare later than that update is also later than the snapshot.
type DivergenceDetector struct {
	snapshot    gtid.Set
	epoch       cluster.Epoch
	agent       string // the primary's agent when the snapshot was taken
	reading     uint64 // the primary's ReadCount at the snapshot, or in its first update after that
	hasSnapshot bool
	sawUpdate   bool   // an update from the primary has arrived since the snapshot
	incarnation string // of the local server; after a restart it may have other data

	// Errant is the detected set. It persists, also across restarts, until a later comparison
	// changes it. An election that mistook it for common history could require it of every node.
	Errant gtid.Set
}

// Update returns the detector after one more comparison.
func (d DivergenceDetector) Update(in Input) DivergenceDetector {
	p, r := in.Peers[in.Record.Primary], in.Record
	srv := in.Own.Server
	if r.Primary == in.Self {
		return DivergenceDetector{}
	}
	if srv.State == cluster.ServerUp && d.incarnation != srv.Incarnation {
		lost := d.Errant.Subtract(srv.Executed.WithoutCovered())
		d = DivergenceDetector{incarnation: srv.Incarnation, Errant: d.Errant.Subtract(lost)}
	}
	if r.Primary == "" || p.ServingEpoch != r.Epoch || srv.State != cluster.ServerUp ||
		r.HistoryHoldReason(in.Self, srv) != "" || r.LacksHistoryChange(p.Server.History) {
		return DivergenceDetector{incarnation: d.incarnation, Errant: d.Errant} // no comparison is possible, so keep the previous result
	}

	switch {
	case !d.hasSnapshot || d.epoch != r.Epoch || d.agent != p.Agent:
		return d.takeSnapshot(in)
	case !d.sawUpdate:
		d.sawUpdate = p.Server.ReadCount != d.reading
		d.reading = p.Server.ReadCount
		return d
	case p.Server.ReadCount < d.reading+readingsUntilCompare:
		return d
	}
	d.Errant = d.snapshot.Subtract(p.Server.Executed)
	if !d.Errant.OfServer(srv.ID).IsZero() {
		// Transactions written on this server since the snapshot are errant too.
		d.Errant = d.Errant.Union(srv.Executed.OfServer(srv.ID).Subtract(p.Server.Executed))
	}
	return d.takeSnapshot(in)
}

// takeSnapshot records this server's position for the next comparison.
func (d DivergenceDetector) takeSnapshot(in Input) DivergenceDetector {
	p := in.Peers[in.Record.Primary]
	return DivergenceDetector{incarnation: d.incarnation, snapshot: in.Own.Server.Transactions(), epoch: in.Record.Epoch, agent: p.Agent,
		reading: p.Server.ReadCount, hasSnapshot: true, Errant: d.Errant}
}

// AfterRewind returns the detector's state after all errant transactions were undone. Earlier
// snapshots no longer apply.
func (d DivergenceDetector) AfterRewind() DivergenceDetector {
	return DivergenceDetector{incarnation: d.incarnation}
}

// HoldReason returns why a node with errant transactions must not replicate, or "" if it has no
// errant transactions.
func (d DivergenceDetector) HoldReason() string {
	if d.Errant.IsZero() {
		return ""
	}
	return fmt.Sprintf("it has transactions that the primary does not: %s", d.Errant)
}
