package errant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/platform/atomicfile"
)

// deadLogs keeps what the binary log of a primary held when its server died: the
// crash recovery of its next start may take transactions off the log's end, and
// nobody could say afterwards what they had been. Once it is known what the server
// came back with and what the new primary has, the dropped ones are written down
// like any that only one server has; a copy that held nothing else is removed.
type deadLogs struct {
	Options
	auditor *auditor
	dir     string // of the copies

	wake chan struct{}
	mu   sync.Mutex
	kept map[string]bool // lives of the server whose log was copied, or could not be
	now  seen
	// after is what the server had when it was first seen in its present life.
	after  gtid.Set
	afterL string // that life
}

// keptLog is what is noted of a copy.
type keptLog struct {
	At    string           `json:"at"` // RFC 3339
	Node  cluster.NodeName `json:"node"`
	Life  string           `json:"life"` // of the server that died
	Term  Term             `json:"reign"`
	Logs  []string         `json:"logs,omitempty"` // names in the copy's directory
	Notes []string         `json:"notes,omitempty"`
	// After is what the server had when it came back.
	After gtid.Set `json:"after,omitzero"`
}

const (
	keptFile     = "kept.json"
	whereFile    = "where.json"
	keepingLimit = 30 * time.Second // the start of the server waits for the copy
	mostKeptLogs = 3                // that nobody could judge yet
	judgeAgain   = 30 * time.Second
)

// look takes in how things are. It never waits.
func (d *deadLogs) look(s seen) {
	d.mu.Lock()
	news := s.up() != d.now.up() || s.life() != d.now.life() || s.settled != d.now.settled
	d.now = s
	if s.up() && s.life() != "" && s.life() != d.afterL {
		d.after, d.afterL = s.server.Transactions(), s.life()
	}
	d.mu.Unlock()
	if news {
		signal(d.wake)
	}
}

// has reports whether the log of a life of the server was looked after.
func (d *deadLogs) has(life string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.kept[life]
}

func (d *deadLogs) lookedAfter(life string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.kept[life] = true
}

// load remembers what an agent before this one kept.
func (d *deadLogs) load() error {
	all, err := d.copies()
	for _, k := range all {
		d.kept[k.Life] = true
	}
	return err
}

func (d *deadLogs) seen() (s seen, after gtid.Set, afterLife string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now, d.after, d.afterL
}

func (d *deadLogs) run(ctx context.Context) {
	d.tell()
	again := time.NewTicker(judgeAgain)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		case <-again.C:
		}
		if err := d.turn(ctx); err != nil && ctx.Err() == nil {
			d.Log.Warn("look after what the log of a dead server held", "err", err)
		}
	}
}

func (d *deadLogs) turn(ctx context.Context) error {
	s, after, life := d.seen()
	if !s.up() {
		return nil
	}
	if err := d.noteWhere(ctx, s.life()); err != nil {
		return err
	}
	all, err := d.copies()
	for dir, k := range all {
		if s.life() == k.Life || life != s.life() {
			continue // it has not come back yet
		}
		if k.After.IsZero() {
			k.After = after
			if err := d.save(dir, k); err != nil {
				return err
			}
		}
		if s.settled {
			err = errors.Join(err, d.judge(ctx, s, dir, k))
		}
	}

	d.tell()
	return err
}

// logsAt says where the logs of a server are while it does not run.
type logsAt struct {
	Life string `json:"life"`
	Log  string `json:"log"` // one of them
}

// noteWhere asks a living server where its binary logs are: a dead one answers
// nobody.
func (d *deadLogs) noteWhere(ctx context.Context, life string) error {
	if at, err := d.where(); err == nil && at.Life == life {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listing)
	defer cancel()
	files, err := d.auditor.Database.BinaryLogs(ctx)
	if err != nil || len(files) == 0 {
		return err
	}
	at := logsAt{Life: life, Log: files[len(files)-1]}
	if err := errors.Join(os.MkdirAll(d.dir, 0o700), atomicfile.Save(filepath.Join(d.dir, whereFile), at)); err != nil {
		return fmt.Errorf("note where the binary logs are: %w", err)
	}
	return nil
}

func (d *deadLogs) where() (at logsAt, err error) {
	err = atomicfile.Load(filepath.Join(d.dir, whereFile), &at)
	return at, err
}

// LastLog is one of the binary logs of this host's server, which may be dead.
func (d *deadLogs) LastLog() (string, error) {
	at, err := d.where()
	return at.Log, err
}

// KeepLog copies what the log of a primary that died holds and the others lack,
// before the server is started. Without room, or in want of time, the server is
// started all the same, and it is said that the evidence may be gone.
func (d *deadLogs) KeepLog(ctx context.Context) {
	s, _, _ := d.seen()
	t := s.term
	died := t.Epoch != 0 && t.Life != "" && (s.life() == "" || s.life() == t.Life) &&
		(t.Ended.IsZero() || s.server.Replica.Source == "")
	limit := d.LogLimit()
	if !died || d.has(t.Life) { // or this is not the first attempt to start it
		return
	}
	if limit == 0 {
		d.lookedAfter(t.Life)
		return
	}

	dir := filepath.Join(d.dir, fmt.Sprintf("%d-%s", t.Epoch, safeName(t.Life)))
	begun := time.Now()
	k := keptLog{At: begun.UTC().Format(time.RFC3339), Node: s.self, Life: t.Life, Term: t}
	call, cancel := context.WithTimeout(ctx, keepingLimit)
	defer cancel()
	kept, notes, err := d.copyEnd(call, s, dir, limit)
	if ctx.Err() != nil {
		return // the start was called off: tried again with it
	}
	for _, log := range kept {
		k.Logs = append(k.Logs, filepath.Base(log))
	}
	if k.Notes = notes; err != nil {
		k.Notes = append(k.Notes, "what the log held when the server died could not be kept: "+err.Error())
	}
	if err := d.save(dir, k); err != nil {
		d.Log.Error("note what the log of the dead server held", "err", err)
	}
	d.lookedAfter(t.Life)
	d.Log.Warn("a primary's server died: the end of its binary log is kept before it is started",
		"directory", dir, "logs", k.Logs, "notes", k.Notes, "took", time.Since(begun))
}

