package binlogfetch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/backfill"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/db/mariadb"
)

// answers is what the agent of db1 says, as db2 reads it.
func answers(gives func(context.Context, cluster.NodeName, Question, io.Writer) error,
) func(context.Context, cluster.NodeName, Question) (io.ReadCloser, error) {
	return func(ctx context.Context, _ cluster.NodeName, q Question) (io.ReadCloser, error) {
		r, w := io.Pipe()
		go func() { w.CloseWithError(gives(ctx, "db2", q, w)) }()
		context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
		return r, nil
	}
}

// candidate is the agent of db2, whose server is to be primary.
func candidate(server db.Server, asks func(context.Context, cluster.NodeName, Question) (io.ReadCloser, error),
	budget, lease time.Duration) *Taker {
	host := &executor.Host{Database: server, SessionUseMu: new(sync.Mutex), SessionOpenMu: new(sync.Mutex)}
	return &Taker{Ask: asks, InSession: host.InSession, Progressed: func(string) {}, Log: slog.New(slog.DiscardHandler),
		Settings: func() cluster.Settings {
			return cluster.Settings{BackFill: budget, Lease: lease, RenewInterval: 10 * time.Millisecond, Durability: cluster.Async}
		},
		Observe: func(ctx context.Context) (cluster.ServerFact, error) {
			o, err := server.Observe(ctx)
			return o.Server, err
		}}
}

