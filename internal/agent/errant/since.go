package errant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// Since is how the rows that errant transactions changed are on the primary: a
// row that is as they had found it can take their change, one that somebody has
// changed since cannot without losing that.
type Since struct {
	At      string           `json:"at"` // RFC 3339
	Primary cluster.NodeName `json:"primary"`

	Unchanged int `json:"unchanged"` // as the transactions had found them
	Same      int `json:"same"`      // as they left them: the change was made again
	Changed   int `json:"changed"`   // neither: in conflict
	// NotCompared is how many rows are too big to ask for, or of a table that the
	// primary does not have like that, and Why what kept all of
	// them from being compared.
	NotCompared int    `json:"not_compared,omitempty"`
	Why         string `json:"why,omitempty"`
	// Conflicts are the changed ones, the first thousand of them.
	Conflicts []Conflict `json:"conflicts,omitempty"`
}

// Conflict is one row that was changed since, and by which errant transactions
// before.
type Conflict struct {
	Table string   `json:"table"`
	Key   string   `json:"key"`
	GTIDs []string `json:"gtids"`
}

// Limits of comparing rows with the primary's.
const (
	sinceFile      = "since.json"
	mostCompared   = 10_000    // rows; they are held in memory
	mostConflicts  = 1000      // named
	rowsPerAsk     = 50        // in one question to the primary
	mostAsked      = 128 << 10 // bytes of one row's question
	comparingLimit = 20 * time.Second
)

func (s Since) String() string {
	switch {
	case s.Why != "":
		return "not compared with the primary: " + s.Why
	case s.Changed > 0:
		all := s.Unchanged + s.Same + s.Changed + s.NotCompared
		return fmt.Sprintf("%d of %d rows have been changed on %s since", s.Changed, all, s.Primary)
	case s.NotCompared > 0:
		return fmt.Sprintf("%d rows could not be compared with those of %s, the others have not been changed since",
			s.NotCompared, s.Primary)
	}
	return fmt.Sprintf("none of the rows has been changed on %s since", s.Primary)
}

// asked is a question for rows; the answer has a state for each.
type asked struct {
	Rows []txreport.Touched `json:"rows"`
}

type rowStates struct {
	States []txreport.RowState `json:"states"`
}

// rowsPath is where the primary is asked how rows are.
const rowsPath = "rows"

// Answer registers what the other agents may ask of this one. Whoever asks is a member
// of the cluster, which has the same rows.
func (a *auditor) Answer(link *peer.Link) {
	link.Handle(rowsPath, peer.JSON(func(ctx context.Context, _ cluster.NodeName, q asked) (rowStates, error) {
		return a.rowsNow(ctx, q)
	}))
}

// askRows asks a node how rows are there.
func (a *auditor) askRows(ctx context.Context, n cluster.NodeName, q asked) (answer rowStates, err error) {
	if n == a.Node {
		return a.rowsNow(ctx, q) // it is primary itself by now
	}
	link := a.Link()
	if link == nil {
		return answer, errors.New("there is no direct link to the other agents (tls)")
	}
	ctx, cancel := context.WithTimeout(ctx, comparingLimit)
	defer cancel()
	return answer, link.Call(ctx, n, rowsPath, q, &answer)
}

// rowsNow answers a question for rows, in a transaction that can only read.
func (a *auditor) rowsNow(ctx context.Context, q asked) (answer rowStates, err error) {
	ctx, cancel := context.WithTimeout(ctx, comparingLimit)
	defer cancel()
	err = a.Database.AskRows(ctx, func(ask db.Ask) error {
		for _, r := range q.Rows {
			state, err := r.State(ask)
			if err != nil {
				// Here the table may not be, or be another: then the server answers others.
				if _, silent := ask("SELECT 1"); silent != nil {
					return err
				}
				state = txreport.Unknown
			}
			answer.States = append(answer.States, state)
		}
		return nil
	})
	return answer, err
}

