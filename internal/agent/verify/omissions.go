package verify

import (
	"context"
	"crypto/rand"

	"github.com/baton-db/baton/internal/core/cluster"
)

// omissions records the events after which equal GTID sets do not mean equal rows. See
// docs/dev/safety.md, "The loss verdict".
type omissions struct {
	// MayOmitChanges is true from the report of a filter or a replication error until its repair.
	MayOmitChanges bool `json:"may_omit_changes,omitempty"`
	WasFiltered    bool `json:"was_filtered,omitempty"` // see cluster.DataVerification
	// HadDataConflict is true from a data conflict of the applier until the applier runs again.
	HadDataConflict bool `json:"had_data_conflict,omitempty"`
	// RejoinBeforeConflict is the latest rewind or reclone before that conflict, which does not repair it.
	RejoinBeforeConflict string `json:"rejoin_before_conflict,omitempty"`
	// Baseline is cluster.DataVerification.Baseline. It changes whenever ServesWithoutGTIDs does,
	// and when ServedWithBinlogFilter becomes false.
	Baseline               string `json:"baseline,omitempty"`
	ServesWithoutGTIDs     bool   `json:"serves_without_gtids,omitempty"`
	ServedWithBinlogFilter bool   `json:"served_with_binlog_filter,omitempty"`
}

// serverView is the state of the local server. It is zero while the agent cannot read that state.
type serverView struct {
	isKnown         bool
	isServing       bool
	logsGTIDs       bool
	hasBinlogFilter bool
	isApplying      bool // the applier runs, and no rejoin is in progress
	hasDataConflict bool
}

func newServerView(r cluster.Record, own cluster.Fact) serverView {
	s := own.Server
	if s.State != cluster.ServerUp || s.Version == "" {
		return serverView{}
	}
	return serverView{isKnown: true, isServing: r.Primary == own.Node && own.Mode == cluster.ModeActive && !s.ReadOnly,
		logsGTIDs: s.BinLog && !s.GTIDsDisabled, hasBinlogFilter: len(s.BinlogFilters()) > 0,
		isApplying: s.Replica.Applier && r.RejoinOf(own.Node) == nil, hasDataConflict: s.Replica.HasDataConflict}
}

func (c *clusterView) mayOmitChanges() bool { return c.isFiltered || c.isApplierBroken }

// recordOmissions updates the omissions from the view, and reports whether they have changed.
func (s *state) recordOmissions(view *clusterView) bool {
	before, server := s.omissions, view.server

	// The GTID sets become equal when the operator removes a filter or skips a transaction, but the rows may not.
	s.MayOmitChanges = s.MayOmitChanges || view.mayOmitChanges()
	s.WasFiltered = s.WasFiltered || view.isFiltered
	switch {
	case server.hasDataConflict && !s.HadDataConflict:
		s.HadDataConflict, s.RejoinBeforeConflict = true, view.repairID
	case s.HadDataConflict && server.isApplying:
		isRepaired := view.repairID != "" && view.repairID != s.RejoinBeforeConflict
		s.HadDataConflict, s.WasFiltered = false, s.WasFiltered || !isRepaired
	}

	if now := server.isServing && !server.logsGTIDs; now != s.ServesWithoutGTIDs {
		s.ServesWithoutGTIDs = now
		s.setBaseline(rand.Text()) // also at the end, so that only a later comparison counts
	}
	// A filter that still exists is a risk of its own, and may be the policy of all servers.
	switch {
	case server.isServing && server.hasBinlogFilter:
		s.ServedWithBinlogFilter = true
	case s.ServedWithBinlogFilter && server.isKnown && !server.hasBinlogFilter:
		s.ServedWithBinlogFilter = false
		s.setBaseline(rand.Text())
	}
	return s.omissions != before
}

// watchOmissions records the omissions during a comparison, which can take hours, until ctx is cancelled.
func (v *Verifier) watchOmissions(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-v.wake:
		}
		v.mu.Lock()
		if v.state.recordOmissions(v.view.Load()) {
			v.commit()
		}
		v.mu.Unlock()
	}
}
