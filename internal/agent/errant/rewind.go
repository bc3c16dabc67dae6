package errant

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
	"github.com/baton-db/baton/internal/platform/clock"
)

// rewinder takes back the transactions that only this server has.
//
// It may be interrupted anywhere and goes on from there, for how far it came can
// be read off the server:
//
//	the log has them, and the rows are as they left them    nothing is done yet
//	the log has them, and the rows are as they found them   undone; the log is left
//	the log is empty                                        it was just removed
//	the log's state is that of before them                  done
//
// The rows change in one transaction, which commits only after every one of them
// was read back and is as it was; so there is nothing in between. Whatever else is
// found somebody else has done: nothing is changed then, and that is said. From
// before the first change to after the last a file says what is under way, and as
// long as it is there the node is held, whatever its GTIDs look like meanwhile.
type rewinder struct {
	Options
	auditor *auditor
}

// intent is a rewind under way.
type intent struct {
	Errant gtid.Set `json:"errant"`
	State  gtid.Set `json:"state"` // what the binary log had before them
	Audit  string   `json:"audit"` // the directory in which they are written down
	// Undone says that the rows are as before, on the disk. Only then is the log
	// removed, which alone could tell.
	Undone bool   `json:"undone,omitempty"`
	Did    string `json:"did,omitempty"` // in words
	// Data is the file by which the server's data is known again, and Is which file
	// that was: on other data no rewind was begun.
	Data string `json:"data"`
	Is   string `json:"is"`
}

const intentFile = "rewind.json"

// mostRewound bounds the rows of a rewind, which are held in memory: whoever lost
// more is better off with new data.
const mostRewound = 100_000

// Refusal is why the transactions cannot be taken back. Trying again would
// come to the same.
type Refusal string

func (r Refusal) Error() string { return string(r) }