// Compare asks the primary how the rows are there now, and keeps the answer beside
// the audit. It reads the logs that the audit kept: the server may have removed its
// own by now.
func (a *auditor) Compare(ctx context.Context, primary cluster.NodeName, found Audit) (Since, error) {
	s := Since{At: time.Now().UTC().Format(time.RFC3339), Primary: primary}
	logs, err := txreport.Kept(found.Dir)
	if err != nil {
		return s, err
	}

	job := txreport.Job{Program: a.Program, Flavor: a.Flavor, Files: logs, Want: found.Summary.Errant,
		Node: found.Summary.Node, Primary: primary, Table: a.table, Start: startQuietly}
	rows, _, err := job.Touched(ctx, mostCompared)
	switch {
	case ctx.Err() != nil:
		return s, ctx.Err()
	case err != nil:
		s.Why = err.Error() // it would come to the same again
	default:
		rows = slices.DeleteFunc(rows, func(r txreport.Touched) bool { return r.Database == db.Schema }) // nobody's data
		if err := s.ask(ctx, rows, a.rowsAt); err != nil {
			return s, err
		}
	}
	b, err := json.MarshalIndent(s, "", "  ")
	if err == nil {
		err = atomicfile.Write(filepath.Join(found.Dir, sinceFile), append(b, '\n'), 0o600)
	}
	return s, err
}

// ask compares the rows, some at a time.
func (s *Since) ask(ctx context.Context, rows []txreport.Touched,
	at func(context.Context, cluster.NodeName, asked) (rowStates, error),
) error {
	for len(rows) > 0 {
		var q asked
		size := 0
		for len(rows) > 0 && len(q.Rows) < rowsPerAsk && size < mostAsked {
			r := rows[0]
			rows = rows[1:]
			if len(r.Was)+len(r.Became)+len(r.Key) > mostAsked {
				s.NotCompared++
				continue
			}
			size += len(r.Was) + len(r.Became) + len(r.Key)
			q.Rows = append(q.Rows, r)
		}

		if len(q.Rows) == 0 {
			continue
		}
		answer, err := at(ctx, s.Primary, q)
		if err != nil {
			return fmt.Errorf("compare rows with those of %s: %w", s.Primary, err)
		}
		if len(answer.States) != len(q.Rows) {
			return fmt.Errorf("compare rows with those of %s: asked for %d, told of %d",
				s.Primary, len(q.Rows), len(answer.States))
		}
		for i, state := range answer.States {
			switch r := q.Rows[i]; state {
			case txreport.AsBefore, txreport.Both:
				s.Unchanged++
			case txreport.AsAfter:
				s.Same++
			case txreport.Unknown:
				s.NotCompared++
			default:
				s.Changed++
				if len(s.Conflicts) < mostConflicts {
					s.Conflicts = append(s.Conflicts, Conflict{Table: r.Table, Key: r.Key, GTIDs: r.GTIDs})
				}
			}
		}
	}

	return nil
}

// Compared is how the rows were on the primary when somebody looked last;
// fs.ErrNotExist: nobody has.
func (a Audit) Compared() (s Since, err error) {
	err = atomicfile.Load(filepath.Join(a.Dir, sinceFile), &s)
	return s, err
}

// Comparison is what the report has at its end.
func (a Audit) Comparison() string {
	s, err := a.Compared()
	if err != nil {
		return "\nnot compared with the primary's rows yet: `baton lost NAME --check` does it\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\nAs it was on %s at %s, and as nobody has looked since (`baton lost NAME --check` looks anew):\n"+
		"%s\n", s.Primary, s.At, s)
	for _, c := range s.Conflicts {
		fmt.Fprintf(&b, "  %s where %s: changed by %s here, and since by somebody else there\n",
			c.Table, c.Key, strings.Join(c.GTIDs, ", "))
	}
	if s.Changed > len(s.Conflicts) {
		fmt.Fprintf(&b, "  and %d more\n", s.Changed-len(s.Conflicts))
	}
	return b.String()
}
