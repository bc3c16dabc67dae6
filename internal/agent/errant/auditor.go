package errant

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/realtime"
)

// auditor writes down what the transactions did that only this server has. It
// runs beside everything else, at the lowest priority, and once for each set of
// them; its answer for people comes back as an event.
type auditor struct {
	Options
	// rowsAt asks the agent of another node how rows are there.
	rowsAt func(context.Context, cluster.NodeName, asked) (rowStates, error)

	wake chan struct{}
	mu   sync.Mutex
	want seen
}

// Audit is what is known of a set of errant transactions.
type Audit struct {
	Dir     string // in which it is written down
	Summary txreport.Summary

	errant      gtid.Set
	err         error
	foreignAcks bool   // see Term.ForeignAcks
	since       *Since // how the rows are on the primary; nil: not known yet
}

// told is that for the others.
func (a Audit) told() cluster.ErrantSummary {
	if a.err != nil {
		why := a.err.Error()
		return cluster.ErrantSummary{What: "not known yet: " + why, UndoObstacle: "they could not be looked at: " + why}
	}
	what := a.Summary.Headline()
	if a.since != nil {
		what += " (" + a.since.String() + ")"
	}
	inTheWay := a.Summary.Undo.InTheWay
	return cluster.ErrantSummary{
		What: what, ReportPath: filepath.Join(a.Dir, txreport.ReportFile), Undoable: inTheWay == "", UndoObstacle: inTheWay,
		Unacknowledged: a.Summary.Acknowledged() == txreport.NotAcknowledged, NoDataChanged: a.Summary.ChangedNothing(),
		ForeignAcks: a.foreignAcks,
	}
}

// look has the transactions looked at, if they have not been. It never waits.
func (a *auditor) look(s seen) {
	a.mu.Lock()
	same := a.want.errant.Equal(s.errant)
	a.want = s
	a.mu.Unlock()
	if !same {
		signal(a.wake)
	}
}

// auditAgain is when an audit that failed is tried again.
const auditAgain = 30 * time.Second

func (a *auditor) run(ctx context.Context) {
	for again := range clock.Rounds(ctx, a.wake) {
		a.mu.Lock()
		now := a.want
		a.mu.Unlock()
		if now.errant.IsZero() {
			continue
		}

		found := a.audit(ctx, now)
		found.foreignAcks = now.term.ForeignAcks
		if ctx.Err() != nil {
			return
		}
		a.Found(found.errant, found.told())
		if found.err == nil {
			s, err := found.Compared()
			if errors.Is(err, fs.ErrNotExist) {
				s, err = a.Compare(ctx, now.record.Primary, found)
			}
			if found.err = err; err == nil {
				found.since = &s
				a.Found(found.errant, found.told())
			}
		}
		if found.err != nil && ctx.Err() == nil {
			a.Log.Warn("look at the transactions that only this server has", "err", found.err)
			again.Reset(auditAgain)
		}
	}
}

// audit returns what an earlier audit of the same transactions found, or makes
// one.
func (a *auditor) audit(ctx context.Context, now seen) Audit {
	found := Audit{errant: now.errant}
	earlier, err := a.earlier(now.errant)
	if err != nil {
		found.err = err
		return found
	}
	if earlier != nil {
		return *earlier
	}

	found.Dir = freeDir(a.LostDir, now.record.Epoch)
	begun := time.Now()
	job, err := a.job(ctx, now)
	if err == nil {
		found.Summary, err = txreport.Run(ctx, job, found.Dir)
	}
	if found.err = err; err == nil {
		a.Log.Warn("this server alone has transactions; they are written down", "gtids", now.errant.String(),
			"what", found.Summary.Headline(), "acknowledged", found.Summary.Acknowledged(),
			"rewind", found.Summary.Undo.InTheWay, "directory", found.Dir, "took", time.Since(begun))
	}
	return found
}

// earlier is the audit of those transactions that there is; nil if there is none.
func (a *auditor) earlier(errant gtid.Set) (*Audit, error) {
	all, err := Audits(a.LostDir)
	for _, e := range all {
		if e.Summary.Errant.Equal(errant) && e.Summary.Node == a.Node && !e.Summary.Dropped {
			return &e, nil
		}
	}
	return nil, err
}