func (d *deadLogs) copyEnd(ctx context.Context, s seen, dir string, limit int64) (kept, notes []string, err error) {
	if err := errors.Join(os.RemoveAll(dir), d.makeRoom()); err != nil {
		return nil, nil, err
	}
	at, err := d.where()
	if err != nil {
		return nil, nil, fmt.Errorf("find its binary logs: %w", err)
	}
	logs, err := txreport.LogsBeside(at.Log)
	if err != nil {
		return nil, nil, err
	}
	job := txreport.Job{Program: d.auditor.Program, Flavor: d.auditor.Flavor, Files: logs}
	from := len(logs) - 1
	for _, held := range s.others {
		files, known, err := job.Beyond(ctx, held)
		if err != nil {
			return nil, nil, err
		}
		if known {
			from = min(from, len(logs)-len(files))
		}
	}

	if from < 0 {
		return nil, nil, errors.New("there is none")
	}
	return txreport.KeepTail(ctx, logs[from:], dir, limit)
}

// makeRoom removes the oldest copies: judged ones are gone already.
func (d *deadLogs) makeRoom() error {
	all, err := d.copies()
	for len(all) >= mostKeptLogs {
		oldest := ""
		for dir, k := range all {
			if oldest == "" || k.At < all[oldest].At {
				oldest = dir
			}
		}
		d.Log.Warn("the end of a dead server's log that nobody could judge is removed", "directory", oldest)
		err = errors.Join(err, os.RemoveAll(oldest))
		delete(all, oldest)
	}
	return err
}

// copies are the logs that are kept and not judged yet, by their directory.
func (d *deadLogs) copies() (map[string]keptLog, error) {
	entries, err := os.ReadDir(d.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the kept logs: %w", err)
	}
	all := map[string]keptLog{}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		dir := filepath.Join(d.dir, e.Name())
		var k keptLog
		if atomicfile.Load(filepath.Join(dir, keptFile), &k) == nil {
			all[dir] = k
		}
	}
	return all, nil
}

func (d *deadLogs) save(dir string, k keptLog) error {
	b, err := json.MarshalIndent(k, "", "  ")
	if err == nil {
		err = errors.Join(os.MkdirAll(dir, 0o700), atomicfile.Write(filepath.Join(dir, keptFile), append(b, '\n'), 0o600))
	}
	return err
}

// judge finds out what crash recovery dropped: what the log held, and neither the
// server that came back nor the primary has.
func (d *deadLogs) judge(ctx context.Context, s seen, dir string, k keptLog) error {
	a, primary, epoch := d.auditor, s.record.Primary, s.record.Epoch
	job := txreport.Job{Program: a.Program, Flavor: a.Flavor, Start: startQuietly, Dropped: true, Notes: k.Notes,
		Cluster: a.Cluster, Node: k.Node, Primary: primary, Epoch: epoch, At: time.Now(), Table: a.table}
	for _, name := range k.Logs {
		job.Files = append(job.Files, filepath.Join(dir, filepath.Base(name)))
	}

	held := k.After
	if primary != s.self {
		for _, other := range s.others {
			held = held.Union(other)
		}
	}
	logged, err := job.Logged(ctx, held)
	if err != nil {
		return err
	}
	if logged.Whole.IsZero() {
		d.Log.Info("the server came back with all that its log held, or the primary has it", "kept", dir, "notes", k.Notes)
		return os.RemoveAll(dir)
	}

	job.Want = logged.Whole
	s.term = k.Term
	s.term.Ended = s.term.Ended.Union(logged.Whole) // all of it was written in that term
	job.Acknowledged, job.AckWhy = s.acknowledged()
	to := freeDir(a.LostDir, epoch)
	sum, err := txreport.Run(ctx, job, to)
	if err != nil {
		return err
	}
	d.Log.Warn("crash recovery dropped transactions that the primary lacks; they are written down",
		"gtids", job.Want.String(), "what", sum.Headline(), "acknowledged", sum.Acknowledged(), "directory", to)
	if err := os.RemoveAll(dir); err != nil { // the audit has the logs
		return err
	}
	_, err = a.Compare(ctx, primary, Audit{Dir: to, Summary: sum, errant: job.Want})
	return err
}

// tell says what recovery dropped here, for as long as it is written down.
func (d *deadLogs) tell() {
	all, err := Audits(d.auditor.LostDir)
	if err != nil {
		d.Log.Warn("list what recovery dropped", "err", err)
		return
	}
	var detail string
	for _, a := range all {
		if a.Summary.Dropped && a.Summary.Node == d.auditor.Node {
			detail = fmt.Sprintf("%s: %s; see %s", a.Summary.Errant, a.Summary.Headline(),
				filepath.Join(a.Dir, txreport.ReportFile))
			break // the newest
		}
	}
	d.Dropped(detail)
}

// safeName is a text as part of a file's name.
func safeName(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' {
			return r
		}
		return '_'
	}, s)
}
