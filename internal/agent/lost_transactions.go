package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/agent/errant"
	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// updateErrantState starts the handling of this server's errant transactions. It saves their GTIDs
// to disk, together with information about this node's last epoch as primary. The saved state keeps
// this server out of an election after a power loss, when there may be no primary to compare the
// server with.
func (l *mainLoop) updateErrantState() {
	m := l.state
	if l.node.Mode == cluster.ModeActive {
		m.Errant = l.node.Divergence.Errant
	}
	m.OutsideSource, m.StoppedApplier = l.node.OutsideSource, l.node.StoppedApplierIncarnation()
	m.DiscardedRelayLog = l.node.DiscardedRelayLog()
	if l.errantData != nil {
		m.PrimaryEpoch = l.errantData.UpdateNodeState(&l.node, m.PrimaryEpoch)
		m.Filters, m.HasFilters = l.node.Filters, !l.node.FiltersUnknown
	}
	if m.Errant.Equal(l.state.Errant) && m.PrimaryEpoch.Equal(l.state.PrimaryEpoch) && m.OutsideSource == l.state.OutsideSource &&
		m.DiscardedRelayLog.At.Equal(l.state.DiscardedRelayLog.At) &&
		m.StoppedApplier == l.state.StoppedApplier && m.HasFilters == l.state.HasFilters && slices.Equal(m.Filters, l.state.Filters) {
		return
	}

	l.state = m
	l.saveState(m)
}

// LostTransactionReports lists this node's reports on lost (errant) transactions. It implements
// server.Agent.
func (a *hostInspector) LostTransactionReports(context.Context) ([]api.LostReport, error) {
	found, err := errant.ListTransactionReports(a.Config.LostTransactionsDir())
	if err != nil {
		return nil, err
	}
	all := []api.LostReport{}
	for _, one := range found {
		all = append(all, errantReportToAPI(one))
	}
	return all, nil
}

// errantReportToAPI converts a report on errant transactions to its API representation.
func errantReportToAPI(a errant.TransactionReport) api.LostReport {
	s := a.Summary
	one := api.LostReport{
		Name: filepath.Base(a.Dir), Directory: a.Dir, At: s.At, Node: s.Node, Primary: s.Primary,
		Epoch: s.Epoch, GTIDs: s.Errant.String(),
		Headline: s.Headline(), Transactions: s.Transactions, Rows: s.Rows, Statements: s.Statements,
		Acknowledged: string(s.AckStatus()), AckWhy: s.AckReason, Findings: s.Findings, RewindBlocker: s.UndoInfo.Blocker,
		ReplayWarning: s.ReplayWarning(),
	}

	if now, err := a.LastComparison(); err == nil {
		one.Comparison = &api.RowComparison{At: now.At, Primary: now.Primary, Unchanged: now.Unchanged,
			Same: now.Same, Changed: now.Changed,
			NotCompared: now.NotCompared, Text: now.String()}
	}

	for _, t := range s.Tables {
		one.Tables = append(one.Tables, api.TableChanges(t))
	}
	return one
}

// CheckLostTransactionReport compares the rows in the named report with the primary's current rows,
// and returns the updated report. It implements server.Agent.
func (a *hostInspector) CheckLostTransactionReport(ctx context.Context, name string) (api.LostReport, error) {
	found, err := errant.ListTransactionReports(a.Config.LostTransactionsDir())
	if err != nil {
		return api.LostReport{}, err
	}
	i := slices.IndexFunc(found, func(a errant.TransactionReport) bool { return filepath.Base(a.Dir) == name })
	if i < 0 {
		return api.LostReport{}, newReportNotFoundError(name)
	}
	h, err := a.host.localDatabase()
	if err != nil {
		return api.LostReport{}, err
	}
	if _, err := a.store.joinedStore(); err != nil {
		return api.LostReport{}, &api.Error{Status: http.StatusServiceUnavailable,
			Message: "this node does not know the primary yet", Hint: "try again in a moment"}
	}
	record := a.clusterRecord()
	if record.Primary == "" {
		return api.LostReport{}, &api.Error{Status: http.StatusConflict, Message: "there is no primary to compare the rows with",
			Hint: "try again when the cluster has a primary (baton status)"}
	}
	if _, err := h.ErrantData.CompareRowsWithPrimary(ctx, record.Primary, found[i]); err != nil {
		return api.LostReport{}, err
	}
	return errantReportToAPI(found[i]), nil
}

func newReportNotFoundError(name string) error {
	return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("this node has no audit %s", name),
		Hint: "`baton lost` lists this node's audits; every node keeps its own"}
}

// OpenLostTransactionReport opens the text of the named report or, if wantTransactionsFile is set,
// its file of transactions. It implements server.Agent.
func (a *hostInspector) OpenLostTransactionReport(_ context.Context, name string, wantTransactionsFile bool) (io.ReadCloser, error) {
	file := txreport.ReportFile
	if wantTransactionsFile {
		file = txreport.TransactionsFile
	}
	if name != filepath.Base(name) || strings.HasPrefix(name, ".") {
		return nil, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is not a valid audit name", name),
			Hint: "`baton lost` lists the audits"}
	}
	dir := filepath.Join(a.Config.LostTransactionsDir(), name)
	f, err := os.Open(filepath.Join(dir, file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, newReportNotFoundError(name)
	}
	if err != nil || wantTransactionsFile {
		return f, err
	}
	report := errant.TransactionReport{Dir: dir}
	_ = atomicfile.ReadJSON(filepath.Join(dir, txreport.SummaryFile), &report.Summary) // without a summary, the warning applies
	warning := report.Summary.ReplayWarning()
	if warning != "" {
		warning = "WARNING: " + warning + "\n\n"
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(strings.NewReader(warning), f, strings.NewReader(report.ComparisonText())), f}, nil
}
