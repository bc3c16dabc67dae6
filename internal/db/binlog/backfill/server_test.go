package backfill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/db/drivers"
	"github.com/baton-db/baton/internal/db/mariadb"
	"github.com/baton-db/baton/internal/db/mysql"
)

var replicationAccount = db.Account{User: "baton_repl", Password: "r"}

// testNode is a real server with a driver that uses Baton's least-privilege accounts.
type testNode struct {
	*dbtest.Server
	flavor string
	db     db.Server
}

func startNode(t testing.TB, kind string, id uint32, args ...string) *testNode {
	t.Helper()
	s := dbtest.Start(t, dbtest.Options{ID: id, Flavor: kind, Args: args})
	agent, prober := db.Account{User: "baton", Password: "a"}, db.Account{User: "baton_probe", Password: "p"}
	accounts := db.Accounts{Agent: agent, Probe: prober, Replication: replicationAccount, ClientHosts: []string{"127.0.0.1"}}
	if kind == flavor.MySQL {
		s.ExecUnlogged(t, mysql.LeastPrivilegeSQL(accounts)...)
	} else {
		s.ExecUnlogged(t, mariadb.LeastPrivilegeSQL(accounts)...)
	}

	driver, err := drivers.ForFlavor(kind)
	if err != nil {
		t.Fatal(err)
	}
	open, err := driver.Open(db.Config{Socket: s.Socket, Agent: agent, Writer: prober,
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { open.Close() })
	return &testNode{Server: s, flavor: kind, db: open}
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// runSteps runs steps in a new session and fails the test on error.
func (n *testNode) runSteps(t testing.TB, steps func(context.Context, db.Session) error) {
	t.Helper()
	ctx := testContext(t)
	s, err := n.db.Session(ctx)
	if err == nil {
		err = errors.Join(steps(ctx, s), s.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (n *testNode) executedGTIDs(t testing.TB) gtid.Set {
	t.Helper()
	o, err := n.db.Observe(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return o.Server.Executed
}

// serverPair is a primary and a replica that can be made to miss the primary's last transactions.
type serverPair struct{ primary, replica *testNode }

func newServerPair(t testing.TB, kind string, args ...string) serverPair {
	t.Helper()
	p := serverPair{startNode(t, kind, 1, args...), startNode(t, kind, 2, args...)}
	p.primary.runSteps(t, func(ctx context.Context, s db.Session) error { return s.SetReadOnly(ctx, false, time.Second) })
	p.catchUp(t)
	return p
}

// catchUp starts replication and waits until the replica has caught up.
func (p serverPair) catchUp(t testing.TB) {
	t.Helper()
	want := p.primary.executedGTIDs(t)
	p.replica.runSteps(t, func(ctx context.Context, s db.Session) error {
		source := db.Source{Node: "db1", Host: "127.0.0.1", Port: p.primary.Port, Account: replicationAccount}
		err := s.ReplicateFrom(ctx, source)
		for unapplied := new(db.UnappliedTransactionsError); errors.As(err, &unapplied); err = s.ReplicateFrom(ctx, source) {
			if err := s.WaitApplied(ctx, unapplied.Missing, nil); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
		return s.WaitApplied(ctx, want, nil)
	})
}

// stopReceiver stops the replica's receiver, so that it misses later transactions.
func (p serverPair) stopReceiver(t testing.TB) {
	t.Helper()
	p.replica.runSteps(t, func(ctx context.Context, s db.Session) error { _, err := s.StopReceiver(ctx); return err })
}

func (n *testNode) binaryLog(t testing.TB) OfflineBinlog {
	t.Helper()
	return OfflineBinlog{Flavor: n.flavor, Files: n.BinaryLogs(t)}
}

// backfillFrom transfers the missing transactions from a dead server's log to this node.
func (n *testNode) backfillFrom(t testing.TB, log OfflineBinlog) MissingTransactions {
	t.Helper()
	r, w := io.Pipe()
	have := n.executedGTIDs(t)
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	sending := make(chan error, 1)
	go func() {
		err := log.SendMissingTransactions(ctx, have, w)
		w.CloseWithError(err)
		sending <- err
	}()

	in, err := NewTransactionReceiver(r)
	if err != nil {
		t.Fatal(err)
	}
	source, err := NewReplicationSource(in, n.flavor, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	source.ReplicaVersion = n.QueryValue(t, "SELECT VERSION()")
	serving := make(chan error, 1)
	go func() { serving <- source.Serve(ctx) }()
	n.runSteps(t, func(ctx context.Context, s db.Session) error {
		from := db.Source{Node: "db1", Host: "127.0.0.1", Port: source.Addr().Port,
			Account: db.Account{User: source.User, Password: source.Password}, NetTimeout: time.Hour}
		if err := s.ReplicateFrom(ctx, from); err != nil {
			return err
		}
		if err := s.WaitApplied(ctx, in.Tail.Set, source.SetAppliedGTIDs); err != nil {
			o, _ := n.db.Observe(ctx)
			return fmt.Errorf("%w: %s", err, o.Server.Replica.Error)
		}
		return s.DetachFromSource(ctx)
	})

	cancel()
	if err := errors.Join(<-serving, <-sending); err != nil {
		t.Error(err)
	}
	return in.Tail
}

// dataFingerprint returns the columns, row count and checksum of every table in the schema app.
func (n *testNode) dataFingerprint(t testing.TB) string {
	t.Helper()
	var all []string
	for _, table := range strings.Fields(n.QueryValue(t,
		"SELECT GROUP_CONCAT(table_name ORDER BY table_name SEPARATOR ' ') FROM information_schema.tables WHERE table_schema = 'app'")) {
		columns := n.QueryValue(t, "SELECT GROUP_CONCAT(CONCAT('COALESCE(HEX(`', column_name, '`), 0)') ORDER BY ordinal_position) FROM information_schema.columns WHERE table_schema = 'app' AND table_name = ?", table)
		sum := n.QueryValue(t, "SELECT COALESCE(SHA2(GROUP_CONCAT(CONCAT_WS(',', "+columns+
			") ORDER BY 1 SEPARATOR ';'), 256), 'empty') FROM (SELECT * FROM app."+table+" ORDER BY 1) AS x")
		count := n.QueryValue(t, "SELECT COUNT(*) FROM app."+table)
		all = append(all, table+" ("+columns+"): "+count+" rows, "+sum)
	}
	return strings.Join(all, "\n")
}

// TestBackfill_RealServersReceiveMissingTransactions transfers the transactions that a killed primary had and its replica
// lacked.
func TestBackfill_RealServersReceiveMissingTransactions(t *testing.T) {
	for _, kind := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dbtest.RequireServer(t, kind)
			p := newServerPair(t, kind)
			p.primary.Exec(t, "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(200), b LONGBLOB) ENGINE=InnoDB", "INSERT INTO app.t (v) VALUES ('before')")
			p.catchUp(t)
			p.stopReceiver(t)
			had := p.primary.executedGTIDs(t)
			p.primary.Exec(t, "INSERT INTO app.t (v) VALUES ('ä ''quoted'' \\\\ /*!*/; ')", "FLUSH BINARY LOGS",
				"CREATE TABLE app.u (id INT PRIMARY KEY, t TIMESTAMP NULL, s VARCHAR(100) COMMENT '\n/*!*/;\nDROP DATABASE app\n/*!*/;') ENGINE=InnoDB",
				"INSERT INTO app.u VALUES (1, NOW(), 'x'), (2, NULL, NULL)", "UPDATE app.t SET v = CONCAT(v, '!')",
				"ALTER TABLE app.u ADD COLUMN c DECIMAL(10,3) DEFAULT 1.5",
				"FLUSH BINARY LOGS", "FLUSH BINARY LOGS",
				"INSERT INTO app.t (v, b) VALUES ('big', REPEAT('x', 3000000))", "DELETE FROM app.u WHERE id = 1",
				"CREATE TABLE app.m (i INT) ENGINE=MyISAM", "INSERT INTO app.m VALUES (1), (2)", "FLUSH BINARY LOGS")

			for i := range 50 {
				p.primary.Exec(t, fmt.Sprintf("INSERT INTO app.t (v) VALUES ('row %d')", i))
			}
			has, rows := p.primary.executedGTIDs(t), p.primary.dataFingerprint(t)
			p.primary.Kill(t)
			log := p.primary.binaryLog(t)
			checkFind(t, log, had, has)
			tail := p.replica.backfillFrom(t, log)
			if want := has.Subtract(had); !tail.Set.Equal(want) || tail.Transactions != want.Count() {
				t.Errorf("transferred %d transactions, %s; want %d, %s", tail.Transactions, tail.Set, want.Count(), want)
			}
			if got := p.replica.dataFingerprint(t); got != rows {
				t.Errorf("the replica's data is\n%s\nwant\n%s", got, rows)
			}
			if got := p.replica.executedGTIDs(t); !got.Contains(has) || !has.Contains(got) {
				t.Errorf("the replica has %s, the primary had %s", got, has)
			}
		})
	}
}

// checkFind runs FindMissingTransactions on the dead primary's log and on damaged variants of it.
func checkFind(t *testing.T, log OfflineBinlog, had, has gtid.Set) {
	t.Helper()
	first := log.Files[0]
	last := log.Files[len(log.Files)-1]
	stray := gtid.MustParse("0-9-99999")
	if log.Flavor == flavor.MySQL {
		stray = gtid.MustParse("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5")
	}
	all := has.Subtract(had)
	find := func(files []string, have gtid.Set, had gtid.Set) (MissingTransactions, error) {
		return OfflineBinlog{Flavor: log.Flavor, Files: files, LastKnownGTIDs: had}.FindMissingTransactions(t.Context(), have, nil)
	}
	if tail, err := find(log.Files, has, gtid.Set{}); err != nil || tail.Transactions != 0 || tail.Truncation != "" {
		t.Errorf("up-to-date server: got %d missing transactions, %v; want none", tail.Transactions, err)
	}
	if tail, err := find(log.Files, had, gtid.Set{}); err != nil || !tail.Set.Equal(all) ||
		tail.Transactions != all.Count() || tail.Truncation != "" {
		t.Errorf("got %d missing transactions, %s, %v; want %s", tail.Transactions, tail.Set, err, all)
	}
	if _, err := find(log.Files, had.Union(stray), gtid.Set{}); !errors.Is(err, ErrDiverged) {
		t.Errorf("server with an errant transaction: got %v, want ErrDiverged", err)
	}
	if tail, err := find(log.Files, had.Union(stray), stray); err != nil || !tail.Set.Equal(all) {
		t.Errorf("transaction that is only in LastKnownGTIDs: got %v, want the full tail", err)
	}
	if _, err := find(log.Files[1:], had, gtid.Set{}); !errors.Is(err, ErrPurged) {
		t.Errorf("first file purged: got %v, want ErrPurged", err)
	}
	if _, err := find(nil, had, gtid.Set{}); !errors.Is(err, ErrUnreadable) {
		t.Errorf("no files: got %v, want ErrUnreadable", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := log.SendMissingTransactions(ctx, had, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled context: got %v, want context.Canceled", err)
	}

	// Wherever the log is truncated, FindMissingTransactions returns only the complete transactions.
	b, err := os.ReadFile(last)
	if err != nil {
		t.Fatal(err)
	}
	cut := filepath.Join(t.TempDir(), filepath.Base(last))
	before, torn := all.Count(), false
	for n := len(b); n > len(b)-1500; n -= 7 {
		if err := os.WriteFile(cut, b[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		tail, err := find(append(slices.Clone(log.Files[:len(log.Files)-1]), cut), had, gtid.Set{})
		if err != nil || tail.Transactions > before || tail.Set.Count() != tail.Transactions || !all.Contains(tail.Set) {
			t.Fatalf("log truncated at %d of %d bytes: got %d transactions, %s, %v", n, len(b), tail.Transactions, tail.Set, err)
		}
		before, torn = tail.Transactions, torn || tail.Truncation != ""
	}
	if before == all.Count() || !torn {
		t.Errorf("the full log has %d transactions and the shortest has %d; truncation reported: %t", all.Count(), before, torn)
	}
	// A crash can leave zero bytes after the last event.
	if err := os.WriteFile(cut, append(slices.Clone(b), make([]byte, 4096)...), 0o600); err != nil {
		t.Fatal(err)
	}
	if tail, err := find(append(slices.Clone(log.Files[:len(log.Files)-1]), cut), had, gtid.Set{}); err != nil ||
		!tail.Set.Equal(all) || tail.Truncation == "" {
		t.Errorf("zeros at the end: got %s, truncation %q, %v", tail.Set, tail.Truncation, err)
	}
	if err := os.WriteFile(cut, append([]byte("\xfdbin"), b[4:]...), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := find([]string{first, cut}, had, gtid.Set{}); !errors.Is(err, ErrUnreadable) {
		t.Errorf("an encrypted file: %v", err)
	}
}

// TestBackfill_SkipsTruncatedTransaction truncates the last transaction in the log. The replica
// must receive the complete transactions and no part of the truncated one.
func TestBackfill_SkipsTruncatedTransaction(t *testing.T) {
	p := newServerPair(t, flavor.MariaDB)
	p.primary.Exec(t, "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY, v VARCHAR(200)) ENGINE=InnoDB")
	p.catchUp(t)
	p.stopReceiver(t)
	p.primary.Exec(t, "INSERT INTO app.t VALUES (1, 'whole')")
	whole, rows := p.primary.executedGTIDs(t), p.primary.dataFingerprint(t)
	p.primary.Exec(t, "INSERT INTO app.t VALUES (2, 'torn'), (3, 'torn')")
	p.primary.Kill(t)
	log := p.primary.binaryLog(t)
	dbtest.TruncateLastCommit(t, log.Files[len(log.Files)-1], 10)
	if tail := p.replica.backfillFrom(t, log); tail.Transactions != 1 || !strings.Contains(tail.Truncation, "0-1-") {
		t.Errorf("got %d transactions, truncation: %s", tail.Transactions, tail.Truncation)
	}
	if got := p.replica.dataFingerprint(t); got != rows {
		t.Errorf("the replica's data is\n%s\nwant\n%s", got, rows)
	}
	if got := p.replica.executedGTIDs(t); !whole.Contains(got) || !got.Contains(whole) {
		t.Errorf("the replica has %s, want %s", got, whole)
	}
}

// BenchmarkBackFill measures the transfer of single-row transactions.
func BenchmarkBackFill(b *testing.B) {
	for _, kind := range []string{flavor.MariaDB, flavor.MySQL} {
		for _, n := range []int{100, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", kind, n), func(b *testing.B) {
				for b.Loop() {
					b.StopTimer()
					p := newServerPair(b, kind)
					p.primary.Exec(b, "CREATE DATABASE app",
						"CREATE TABLE app.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(200)) ENGINE=InnoDB")
					p.catchUp(b)
					p.stopReceiver(b)
					for range n {
						p.primary.Exec(b, "INSERT INTO app.t (v) VALUES (REPEAT('x', 100))")
					}
					p.primary.Kill(b)
					b.StartTimer()
					p.replica.backfillFrom(b, p.primary.binaryLog(b))
					b.StopTimer()
					p.replica.Kill(b)
					b.StartTimer()
				}
			})
		}
	}
}

// BenchmarkBigLog transfers a 40 MiB log (1 GiB with BATON_BIG=1) in transactions of 20 MiB, and
// reports the peak memory use of both sides. Each of these events is longer than one protocol
// packet.
func BenchmarkBigLog(b *testing.B) {
	rows := 2
	if os.Getenv("BATON_BIG") != "" {
		rows = 51
	}
	for _, kind := range []string{flavor.MariaDB, flavor.MySQL} {
		b.Run(kind, func(b *testing.B) {
			p := newServerPair(b, kind, "--max-allowed-packet=64M",
				map[string]string{flavor.MariaDB: "--innodb-log-file-size=256M", flavor.MySQL: "--innodb-redo-log-capacity=512M"}[kind])
			p.primary.Exec(b, "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY AUTO_INCREMENT, v LONGBLOB) ENGINE=InnoDB")
			p.catchUp(b)
			p.stopReceiver(b)
			for range rows {
				p.primary.Exec(b, "INSERT INTO app.t (v) VALUES (REPEAT('x', 20 << 20))")
			}
			sum := p.primary.QueryValue(b, "SELECT SUM(CRC32(v)) FROM app.t")
			p.primary.Kill(b)
			var peak uint64
			for b.Loop() {
				peak = max(peak, dbtest.PeakHeapUsage(func() { p.replica.backfillFrom(b, p.primary.binaryLog(b)) }))
			}
			if got := p.replica.QueryValue(b, "SELECT SUM(CRC32(v)) FROM app.t"); got != sum {
				b.Errorf("the replica's checksum is %s, want %s", got, sum)
			}
			b.ReportMetric(float64(peak)/(1<<20), "peak-MiB")
		})
	}
}
