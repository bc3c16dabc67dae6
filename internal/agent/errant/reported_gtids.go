package errant

import (
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

// ReportedGTIDs returns the value of reconcile.Host.ReportedGTIDs. It never blocks.
func (a *auditor) ReportedGTIDs() gtid.Set {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reportedGTIDs
}

// loadReportedGTIDs reads the reports of earlier agents.
func (a *auditor) loadReportedGTIDs() {
	reports, err := ListTransactionReports(a.AuditDir)
	if err != nil {
		a.Log.Warn("failed to read the reports on errant transactions; their GTIDs may be used again", "err", err)
	}
	for _, r := range reports {
		a.addReportedGTIDs(r.Summary)
	}
}

func (a *auditor) addReportedGTIDs(s txreport.Summary) {
	needsNewUUID := a.Flavor == flavor.MySQL && s.UndoInfo.Blocker != "" // a reclone provides it
	if s.Node != a.Node || needsNewUUID {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reportedGTIDs = a.reportedGTIDs.Union(s.Errant)
}
