package reclone

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/datadir"
)

// recloneFixture is a host with old data, on which a copy can be installed.
type recloneFixture struct {
	*Cloner
	place   datadir.Dir
	actions []string // the operations performed on the server
	held    string
	broken  bool // the server starts only with its old data
	stuck   bool // the server cannot be stopped

	obstacles []string // the tables that the copy lacks
	eventsErr error    // the result of disabling the events of the copy
}

func newRecloneFixture(t *testing.T) *recloneFixture {
	t.Helper()
	dir := t.TempDir()
	r := &recloneFixture{place: datadir.Dir(filepath.Join(dir, "data"))}
	writeFile(t, filepath.Join(string(r.place), "ibdata1"), "old")
	r.Cloner = &Cloner{Self: "db3", StateDir: dir, Database: recloneServer{r: r}, Log: slog.New(slog.DiscardHandler),
		Server:         func() config.Server { return config.Server{Flavor: flavor.MariaDB} },
		ClusterRecord:  func() cluster.Record { return cluster.Record{} },
		ReportProgress: func(string, cluster.CopyProgress) {}, SetUnfinishedReason: func(why string) { r.held = why }}
	r.StartServer = func(context.Context) error {
		r.actions = append(r.actions, "start "+r.data(t))
		if r.broken && r.data(t) != "old" {
			return errors.New("the server ended at once")
		}
		return nil
	}

	r.StopServer = func(context.Context) error {
		if r.stuck {
			return errors.New("the server runs still")
		}
		r.actions = append(r.actions, "stop "+r.data(t))
		return nil
	}
	return r
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(file), 0o700)
	if err == nil {
		err = os.WriteFile(file, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (r *recloneFixture) data(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(string(r.place), "ibdata1"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// makeCopy creates a complete copy next to the data, as fetchCopy would.
func (r *recloneFixture) makeCopy(t *testing.T) datadir.RecloneState {
	t.Helper()
	inspection, err := r.place.Inspect()
	if err == nil {
		err = r.place.BeginCopy(inspection, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(r.place.StagedCopyPath(), "ibdata1"), "new")
	if err := r.place.FinalizeCopy(inspection, nil, "r1"); err != nil {
		t.Fatal(err)
	}
	return datadir.RecloneState{ID: "r1", Dir: r.place, Donor: "db2", OldDataPath: r.place.OldDataPath(time.Unix(0, 0)), BinlogState: "0-1-5"}
}

// recloneServer is a fake server that accepts connections and records the GTID state that is set.
type recloneServer struct {
	db.Server
	r *recloneFixture
}

type recloneSession struct {
	db.Session
	db.Rewinder
	r *recloneFixture
}

func (s recloneServer) Session(context.Context) (db.Session, error) {
	return recloneSession{r: s.r}, nil
}

func (s recloneServer) FindCopyObstacles(context.Context) ([]string, error) {
	return s.r.obstacles, nil
}

func (s recloneSession) SetReadOnly(context.Context, bool, time.Duration) error { return nil }
func (s recloneSession) Close() error                                           { return nil }
func (s recloneSession) DisableCopiedEvents(context.Context) error              { return s.r.eventsErr }
func (s recloneSession) ResetBinlog(_ context.Context, state string, _ gtid.Set) error {
	s.r.actions = append(s.r.actions, "holds "+state)
	return nil
}

var recloneStep = reconcile.Step{StepKind: reconcile.StepReclone, Node: "db2", RequestID: "r1"}

// A new agent finds an installed copy whose GTID state is not set yet. It holds the node and
// resumes from that point.
func TestReclone_ResumesInterruptedDataDirSwap(t *testing.T) {
	r := newRecloneFixture(t)
	at := r.makeCopy(t)
	if err := errors.Join(r.journal().Save(at), r.place.InstallCopy("r1", at.OldDataPath)); err != nil {
		t.Fatal(err)
	}
	if why := r.RecoverAtStartup(); !strings.Contains(why, "not finished") {
		t.Errorf("a new agent does not hold the node: %q", why)
	}
	detail, err := r.Run(t.Context(), recloneStep)
	if err != nil || !strings.Contains(detail, at.OldDataPath) || r.data(t) != "new" {
		t.Fatalf("%q, %v, the data is %s", detail, err, r.data(t))
	}
	if got := strings.Join(r.actions, ", "); got != "stop new, start new, holds 0-1-5" || r.held != "" {
		t.Errorf("actions: %s; held: %q", got, r.held)
	}
	if why := r.RecoverAtStartup(); why != "" || at.IsCopyInstalled() {
		t.Errorf("it is still unfinished: %q", why)
	}
}

func TestReclone_RestoresOldDataIfStartFails(t *testing.T) {
	r := newRecloneFixture(t)
	r.broken = true
	at := r.makeCopy(t)
	if err := r.installCopy(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	if r.held == "" || r.data(t) != "new" {
		t.Fatalf("held %q, the data is %s", r.held, r.data(t))
	}
	if _, err := r.Run(t.Context(), recloneStep); err == nil || !strings.Contains(err.Error(), "ended at once") {
		t.Errorf("unexpected result: %v", err)
	}
	if last := r.actions[len(r.actions)-1]; r.data(t) != "old" || last != "start old" || r.held != "" {
		t.Errorf("the data is %s, held %q, actions %v", r.data(t), r.held, r.actions)
	}
	if why := r.RecoverAtStartup(); why != "" {
		t.Errorf("still unfinished: %s", why)
	}
}

func TestReclone_RestoresOldDataAndLogsIfCopyIsIncomplete(t *testing.T) {
	r := newRecloneFixture(t)
	r.obstacles = []string{"app.legacy"}
	at := r.makeCopy(t)
	at.ExternalLogs = []string{filepath.Join(t.TempDir(), "bin")}
	log := at.ExternalLogs[0] + ".000001"
	writeFile(t, log, "old")
	r.StartServer = func(context.Context) error {
		if _, err := os.Stat(log); (err == nil) != (r.data(t) == "old") {
			t.Errorf("the server starts with the %s data and the wrong log: %v", r.data(t), err)
		}
		return nil
	}
	if err := r.installCopy(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Run(t.Context(), recloneStep); err == nil || !strings.Contains(err.Error(), "app.legacy") || r.data(t) != "old" {
		t.Errorf("%v, the data is %s", err, r.data(t))
	}
}

func TestReclone_KeepsDataIfStopFails(t *testing.T) {
	r := newRecloneFixture(t)
	r.stuck = true
	if err := r.installCopy(t.Context(), r.makeCopy(t)); err == nil || r.data(t) != "old" || len(r.actions) != 0 || r.held != "" {
		t.Errorf("%v, the data is %s, actions %v, held %q", err, r.data(t), r.actions, r.held)
	}
	if _, err := os.Stat(r.place.StagedCopyPath()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the copy was left behind: %v", err)
	}
}

// If an agent crashed during the copy, the next one removes the partial copy and does not hold the
// node.
func TestRecloneResume_RemovesPartialCopy(t *testing.T) {
	r := newRecloneFixture(t)
	at := r.makeCopy(t)
	if err := r.journal().Save(at); err != nil {
		t.Fatal(err)
	}
	if why := r.RecoverAtStartup(); why != "" || r.data(t) != "old" {
		t.Errorf("held %q, the data is %s", why, r.data(t))
	}
	if _, err := os.Stat(r.place.StagedCopyPath()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the copy was left behind: %v", err)
	}
	if s, err := r.journal().Load(); err != nil || s.ID != "" {
		t.Errorf("the journal: %+v, %v", s, err)
	}
}

func TestAuthorizeCopy_RequiresMatchingClusterRecord(t *testing.T) {
	var record cluster.Record
	donor := func(name cluster.NodeName) *Cloner {
		return &Cloner{Self: name, ClusterRecord: func() cluster.Record { return record }}
	}
	if err := donor("db2").authorizeCopy("db3", rejoinRequestID{"r1"}); err == nil {
		t.Error("a copy was authorized without a record")
	}
	record.Rejoin = &cluster.Rejoin{ID: "r1", Node: "db3", Donor: "db2", Method: cluster.RejoinReclone}
	if err := donor("db2").authorizeCopy("db3", rejoinRequestID{"r1"}); err != nil {
		t.Error(err)
	}
	for name, err := range map[string]error{
		"another node":    donor("db2").authorizeCopy("db1", rejoinRequestID{"r1"}),
		"another request": donor("db2").authorizeCopy("db3", rejoinRequestID{"r0"}),
		"another donor":   donor("db1").authorizeCopy("db3", rejoinRequestID{"r1"}),
	} {
		if err == nil {
			t.Errorf("%s got the data", name)
		}
	}
}

func TestReclone_RestoresOldDataIfEventChangedCopy(t *testing.T) {
	r := newRecloneFixture(t)
	r.eventsErr = db.ErrCopyChanged
	if err := r.installCopy(t.Context(), r.makeCopy(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Run(t.Context(), recloneStep); !errors.Is(err, db.ErrCopyChanged) || r.data(t) != "old" {
		t.Errorf("got %v with the %s data", err, r.data(t))
	}
}