func cannot(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// Unfinished says that a rewind is under way, or was when its agent died; empty
// if none is.
func (r *rewinder) Unfinished() string {
	in, begun, err := r.intended()
	switch {
	case err != nil:
		return err.Error()
	case begun:
		return fmt.Sprintf("a rewind of %s is not finished", in.Errant)
	}
	return ""
}

// rewindTries is how often a rewind goes on over a new session: the one that is
// held may be of an earlier life of the server.
const rewindTries = 3

// InSession does something in a session with the server, which nobody else uses then.
type InSession func(ctx context.Context, do func(db.Session) error) error

// Rewind takes back what only this server has, and says what it did.
func (r *rewinder) Rewind(ctx context.Context, in InSession) (did string, err error) {
	for range rewindTries {
		err = in(ctx, func(session db.Session) (err error) {
			did, err = r.run(ctx, session)
			return err
		})
		if !errors.Is(err, db.ErrSessionBroken) || ctx.Err() != nil {
			break
		}
	}
	return did, err
}

// run takes the transactions back, or goes on doing so, and says what it did.
// The server is read-only and receives nothing.
func (r *rewinder) run(ctx context.Context, session db.Session) (did string, err error) {
	undoing, ok := session.(db.Undoing)
	if !ok {
		return "", cannot("MySQL has no way to undo transactions")
	}
	in, begun, err := r.intended()
	if err == nil && !begun {
		in, err = r.intend(ctx)
	}
	if errors.Is(err, errNothingLeft) {
		return "there was nothing left to take back", ctx.Err()
	}
	if err != nil {
		return "", err
	}
	if err := r.quiet(ctx, session); err != nil {
		return "", err
	}
	text, err := undoing.LoggedState(ctx)
	if err != nil {
		return "", err
	}
	logged, err := gtid.Parse(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("read what the binary log has: %w", err)
	case in.Undone && (logged.Equal(in.State) || logged.IsZero()):
		did = in.Did
	case logged.HasSameLastGTIDs(in.State.Union(in.Errant)):
		if did, err = r.undo(ctx, undoing, in); err != nil {
			return "", err
		}
		in.Did = did
	default:
		return "", cannot("the binary log of this server has %s, and should have %s and %s: "+
			"somebody has written here since. Give it new data (reclone)", logged, in.State, in.Errant)
	}

	if err := r.beginAnew(ctx, session, undoing, in); err != nil {
		return "", err
	}
	if err := os.Remove(filepath.Join(r.StateDir, intentFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("end the rewind: %w", err)
	}
	r.Log.Warn("transactions taken back", "gtids", in.Errant.String(), "what", did, "written_down", in.Audit)
	return did, nil
}

// quiet makes sure that nothing else changes rows here.
func (r *rewinder) quiet(ctx context.Context, session db.Session) error {
	o, err := r.Database.Observe(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("see that the server is read-only: %w", err)
	case !o.Server.ReadOnly:
		return errors.New("the server is not read-only")
	case o.Server.Replica.Started || o.Server.Replica.Receiver:
		return errors.New("the server receives from a source")
	case !o.Server.Replica.Applier:
		return nil
	}

	// What was received has the numbers of what is to be taken back, most often: the
	// applier stops there, and goes on once that is gone.
	err = session.WaitApplied(ctx, o.Server.Replica.Received, nil)
	var stopped *db.ApplierError
	if errors.As(err, &stopped) {
		return nil
	}
	return err
}

// errNothingLeft says that there is nothing to take back.
var errNothingLeft = errors.New("this server has nothing that the primary lacks")

// writtenDown is what only this server has, with its audit. An agent that has just
// started does not know it before it has compared this server with the primary for a
// while, and the rewind that it was asked for waits for that.
func (r *rewinder) writtenDown(ctx context.Context) (errant gtid.Set, found *Audit, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	for {
		r.auditor.mu.Lock()
		errant = r.auditor.want.errant
		r.auditor.mu.Unlock()
		if !errant.IsZero() {
			if found, err = r.auditor.earlier(errant); err != nil || found != nil {
				return errant, found, err
			}
		}
		if !clock.Waited(ctx, 100*time.Millisecond) {
			return errant, nil, nil
		}
	}
}

// intend works out what a rewind has to do. The transactions must have been
// written down, and nothing be in the way.
func (r *rewinder) intend(ctx context.Context) (intent, error) {
	errant, found, err := r.writtenDown(ctx)
	switch {
	case err != nil:
		return intent{}, err
	case errant.IsZero():
		return intent{}, errNothingLeft
	case found == nil:
		return intent{}, fmt.Errorf("the transactions %s are not written down yet", errant)
	case found.Summary.Undo.InTheWay != "":
		return intent{}, cannot("%s. Give this server new data (reclone)", found.Summary.Undo.InTheWay)
	}

	in := intent{Errant: errant, State: found.Summary.Undo.State, Audit: found.Dir}
	id, err := r.Database.Identify(ctx)
	if err != nil {
		return intent{}, err
	}
	in.Data = filepath.Join(id.DataDir, systemTablespace)
	if in.Is, err = fileIs(in.Data); err != nil {
		return intent{}, fmt.Errorf("find the server's data: %w", err)
	}
	return in, nil
}

// undo changes the rows back, unless that has been done.
func (r *rewinder) undo(ctx context.Context, undoing db.Undoing, in intent) (did string, err error) {
	found, err := r.auditor.earlier(in.Errant)
	if err == nil && found == nil {
		err = cannot("the audit of %s is gone from %s", in.Errant, in.Audit)
	}
	if err != nil {
		return "", err
	}
	job, err := r.auditor.job(ctx, seen{errant: in.Errant})
	if err != nil {
		return "", err
	}
	rows, inTheWay, err := job.RowsToUndo(ctx)
	switch { // the audit may be of an earlier version, which saw less in the way
	case inTheWay != "":
		return "", cannot("%s. Give this server new data (reclone)", inTheWay)
	case err != nil:
		return "", err
	}

	ask := func(query string) ([]map[string]string, error) { return undoing.Ask(ctx, query) }
	left, err := states(rows, ask)
	if err != nil {
		return "", err
	}
	did = fmt.Sprintf("%s taken back, %d rows as they were before", found.Summary.Headline(), len(rows))
	switch {
	case left.other != nil:
		return "", cannot("a row of %s, changed by %s, is neither as the transactions left it nor as they found it: "+
			"something changed it that is not in the binary log. Give this server new data (reclone)",
			left.other.Table, strings.Join(left.other.GTIDs, ", ")) // its key is for the report only
	case left.after == 0:
		return did, nil
	case left.before > 0:
		return "", cannot("of the rows, %d are as the transactions left them and %d as they found them: "+
			"something changed them that is not in the binary log. Give this server new data (reclone)", left.after, left.before)
	}

	if err := r.keep(in); err != nil {
		return "", err
	}
	inverse := func(do func(string) error) error { return job.Inverse(ctx, found.Summary.Undo, do) }
	err = undoing.Undo(ctx, inverse, func(ask db.Ask) error {
		left, err := states(rows, ask)
		if err == nil && (left.after > 0 || left.other != nil) {
			err = errors.New("undone, not all rows would be as they were before")
		}
		return err
	})
	if err != nil && !errors.Is(err, db.ErrSessionBroken) && ctx.Err() == nil {
		return "", cannot("%v. Nothing was changed; give this server new data (reclone)", err)
	}
	return did, err
}

// tally counts how rows are.
type tally struct {
	before, after int
	other         *txreport.Touched // one that is neither
}

func states(rows []txreport.Touched, ask func(string) ([]map[string]string, error)) (t tally, err error) {
	for i, row := range rows {
		state, err := row.State(ask)
		if err != nil {
			return tally{}, err
		}
		switch state {
		case txreport.AsBefore:
			t.before++
		case txreport.AsAfter:
			t.after++
		case txreport.Other:
			t.other = &rows[i]
		}
	}
	return t, nil
}

// beginAnew keeps the binary logs, and has the server begin new ones from where
// it was before the transactions.
func (r *rewinder) beginAnew(ctx context.Context, session db.Session, undoing db.Undoing, in intent) error {
	files, err := r.Database.BinaryLogs(ctx)
	if err != nil {
		return err
	}
	if err := undoing.ToDisk(ctx); err != nil {
		return err
	}
	in.Undone = true
	if err := r.keep(in); err != nil {
		return err
	}
	if err := txreport.Keep(files, filepath.Join(in.Audit, txreport.EvidenceDir)); err != nil {
		return err
	}
	var waiting *db.UnappliedError // which is applied next
	if err := session.Detach(ctx); err != nil && !errors.As(err, &waiting) {
		return fmt.Errorf("forget the source: %w", err)
	}
	if err := undoing.Reseed(ctx, in.State.String(), in.Errant); err != nil {
		return err
	}
	text, err := undoing.LoggedState(ctx)
	if err != nil {
		return err
	}
	if logged, err := gtid.Parse(text); err != nil || !logged.Equal(in.State) {
		return fmt.Errorf("the binary log was begun anew and has %q, not %s", text, in.State)
	}
	return nil
}

// intended reads what is under way. Of data that has been replaced since, nothing
// is.
func (r *rewinder) intended() (in intent, begun bool, err error) {
	err = atomicfile.Load(filepath.Join(r.StateDir, intentFile), &in)
	if errors.Is(err, fs.ErrNotExist) {
		return intent{}, false, nil
	}
	if err != nil {
		return intent{}, false, fmt.Errorf("read which rewind is under way: %w", err)
	}
	if is, err := fileIs(in.Data); in.Data != "" && (err != nil || is != in.Is) {
		r.Log.Warn("a rewind was begun on data that has been replaced since: it is forgotten",
			"gtids", in.Errant.String(), "data", in.Data)
		return intent{}, false, os.Remove(filepath.Join(r.StateDir, intentFile))
	}
	return in, true, nil
}

// systemTablespace is a file that a server's data has all its life.
const systemTablespace = "ibdata1"

// fileIs identifies a file beyond its name: by its number, which may be used
// again, and by when it was made, where the file system knows that.
func fileIs(path string) (string, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d made %d.%09d", st.Ino, st.Btime.Sec, st.Btime.Nsec), nil
}

// keep notes what is under way, so that it is known after a crash.
func (r *rewinder) keep(in intent) error {
	if err := atomicfile.Save(filepath.Join(r.StateDir, intentFile), in); err != nil {
		return fmt.Errorf("note the rewind of %s: %w", in.Errant, err)
	}
	return nil
}
