package errant

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/executor"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/binlog/txreport"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/db/mariadb"
)

// server is a real server with transactions that nobody else has, spoken to by
// the account that Baton asks for.
type server struct {
	*dbtest.Server
	t      *testing.T
	driver db.Server
	r      *rewinder

	rows, state string // as they were before
	errant      gtid.Set
}

func newServer(t *testing.T, args ...string) *server {
	t.Helper()
	s := dbtest.Start(t, dbtest.Options{ID: 3, Args: args})
	agent, prober := db.Account{User: "baton", Password: "a"}, db.Account{User: "baton_probe", Password: "p"}
	s.Unlogged(t, mariadb.LeastPrivilegeSQL(db.Accounts{Agent: agent, Probe: prober,
		Replication: db.Account{User: "baton_repl", Password: "r"}})...)
	driver, err := mariadb.Open(db.Config{Socket: s.Socket, Agent: agent, Writer: prober,
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { driver.Close() })
	return &server{Server: s, t: t, driver: driver}
}

// fresh has the server write some rows, and then some that nobody else has.
func (d *server) fresh(t *testing.T, statements ...string) {
	t.Helper()
	d.t = t
	d.Exec(t, "CREATE OR REPLACE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY, v VARCHAR(50), f FLOAT) ENGINE=InnoDB", "CREATE TABLE app.keyless (v INT) ENGINE=InnoDB",
		"CREATE TABLE app.old (id INT PRIMARY KEY) ENGINE=MyISAM",
		"INSERT INTO app.t VALUES (1, 'one', 1.1), (2, 'two', 3.1415927), (3, 'three', NULL)")
	d.rows, d.state = d.sums(), d.logged()
	d.diverge(t, statements...)
}

// diverge has the server do what nobody else has, and writes that down.
func (d *server) diverge(t *testing.T, statements ...string) {
	t.Helper()
	d.t, d.state = t, d.logged()
	d.Exec(t, statements...)
	d.errant = gtid.MustParse(d.logged()).Subtract(gtid.MustParse(d.state))
	log := slog.New(slog.DiscardHandler)
	dir := t.TempDir()
	o := Options{Cluster: "shop", Node: "db3", LostDir: filepath.Join(dir, "lost"), StateDir: dir, Flavor: txreport.MariaDB,
		Program: d.Program("mariadb-binlog"), Database: d.driver, Patience: time.Minute, Log: log}
	a := &auditor{Options: o, wake: make(chan struct{}, 1)}
	d.r = &rewinder{o, a}
	now := seen{errant: d.errant, record: cluster.Record{Epoch: 7, Primary: "db1"}}
	a.look(now)
	if found := a.audit(within(t), now); found.err != nil {
		t.Fatal(found.err)
	}
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func (d *server) logged() string { return d.Value(d.t, "SELECT @@global.gtid_binlog_state") }

func (d *server) sums() string {
	return d.Value(d.t, "SELECT CONCAT((SELECT GROUP_CONCAT(id, COALESCE(HEX(v), '-'), COALESCE(CAST(f AS DOUBLE), '-') ORDER BY id) FROM app.t), '|', (SELECT COUNT(*) FROM app.keyless), '|', (SELECT COUNT(*) FROM app.old))")
}

func (d *server) session() db.Session {
	d.t.Helper()
	s, err := d.driver.Session(within(d.t))
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { s.Close() })
	return s
}

func (d *server) rewind() (string, error) { return d.r.run(within(d.t), d.session()) }

// isBack: the server is where it was before the transactions, and its logs are
// kept.
func (d *server) isBack() {
	d.t.Helper()
	if got := d.sums(); got != d.rows {
		d.t.Errorf("the rows are %s, they were %s", got, d.rows)
	}
	if got := d.logged(); !gtid.MustParse(got).Equal(gtid.MustParse(d.state)) {
		d.t.Errorf("logged is %s, it was %s", got, d.state)
	}
	if why := d.r.Unfinished(); why != "" {
		d.t.Error(why)
	}
	if got := d.Value(d.t, "SELECT @@global.gtid_slave_pos = @@global.gtid_binlog_pos"); got != "1" {
		d.t.Errorf("it would ask its source for what comes after %s", d.Value(d.t, "SELECT @@global.gtid_slave_pos"))
	}
	kept, err := filepath.Glob(filepath.Join(d.r.auditor.LostDir, "7", txreport.EvidenceDir, "bin.0*"))
	if err != nil || len(kept) == 0 {
		d.t.Errorf("no log is kept, %v", err)
	}
}

var lostRows = []string{"UPDATE app.t SET v = 'zwei', f = 2.7182817 WHERE id = 2", "DELETE FROM app.t WHERE id = 3",
	"FLUSH BINARY LOGS", "INSERT INTO app.t VALUES (4, 'four', 4)", "UPDATE app.t SET v = 'again' WHERE id = 2"}

func TestARewindTakesTransactionsBackFromWhereverItWasInterrupted(t *testing.T) {
	d := newServer(t)
	// far takes it so far and no further.
	for name, far := range map[string]func(){
		"not interrupted": func() {},
		"when it had begun to follow with them": func() {
			d.Exec(d.t, "SET GLOBAL gtid_slave_pos = @@global.gtid_binlog_pos")
		},
		"by an agent that has just started": func() {
			known := d.r.auditor.want
			d.r.auditor.look(seen{})
			go d.r.auditor.look(known)
		},
		"before the rows were changed": func() {
			in, err := d.r.intend(within(d.t))
			if err == nil {
				err = d.r.keep(in)
			}
			if err != nil {
				d.t.Fatal(err)
			}
		},
		"after the rows were changed": func() {
			in, err := d.r.intend(within(d.t))
			if err == nil {
				_, err = d.r.undo(within(d.t), d.session().(db.Undoing), in)
			}
			if err != nil {
				d.t.Fatal(err)
			}
		},
		"when the log was removed and nothing was set": func() {
			in, err := d.r.intend(within(d.t))
			if err == nil {
				_, err = d.r.undo(within(d.t), d.session().(db.Undoing), in)
			}
			if in.Undone = true; err == nil {
				err = errors.Join(d.r.keep(in), txreport.Keep(nil, filepath.Join(in.Audit, txreport.EvidenceDir)))
			}
			if err != nil {
				d.t.Fatal(err)
			}
			d.Exec(d.t, "RESET MASTER")
		},
		"when all was set and that was not noted": func() {
			if _, err := d.rewind(); err != nil {
				d.t.Fatal(err)
			}
			state := gtid.MustParse(d.state)
			data := filepath.Join(d.Dir, "data", systemTablespace)
			is, err := fileIs(data)
			if err == nil {
				err = d.r.keep(intent{Errant: d.errant, State: state, Audit: filepath.Join(d.r.auditor.LostDir, "7"),
					Undone: true, Data: data, Is: is})
			}
			if err != nil {
				d.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			d.fresh(t, lostRows...)
			far()

			// The session that it goes on with is of the server's earlier life.
			h := &executor.Host{Database: d.driver, SessionUseMu: new(sync.Mutex), SessionOpenMu: new(sync.Mutex)}
			if err := h.InSession(within(t), func(db.Session) error { return nil }); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(h.CloseSession)
			if name != "not interrupted" && !strings.Contains(name, "begun") && !strings.Contains(name, "agent") {
				if name != "before the rows were changed" && d.sums() != d.rows {
					t.Fatalf("the test did not come so far: %s", d.sums())
				}
				if d.r.Unfinished() == "" {
					t.Error("nobody would know that a rewind is under way")
				}
				if strings.Contains(name, "after") || strings.Contains(name, "removed") {
					d.Kill(t)
					d.Up(t)
				}
			}

			did, err := d.r.Rewind(within(t), h.InSession)
			if err != nil {
				t.Fatal(err)
			}
			t.Log(did)
			d.isBack()
			d.Exec(t, "INSERT INTO app.t VALUES (5, 'after', 5)") // the log goes on from there
			if got := gtid.MustParse(d.logged()).Subtract(gtid.MustParse(d.state)); got.Count() != 1 {
				t.Errorf("the next transaction is %s", got)
			}
		})
	}
}

func TestARewindThatCannotBeDoneChangesNothing(t *testing.T) {
	d := newServer(t)
	for name, tt := range map[string]struct {
		lost  []string
		spoil func(t *testing.T)
		want  string
	}{
		"a table was made": {lost: append([]string{"CREATE TABLE app.new (id INT PRIMARY KEY)"}, lostRows...),
			want: "is logged as a statement and not as rows: CREATE TABLE app.new"},
		"rows without a key": {lost: []string{"INSERT INTO app.keyless VALUES (1)"},
			want: "changed app.keyless, and that has no primary key"},
		"a table that cannot roll back": {lost: []string{"INSERT INTO app.old VALUES (1)"},
			want: "changed app.old, and that is no InnoDB table (MyISAM)"},
		"a row was changed without a trace": {lost: lostRows,
			want:  " is neither as the transactions left it nor as they found it",
			spoil: func(t *testing.T) { d.Unlogged(t, "UPDATE app.t SET v = 'FOUR' WHERE id = 4") }},
		"half of the rows were put back by hand": {lost: lostRows, want: "1 as they found them: something changed them",
			spoil: func(t *testing.T) { d.Unlogged(t, "DELETE FROM app.t WHERE id = 4") }},
		"somebody wrote more": {lost: lostRows, want: "somebody has written here since",
			spoil: func(t *testing.T) { d.Exec(t, "UPDATE app.t SET v = 'more' WHERE id = 1") }},
		"the server takes writes": {lost: lostRows, want: "not read-only",
			spoil: func(t *testing.T) { d.Exec(t, "SET GLOBAL read_only = 0") }},
	} {
		t.Run(name, func(t *testing.T) {
			d.fresh(t, tt.lost...)
			d.Exec(t, "SET GLOBAL read_only = 1")
			if tt.spoil != nil {
				tt.spoil(t)
			}
			rows, state := d.sums(), d.logged()
			_, err := d.rewind()
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("it says %v; want %q", err, tt.want)
			}
			if err != nil && strings.Contains(err.Error(), "<=>") {
				t.Errorf("the error, which is logged, quotes the key of a row: %v", err)
			}
			var refused Refusal
			if final := errors.As(err, &refused); final == (name == "the server takes writes") {
				t.Errorf("tried again would come to the same: %t", final)
			}
			if d.sums() != rows || d.logged() != state {
				t.Errorf("it is now %s with %s, it was %s with %s", d.sums(), d.logged(), rows, state)
			}
			if _, err := os.Stat(filepath.Join(d.r.StateDir, intentFile)); err == nil {
				t.Error("a rewind is under way, it is said")
			}
		})
	}
}

func TestARewindIsForgottenOnceTheDataIsAnother(t *testing.T) {
	dir := t.TempDir()
	data := filepath.Join(dir, systemTablespace)
	if err := os.WriteFile(data, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	is, err := fileIs(data)
	if err != nil {
		t.Fatal(err)
	}
	r := &rewinder{Options: Options{StateDir: dir, Log: slog.New(slog.DiscardHandler)}}
	if err := r.keep(intent{Errant: gtid.MustParse("0-1-5"), Data: data, Is: is}); err != nil {
		t.Fatal(err)
	}
	if why := r.Unfinished(); !strings.Contains(why, "0-1-5") {
		t.Errorf("under way: %q", why)
	}
	if err := os.Rename(data, data+".old"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(data, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if why := r.Unfinished(); why != "" {
		t.Errorf("under way on other data: %q", why)
	}
	if err := os.WriteFile(filepath.Join(dir, intentFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r.Unfinished() == "" {
		t.Error("a file that cannot be read means that something may be under way")
	}
}