func openServer(t *testing.T, id uint32) (*dbtest.Server, db.Server) {
	t.Helper()
	s := dbtest.Start(t, dbtest.Options{ID: id})
	agent, prober := db.Account{User: "baton", Password: "a"}, db.Account{User: "baton_probe", Password: "p"}
	s.Unlogged(t, mariadb.LeastPrivilegeSQL(db.Accounts{Agent: agent, Probe: prober,
		Replication: db.Account{User: "baton_repl", Password: "r"}})...)
	open, err := mariadb.Open(db.Config{Socket: s.Socket, Agent: agent, Writer: prober,
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { open.Close() })
	return s, open
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// freezing is a writer after so many bytes of which nothing goes on.
type freezing struct {
	io.Writer
	ctx  context.Context
	left int
}

func (f *freezing) Write(b []byte) (int, error) {
	if f.left -= len(b); f.left < 0 {
		<-f.ctx.Done()
		return 0, f.ctx.Err()
	}
	return f.Writer.Write(b)
}

// TestABackFillGoesAsFarAsItCan: with a real server, from agents that freeze at one
// point or another. What came whole stays, what is missing is told exactly once it is
// known, and in the end all is there.
func TestABackFillGoesAsFarAsItCan(t *testing.T) {
	old, _ := openServer(t, 1)
	here, server := openServer(t, 2)
	old.Exec(t, "SET GLOBAL read_only = 0", "CREATE DATABASE app",
		"CREATE TABLE app.t (id INT PRIMARY KEY, v VARCHAR(1000)) ENGINE=InnoDB")
	for i := range 40 {
		old.Exec(t, fmt.Sprintf("INSERT INTO app.t VALUES (%d, REPEAT('x', 1000))", i))
	}
	all := gtid.MustParse(old.Value(t, "SELECT @@global.gtid_binlog_state"))
	old.Kill(t)
	log := backfill.Log{Flavor: backfill.MariaDB, Files: old.BinaryLogs(t)}
	var far atomic.Int64 // bytes
	far.Store(-1)
	db1 := answers(func(ctx context.Context, _ cluster.NodeName, q Question, w io.Writer) error {
		if far.Load() < 0 {
			<-ctx.Done()
			return ctx.Err()
		}
		var whole bytes.Buffer
		sent := log.Send(ctx, q.Have, &whole)
		f := &freezing{w, ctx, int(far.Load())}
		for whole.Len() > 0 {
			if _, err := f.Write(whole.Next(100)); err != nil {
				return err
			}
		}
		return sent
	})
	step := reconcile.Step{StepKind: reconcile.StepBackfill, Epoch: 6, Node: "db1"}
	has := func() gtid.Set { return gtid.MustParse(here.Value(t, "SELECT @@global.gtid_binlog_state")) }

	if f, err := candidate(server, db1, time.Minute, 0).fill(within(t), step); err == nil || f.Known ||
		!strings.Contains(err.Error(), "does not answer") {
		t.Errorf("an agent that says nothing: %+v, %v", f, err)
	}
	far.Store(20_000)
	h := candidate(server, db1, time.Minute, 2*time.Second)
	f, err := h.fill(within(t), step)
	if err == nil || !f.Known || f.Brought == 0 || f.Left == 0 || f.Brought+f.Left != all.Count() {
		t.Errorf("an agent that freezes in the middle: %+v, %v", f, err)
	}
	dbtest.Until(t, func() bool { return has().Count() == f.Brought }, func() string {
		return fmt.Sprintf("the server has %s, and %s was brought over", has(), f.GTIDs)
	})
	if tail := gtid.MustParse(f.LeftGTID); !all.Subtract(has()).Equal(tail) {
		t.Errorf("left is %s, the server lacks %s", tail, all.Subtract(has()))
	}
	short := step
	short.SkipReason = "its server runs"
	if f, err := h.fill(within(t), short); err == nil || f.Known {
		t.Errorf("it cannot be tried: %+v, %v", f, err)
	}
	far.Store(1 << 30)
	if f, err := candidate(server, db1, time.Nanosecond, time.Minute).fill(within(t), step); err == nil || f.Known ||
		!strings.Contains(err.Error(), "durability.back_fill") {
		t.Errorf("there is no time: %+v, %v", f, err)
	}
	// A new agent on this host begins where the one before it ended.
	h = candidate(server, db1, time.Minute, time.Minute)
	if f, err := h.fill(within(t), step); err != nil || !f.Known || f.Left != 0 || !has().Contains(all) {
		t.Errorf("the rest: %+v, %v; the server has %s of %s", f, err, has(), all)
	}
	if f, err := h.fill(within(t), step); err != nil || !f.Known || f.Brought != 0 || f.Left != 0 {
		t.Errorf("again: %+v, %v", f, err)
	}
	if on := here.Value(t, "SELECT @@global.read_only"); on != "1" {
		t.Error("the server does not refuse writes any more")
	}
	here.Exec(t, "STOP SLAVE", "SET GLOBAL read_only = 0", "INSERT INTO app.t VALUES (1000, 'of its own')")
	if _, err := h.fill(within(t), step); !errors.Is(err, backfill.ErrDiverged) {
		t.Errorf("a server that has something else: %v", err)
	}
}

// process is that of a server, which lives or is gone.
type process bool

func (p process) Alive() bool { return bool(p) }
func (p process) Gone() bool  { return !bool(p) }

// TestADeadServersLogIsGivenToTheOneChosen, and to nobody else, and never while
// somebody writes to it.
func TestADeadServersLogIsGivenToTheOneChosen(t *testing.T) {
	record := cluster.Record{Epoch: 6, Primary: "db2"}
	asked := 0
	k := &Keeper{Flavor: backfill.MariaDB, Process: process(false), Log: slog.New(slog.DiscardHandler),
		Record:  func() cluster.Record { return record },
		LastLog: func() (string, error) { asked++; return "", errors.New("nobody knows where it is") }}
	give := func(from cluster.NodeName, epoch cluster.Epoch) error {
		return k.give(within(t), from, Question{Epoch: epoch, Limit: time.Minute}, io.Discard)
	}
	for name, tt := range map[string]struct {
		from  cluster.NodeName
		epoch cluster.Epoch
		given bool
	}{
		"the one chosen": {"db2", 6, true},
		"one that is chosen, as is not known yet": {"db3", 7, true},
		"another":              {"db3", 6, false},
		"one of a term before": {"db2", 5, false},
	} {
		before := asked
		if err := give(tt.from, tt.epoch); err == nil || asked > before != tt.given {
			t.Errorf("%s: looked for the log %t, %v", name, asked > before, err)
		}
	}

	before := asked
	if err := k.Starting(func() error { return give("db2", 6) }); err == nil || asked != before {
		t.Errorf("while the server is started: %v", err)
	}
	k.LastLog = func() (string, error) {
		return "", k.Starting(func() error { t.Error("the server is started while its log is read"); return nil })
	}
	if err := give("db2", 6); err == nil || !strings.Contains(err.Error(), "not started yet") {
		t.Errorf("while it is read: %v", err)
	}

	k.Process = process(true)
	if err := give("db2", 6); err == nil || !strings.Contains(err.Error(), "its server runs") {
		t.Errorf("a server that lives: %v", err)
	}
}