// Audits are those of a directory, the newest first.
func Audits(dir string) ([]Audit, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the audits: %w", err)
	}
	var all []Audit
	for _, e := range entries {
		if !e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		l := Audit{Dir: filepath.Join(dir, e.Name())}
		if atomicfile.Load(filepath.Join(l.Dir, txreport.SummaryFile), &l.Summary) != nil {
			continue // somebody else's directory
		}
		l.errant = l.Summary.Errant
		all = append(all, l)
	}

	slices.SortFunc(all, func(x, y Audit) int {
		return cmp.Or(strings.Compare(y.Summary.At, x.Summary.At),
			cmp.Compare(len(y.Dir), len(x.Dir)), strings.Compare(y.Dir, x.Dir))
	})
	return all, nil
}

// listing bounds the questions to the server before an audit.
const listing = 10 * time.Second

func (a *auditor) job(ctx context.Context, now seen) (txreport.Job, error) {
	call, cancel := context.WithTimeout(ctx, listing)
	defer cancel()
	files, err := a.Database.BinaryLogs(call)
	if err != nil {
		return txreport.Job{}, err
	}
	acks, why := now.acknowledged()
	return txreport.Job{
		Program: a.Program, Flavor: a.Flavor, Files: files, Want: now.errant,
		Cluster: a.Cluster, Node: a.Node, Primary: now.record.Primary, Epoch: now.record.Epoch, At: time.Now(),
		Acknowledged: acks, AckWhy: why, Table: a.table, Start: startQuietly, UndoLimit: mostRewound, Notes: now.term.note(),
	}, nil
}

func (a *auditor) table(ctx context.Context, database, table string) (txreport.Table, error) {
	ctx, cancel := context.WithTimeout(ctx, listing)
	defer cancel()
	t, err := a.Database.DescribeTable(ctx, database, table)
	if err != nil {
		return txreport.Table{}, err
	}
	now := txreport.Table{Engine: t.Engine, Versioned: t.Versioned}
	for _, c := range t.Columns {
		now.Columns = append(now.Columns, txreport.Column(c))
	}
	for _, f := range t.Carried {
		now.Carried = append(now.Carried, txreport.Carried(f))
	}
	return now, nil
}

// acknowledged tells what clients may have been told. A commit of a term whose
// commits waited was answered only after an acknowledgement that counted, and an
// election that nobody forced finds all of those: what it did not find was
// answered to nobody (docs/dev/safety.md, 15 to 19).
func (s seen) acknowledged() (of func(gtid.Set) txreport.Acknowledged, why string) {
	maybe := func(gtid.Set) txreport.Acknowledged { return txreport.MaybeAnswered }
	t, forced := s.term, s.record.ForcedEpoch
	switch {
	case !s.lossless:
		return maybe, "durability.mode is async: commits are answered at once"
	case t.Epoch == 0:
		return maybe, "this node does not remember having been primary: it may have been written here by hand"
	case !t.Waited:
		return maybe, fmt.Sprintf("commits of epoch %d did not all wait for an acknowledgement", t.Epoch)
	case t.ForeignAcks:
		return maybe, fmt.Sprintf("in epoch %d a replica outside the cluster acknowledged commits, "+
			"so clients may have seen them succeed", t.Epoch)
	case forced > t.Epoch:
		return maybe, fmt.Sprintf("the election of epoch %d was decided by force, "+
			"so acknowledged transactions may be missing", forced)
	}

	of = func(one gtid.Set) txreport.Acknowledged {
		// What another server wrote, of whose term nothing is remembered, or of
		// MySQL: only if no election was ever forced.
		known := one.OfServer(s.server.ID).Equal(one) || forced == 0
		if known && t.Ended.Contains(one) {
			return txreport.NotAcknowledged
		}
		return txreport.MaybeAnswered
	}
	return of, fmt.Sprintf("no, of what this server had when its term (epoch %d) was over: commits waited for a replica, "+
		"and no election since was forced; possibly, of what was written here later, or by another server", t.Epoch)
}

// startQuietly starts a program that has time: at the lowest priority.
func startQuietly(cmd *exec.Cmd) error {
	if err := realtime.Start(cmd); err != nil {
		return err
	}
	_ = unix.Setpriority(unix.PRIO_PROCESS, cmd.Process.Pid, 19) // as it is, then
	return nil
}

// freeDir is the directory of an epoch's audit; a second one of the same epoch
// has a number.
func freeDir(dir string, epoch cluster.Epoch) string {
	name := strconv.FormatUint(uint64(epoch), 10)
	for i := 2; ; i++ {
		path := filepath.Join(dir, name)
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			return path
		}
		name = fmt.Sprintf("%d.%d", epoch, i)
	}
}
