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
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
)

// tendDiverged has what this server alone has looked after. It keeps in mind what will be
// asked of a term once it is over, and what that is: after a loss of power there may be no
// primary to compare with, but an election in which this server must not take part.
func (l *loop) tendDiverged() {
	m := l.memory
	if l.Mode == cluster.ModeActive {
		m.Errant = l.Divergence.Errant
	}
	m.OutsideSource = l.OutsideSource
	if l.diverged != nil {
		m.Term = l.diverged.Look(&l.Node, m.Term)
	}
	if m.Errant.Equal(l.memory.Errant) && m.Term.Equal(l.memory.Term) && m.OutsideSource == l.memory.OutsideSource {
		return
	}

	l.memory = m
	if err := l.remember(m); err != nil {
		l.log.Error("keep in mind", "err", err)
	}
}

// foundLost takes in what an audit found.
func (l *loop) foundLost(errant gtid.Set, lost cluster.ErrantSummary) {
	if errant.Equal(l.Divergence.Errant) {
		l.ErrantReport, l.AuditedErrant = lost, errant
	}
}

// Lost implements api.Agent.
func (a *Agent) Lost(context.Context) ([]api.Lost, error) {
	found, err := errant.Audits(a.Config.LostDir())
	if err != nil {
		return nil, err
	}
	all := []api.Lost{}
	for _, one := range found {
		all = append(all, tellLost(one))
	}
	return all, nil
}

// tellLost is an audit as people get it.
func tellLost(a errant.Audit) api.Lost {
	s := a.Summary
	one := api.Lost{
		Name: filepath.Base(a.Dir), Directory: a.Dir, At: s.At, Node: s.Node, Primary: s.Primary,
		Epoch: s.Epoch, GTIDs: s.Errant.String(),
		Headline: s.Headline(), Transactions: s.Transactions, Rows: s.Rows, Statements: s.Statements,
		Acknowledged: string(s.Acknowledged()), AckWhy: s.AckWhy, Findings: s.Findings, InTheWay: s.Undo.InTheWay,
	}

	if now, err := a.Compared(); err == nil {
		one.Since = &api.LostSince{At: now.At, Primary: now.Primary, Unchanged: now.Unchanged,
			Same: now.Same, Changed: now.Changed,
			NotCompared: now.NotCompared, Text: now.String()}
	}

	for _, t := range s.Tables {
		one.Tables = append(one.Tables, api.LostRows(t))
	}
	return one
}

// LostCheck implements api.Agent.
func (a *Agent) LostCheck(ctx context.Context, name string) (api.Lost, error) {
	found, err := errant.Audits(a.Config.LostDir())
	if err != nil {
		return api.Lost{}, err
	}
	i := slices.IndexFunc(found, func(a errant.Audit) bool { return filepath.Base(a.Dir) == name })
	if i < 0 {
		return api.Lost{}, noAudit(name)
	}
	if _, err := a.sharedStore(); err != nil || a.host.diverged == nil {
		return api.Lost{}, &api.Error{Status: http.StatusServiceUnavailable,
			Message: "this node does not know yet who is primary", Mend: "ask again in a moment"}
	}
	record, _ := a.loop.situation.get()
	if record.Primary == "" {
		return api.Lost{}, &api.Error{Status: http.StatusConflict, Message: "there is no primary to compare the rows with",
			Mend: "ask again when one serves (baton status)"}
	}
	if _, err := a.host.diverged.Compare(ctx, record.Primary, found[i]); err != nil {
		return api.Lost{}, err
	}
	return tellLost(found[i]), nil
}

func noAudit(name string) error {
	return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("this node has no audit %s", name),
		Mend: "`baton lost` lists those it has; every node keeps its own"}
}

// LostFile implements api.Agent.
func (a *Agent) LostFile(_ context.Context, name string, transactions bool) (io.ReadCloser, error) {
	file := txreport.ReportFile
	if transactions {
		file = txreport.TransactionsFile
	}
	if name != filepath.Base(name) || strings.HasPrefix(name, ".") {
		return nil, &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%q is no name of an audit", name),
			Mend: "`baton lost` lists them"}
	}
	dir := filepath.Join(a.Config.LostDir(), name)
	f, err := os.Open(filepath.Join(dir, file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, noAudit(name)
	}
	if err != nil || transactions {
		return f, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(f, strings.NewReader(errant.Audit{Dir: dir}.Comparison())), f}, nil
}
