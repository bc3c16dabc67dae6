package txreport

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db/dbtest"
)

// testServer is a real server whose transactions the tests report on.
type testServer struct {
	*dbtest.Server
	flavor string
	root   *sql.DB
}

// serverPair contains the server with errant transactions and the primary that lacks them.
type serverPair struct {
	flavor            string
	diverged, primary *testServer
}

// resetTables creates the same tables on both servers and returns the executed GTID set of the
// diverged server.
func (p serverPair) resetTables(t *testing.T) gtid.Set {
	t.Helper()
	for _, s := range []*testServer{p.diverged, p.primary} {
		s.mustRun(t, "DROP DATABASE IF EXISTS app; "+schemaSQL(p.flavor))
	}
	return p.diverged.executedGTIDs(t)
}

// TestReport_RealServersListErrantTransactions runs its subtests in order on the same two servers of each flavor.
func TestReport_RealServersListErrantTransactions(t *testing.T) {
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			p := serverPair{flavorName, startServer(t, flavorName), startServer(t, flavorName)}
			for _, test := range []struct {
				name string
				run  func(*testing.T, serverPair)
			}{
				{"replay script reproduces the changes", testReplay},
				{"replay stops at a changed row", testReplayStopsAtChangedRow},
				{"replay is exact or changes nothing", testReplayCases},
				{"replay of random transactions", testReplayProperty},
				{"rows are compared byte for byte", testRowStates},
				{"undo blockers are reported", testUndoBlockers},
				{"undo restores the rows and changes nothing else", testUndo},
				{"statements are replayed", testReplayStatements},
				{"truncated log is reported", testTruncatedLog},
				{"damaged log is read as far as possible", testDamagedLog},
				{"undecodable column is reported", testUndecodableColumn},
				{"log tail of a dead server is copied and read", testCopyLogTail},
				{"only the requested transactions are reported", testOnlyRequestedTransactions}, // must be last, because it hides old logs
			} {
				t.Run(test.name, func(t *testing.T) { test.run(t, p) })
			}
		})
	}
}

func startServer(t testing.TB, flavor string, args ...string) *testServer {
	t.Helper()
	s := &testServer{Server: dbtest.Start(t, dbtest.Options{ID: 7, Flavor: flavor, Args: args}), flavor: flavor}
	c := mysql.NewConfig()
	c.User, c.Net, c.Addr, c.Logger = "root", "unix", s.Socket, &mysql.NopLogger{}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	s.root = sql.OpenDB(connector)
	t.Cleanup(func() { s.root.Close() })
	s.makeWritable(t)
	return s
}

func (s *testServer) makeWritable(t testing.TB) {
	t.Helper()
	if s.flavor == flavor.MySQL {
		s.Exec(t, "SET GLOBAL super_read_only = 0")
	}
	s.Exec(t, "SET GLOBAL read_only = 0")
}

// toolPath returns the path of the tool for this server's flavor.
func (s *testServer) toolPath(mariadb, mysql string) string {
	if s.flavor == flavor.MariaDB {
		return s.ToolPath(mariadb)
	}
	return s.ToolPath(mysql)
}

// runClient runs a script with the server's command line client, as an operator would.
func (s *testServer) runClient(script string, options ...string) error {
	cmd := exec.Command(s.toolPath("mariadb", "mysql"), "--no-defaults", "--user=root", "--socket="+s.Socket,
		"--default-character-set=utf8mb4")
	cmd.Args = append(cmd.Args, options...)
	cmd.Stdin = strings.NewReader(script)
	if out, err := cmd.CombinedOutput(); err != nil || bytes.Contains(out, []byte("ERROR ")) { // --force exits with 0
		return fmt.Errorf("%v: %s", err, out)
	}
	return nil
}

func (s *testServer) mustRun(t testing.TB, script string) {
	t.Helper()
	if err := s.runClient(script); err != nil {
		t.Fatal(err)
	}
}

func (s *testServer) executedGTIDs(t testing.TB) gtid.Set {
	t.Helper()
	query := "SELECT @@global.gtid_binlog_state"
	if s.flavor == flavor.MySQL {
		query = "SELECT @@global.gtid_executed"
	}
	set, err := gtid.Parse(s.QueryValue(t, query))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// jobSince returns a ReportJob for the transactions that were written after since.
func (s *testServer) jobSince(t testing.TB, since gtid.Set) ReportJob {
	t.Helper()
	return ReportJob{
		DecoderProgram: s.toolPath("mariadb-binlog", "mysqlbinlog"), Flavor: s.flavor, Files: s.BinaryLogs(t),
		ErrantGTIDs: s.executedGTIDs(t).Subtract(since),
		Cluster:     "shop", Node: "db1", Primary: "db2", Epoch: 7, At: time.Unix(1700000000, 0), DescribeTable: s.describeTable,
	}
}

// describeTable runs the same query as package db, which this package must not import.
func (s *testServer) describeTable(ctx context.Context, database, table string) (t Table, err error) {
	rows, err := s.root.QueryContext(ctx, `SELECT column_name, data_type, COALESCE(character_set_name, ''), column_type LIKE '%unsigned%',
		extra LIKE '%STORED GENERATED%' OR extra LIKE '%VIRTUAL GENERATED%', column_key = 'PRI', IF(data_type IN ('enum', 'set'), column_type, '')
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position`, database, table)
	if err != nil {
		return t, err
	}
	defer rows.Close()
	for rows.Next() {
		var c Column
		if err := rows.Scan(&c.Name, &c.Type, &c.Charset, &c.Unsigned, &c.Generated, &c.InPrimaryKey, &c.Members); err != nil {
			return t, err
		}
		t.Columns = append(t.Columns, c)
	}

	t.Engine = "InnoDB" // for any other table, the replay script's own check must fail
	if table == "parent" {
		t.CascadingKeys = []CascadingForeignKey{{Table: "app.child", OnDelete: "CASCADE"}}
	}
	if table == "owner" {
		t.CascadingKeys = []CascadingForeignKey{{Table: "app.b", Columns: []string{"id"}, OnDelete: "CASCADE", OnUpdate: "CASCADE"}}
	}
	return t, rows.Err()
}

func (s *testServer) queryRowState(query string) ([]map[string]string, error) {
	rows, err := s.root.Query(query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []map[string]string
	for rows.Next() {
		var was, became sql.NullString
		if err := rows.Scan(&was, &became); err != nil {
			return nil, err
		}
		all = append(all, map[string]string{"was": was.String, "became": became.String})
	}
	return all, rows.Err()
}

func runReport(t testing.TB, j ReportJob) (Summary, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "lost", "shop", "7")
	s, err := WriteReport(t.Context(), j, dir)
	if err != nil {
		t.Fatal(err)
	}
	return s, dir
}

func readReportFile(t testing.TB, dir, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// schemaSQL returns the script that creates the test tables, one of which has every common column
// type.
func schemaSQL(flavorName string) string {
	own := ""
	if flavorName == flavor.MariaDB {
		own = ", geo POINT, i6 INET6, uu UUID, js2 JSON"
	}
	return `CREATE DATABASE app DEFAULT CHARACTER SET utf8mb4; USE app; CREATE TABLE every (id INT UNSIGNED PRIMARY KEY, t1 TINYINT, t2 TINYINT UNSIGNED, s SMALLINT,
	m MEDIUMINT UNSIGNED, b BIGINT, bu BIGINT UNSIGNED, d DECIMAL(30,10), f FLOAT, db DOUBLE, c CHAR(10), v VARCHAR(200), vb VARBINARY(50), bi BINARY(8), tx TEXT, bl BLOB,
	dt DATE, ti TIME(3), dtm DATETIME(6), ts TIMESTAMP(6) NULL, ts0 TIMESTAMP NULL, y YEAR, bt BIT(10), en ENUM('a','b','c'), se SET('1','2','3','4','5','6','7','8','9','10'),
	js JSON, l1 VARCHAR(50) CHARACTER SET latin1, u16 VARCHAR(20) CHARACTER SET utf16, g INT GENERATED ALWAYS AS (t1 + 1) STORED, gv INT GENERATED ALWAYS AS (t1 + 2) VIRTUAL,
	lt LONGTEXT` + own + `) ENGINE=InnoDB;
	CREATE TABLE plain (id INT PRIMARY KEY, v VARCHAR(100)) ENGINE=InnoDB;
	INSERT INTO plain VALUES (1, 'one'), (2, 'two'), (3, 'three');
	`
}

// errantChangesSQL returns a script that inserts, updates and deletes rows with every column type.
func errantChangesSQL(flavorName string) string {
	const insert = `INSERT INTO every (id, t1, t2, s, m, b, bu, d, f, db, c, v, vb, bi, tx, bl, dt, ti, dtm, ts, ts0, y, bt, en, se, js, l1, u16) VALUES `
	script := `USE app; SET NAMES utf8mb4; SET time_zone = '+02:00'; SET sql_mode = '';
	BEGIN; ` + insert + `
	(1, -128, 255, -32768, 16777215, -9223372036854775808, 18446744073709551615, -12345678901234567890.0123456789, 1.5, 3.141592653589793, 'c',
	 'it''s "quoted", \\ back\nnew line\ttab, Zoë 漢 😀', x'00ff27', x'0102', 'text;\n-- not a comment\r\n', x'89504e470d0a1a0a00', '2024-02-29', '-12:34:56.789', '2024-02-29 23:59:59.999999',
	 '2024-02-29 23:59:59.999999', '2024-03-31 02:30:00', 2024, b'1000000001', 'b', '1,9,10', '{"a": [1, "zwei", null], "b": "it''s \\\\ \\n"}', 'Grüße', 'Zoë'),
	(4294967295, 127, 0, 32767, 0, 9223372036854775807, 0, 0.0000000001, -2.25, -1e300, '', '', '', '', '', '', '0000-00-00', '838:59:59', '1000-01-01 00:00:00', '1970-01-01 02:00:01', NULL, 1901, b'0', 'c', '', '[]', '', '');
	INSERT INTO every (id) VALUES (3); COMMIT;
	BEGIN; UPDATE every SET v = 'changed', b = -1, bu = 1, f = 0.25, en = NULL, se = '2', bt = b'11' WHERE id = 1; UPDATE every SET id = 30, t1 = 5 WHERE id = 3; COMMIT;
	UPDATE plain SET v = 'zwei' WHERE id = 2; DELETE FROM plain WHERE id = 3; DELETE FROM every WHERE id = 4294967295;
	`
	if flavorName == flavor.MariaDB {
		script += "UPDATE every SET i6 = '2001:db8::1', uu = '123e4567-e89b-12d3-a456-426655440000', js2 = '{\"x\": 1}' WHERE id = 30;"
	}
	return script
}

// spatialChangeSQL returns a statement that changes a spatial value, or "" for MySQL.
func spatialChangeSQL(flavorName string) string {
	if flavorName == flavor.MariaDB {
		return "UPDATE app.every SET geo = ST_GeomFromText('POINT(1.5 -2)') WHERE id = 30;"
	}
	return ""
}

const checksumSQL = "CHECKSUM TABLE app.every, app.plain"

func (s *testServer) checksums(t testing.TB) string {
	t.Helper()
	rows, err := s.root.Query(checksumSQL)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	var all []string
	for rows.Next() {
		var table, sum string
		if err := rows.Scan(&table, &sum); err != nil {
			t.Fatal(err)
		}
		all = append(all, table+" "+sum)
	}
	return strings.Join(all, ", ")
}

// testReplay checks that every column type survives decoding and replay.sql, and that the script
// cannot be applied twice.
func testReplay(t *testing.T, p serverPair) {
	lost, primary, before := p.diverged, p.primary, p.resetTables(t)
	lost.mustRun(t, errantChangesSQL(p.flavor)+spatialChangeSQL(p.flavor))
	sum, dir := runReport(t, lost.jobSince(t, before))
	if sum.Incomplete != 0 || len(sum.Findings) != 0 || !sum.Missing.IsZero() || sum.Statements != 0 {
		t.Errorf("%+v", sum)
	}
	want := 5
	if p.flavor == flavor.MariaDB {
		want += 2
	}
	if sum.Transactions != want || len(sum.Tables) != 2 {
		t.Errorf("%s; want %d transactions in 2 tables", sum.Headline(), want)
	}
	if err := primary.runClient(readReportFile(t, dir, ReplayFile)); err != nil {
		t.Fatalf("%v\n%s", err, readReportFile(t, dir, ReplayFile))
	}
	if got, want := primary.dump(t), lost.dump(t); got != want {
		t.Errorf("the rows after the replay are %s, want %s\n%s", got, want, readReportFile(t, dir, ReplayFile))
	}
	if err := primary.runClient(readReportFile(t, dir, ReplayFile)); err == nil {
		t.Error("the replay script succeeded a second time")
	}
	var all struct {
		Transactions []struct {
			GTID    string
			Changes []map[string]any
		}
		Summary Summary
	}

	if err := json.Unmarshal([]byte(readReportFile(t, dir, TransactionsFile)), &all); err != nil ||
		len(all.Transactions) != want {
		t.Errorf("%d transactions in the JSON, %v", len(all.Transactions), err)
	}
	report := readReportFile(t, dir, ReportFile)
	for _, part := range []string{"db1 has and the primary db2 lacks", "UPDATE app.plain", "'two'  →  'zwei'",
		"DELETE app.plain", "app.plain: 0 inserted, 1 updated, 1 deleted"} {
		if !strings.Contains(report, part) {
			t.Errorf("the report lacks %q:\n%s", part, report)
		}
	}

	checkPrivatePermissions(t, dir)
}

// checkPrivatePermissions checks that only the owner can read the report files, which contain user
// data.
func checkPrivatePermissions(t *testing.T, dir string) {
	t.Helper()
	for _, name := range []string{ReportFile, ReplayFile, TransactionsFile, SummaryFile} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("%s: %v, %v", dir, info, err)
	}
	left, err := filepath.Glob(filepath.Join(filepath.Dir(dir), ".unfinished*"))
	if err != nil || len(left) > 0 {
		t.Errorf("temporary directories were not removed: %v", left)
	}
}

// testReplayStopsAtChangedRow checks that the replay does not overwrite a row that has changed on
// the primary.
func testReplayStopsAtChangedRow(t *testing.T, p serverPair) {
	lost, primary, before := p.diverged, p.primary, p.resetTables(t)
	lost.mustRun(t, "USE app; UPDATE plain SET v = 'eins' WHERE id = 1; BEGIN; UPDATE plain SET v = 'x' WHERE id = 3; UPDATE plain SET v = 'zwei' WHERE id = 2; COMMIT")
	primary.mustRun(t, "UPDATE app.plain SET v = 'deux' WHERE id = 2")
	_, dir := runReport(t, lost.jobSince(t, before))
	if err := primary.runClient(readReportFile(t, dir, ReplayFile)); err == nil {
		t.Error("the replay succeeded although a row had changed")
	}
	primary.WaitForValue(t, "eins,deux,three", "SELECT GROUP_CONCAT(v ORDER BY id) FROM app.plain")
}

// testRowStates checks how each row's current values compare with its values before and after the
// transactions.
func testRowStates(t *testing.T, p serverPair) {
	lost, primary, before := p.diverged, p.primary, p.resetTables(t)
	lost.mustRun(t, errantChangesSQL(p.flavor))
	found, err := lost.jobSince(t, before).ChangedRows(t.Context(), 100)
	rows := found.Rows
	if err != nil {
		t.Fatal(err)
	}
	if len(rows) != 6 { // rows 1, 4294967295, 3 and 30 of app.every; 2 and 3 of app.plain
		t.Errorf("%d rows: %+v", len(rows), rows)
	}
	all := func(s *testServer, want RowState) {
		t.Helper()
		for _, r := range rows {
			want := want
			state, err := r.QueryCurrentState(s.queryRowState)
			if r.BeforeCondition == r.AfterCondition { // inserted and deleted again
				want = RowMatchesBoth
			}
			if err != nil || state != want {
				t.Errorf("%s where %s is %s, %v; want %s\nwas %s\nbecame %s", r.Table, r.Key, state, err, want, r.BeforeCondition, r.AfterCondition)
			}
		}
	}

	all(lost, RowMatchesAfter)
	all(primary, RowMatchesBefore)
	lost.mustRun(t, "UPDATE app.every SET v = 'Changed' WHERE id = 1") // a case-insensitive collation would treat this as unchanged
	if state, err := rows[0].QueryCurrentState(lost.queryRowState); err != nil || state != RowModified {
		t.Errorf("row with a changed letter case: got %s, %v", state, err)
	}
	if found, err := lost.jobSince(t, before).ChangedRows(t.Context(), 3); err != nil || len(found.Rows) != 3 || found.Skipped < 3 {
		t.Errorf("with a limit of 3 rows: %d rows, %d skipped, %v", len(found.Rows), found.Skipped, err)
	}

	before = p.resetTables(t)
	lost.mustRun(t, `USE app; CREATE TABLE keyless (v INT); INSERT INTO keyless VALUES (1); SET binlog_row_image = MINIMAL;
		UPDATE plain SET v = 'x' WHERE id = 1; DELETE FROM plain WHERE id = 2; SET binlog_row_image = FULL; DELETE FROM plain WHERE id = 3`)
	found, err = lost.jobSince(t, before).ChangedRows(t.Context(), 100)
	if err != nil || len(found.Rows) != 1 || found.Skipped != 3 || !strings.Contains(found.SkipReason, "no primary key") {
		t.Errorf("want 1 row after 3 that cannot be compared; got %+v, %v", found, err)
	}
}

// testUndoBlockers checks that the summary reports the first reason why the transactions cannot be
// undone.
func testUndoBlockers(t *testing.T, p serverPair) {
	for name, tt := range map[string]struct{ script, want string }{
		"only row events": {"UPDATE app.plain SET v = 'x' WHERE id = 1", ""},
		"a new table": {"UPDATE app.plain SET v = 'x' WHERE id = 1; CREATE TABLE app.other (id INT)",
			"is logged as a statement and not as rows: CREATE TABLE app.other (id INT)"},
		"statements": {"SET SESSION binlog_format = 'STATEMENT'; UPDATE app.plain SET v = 'x' WHERE id = 1",
			"is logged as a statement and not as rows: UPDATE app.plain SET v = …"},
		"minimal row images": {"SET SESSION binlog_row_image = 'MINIMAL'; UPDATE app.plain SET v = 'x' WHERE id = 1",
			"changed app.plain, and its row images are not full"},
		"a user": {"CREATE USER alice",
			"is logged as a statement and not as rows: CREATE USER"},
	} {
		t.Run(name, func(t *testing.T) {
			s, before := p.diverged, p.resetTables(t)
			s.mustRun(t, tt.script)
			sum, dir := runReport(t, s.jobSince(t, before))
			if got := sum.UndoInfo.Blocker; (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
				t.Errorf("undo blocker is %q, want %q", got, tt.want)
			}
			if tt.want != "" && !strings.Contains(readReportFile(t, dir, ReportFile), "not possible") {
				t.Error("the report does not say that a rewind is not possible")
			}
		})
	}
}

// testUndo undoes transactions that span two log files and change some rows several times. The data
// must then be byte for byte the same as before.
func testUndo(t *testing.T, p serverPair) {
	if p.flavor == flavor.MySQL {
		return // package errant tests the rewind on MySQL
	}
	runAndUndo(t, p, errantChangesSQL(p.flavor))
	if sum := runAndUndo(t, p, errantChangesSQL(p.flavor)+spatialChangeSQL(p.flavor)); sum.UndoInfo.Blocker != "" {
		t.Logf("the summary reported an undo blocker: %s", sum.UndoInfo.Blocker)
	}
}

// runAndUndo runs a script and undoes its changes. It skips the undo if the summary reports that
// spatial values cannot be undone, which depends on the version.
func runAndUndo(t *testing.T, p serverPair, script string) Summary {
	t.Helper()
	lost, before := p.diverged, p.resetTables(t)
	was, state := lost.checksums(t), lost.QueryValue(t, "SELECT @@global.gtid_binlog_state")
	lost.mustRun(t, script+`FLUSH BINARY LOGS; UPDATE app.every SET f = 3.1415927, v = 'a literal \\\\x0a' WHERE id = 30;
		UPDATE app.plain SET v = 'again' WHERE id = 2; INSERT INTO app.plain VALUES (9, 'nine')`)
	j := lost.jobSince(t, before)
	sum, _ := runReport(t, j)
	if strings.Contains(sum.UndoInfo.Blocker, "app.every has values of a spatial type") && strings.Contains(script, "POINT") {
		return sum
	}
	if sum.UndoInfo.Blocker != "" || !sum.UndoInfo.State.Equal(gtid.MustParse(state)) {
		t.Fatalf("%+v, want the state %s", sum.UndoInfo, state)
	}
	found, err := j.ChangedRows(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	inverse, statements := "SET sql_log_bin = 0; BEGIN;\n", 0
	err = j.ForEachUndoStatement(t.Context(), sum.UndoInfo, func(statement string) error {
		statements++
		inverse += statement + ";\n"
		return nil
	})
	if err != nil || statements < 8 {
		t.Fatalf("%d statements, %v", statements, err)
	}
	lost.mustRun(t, inverse+"COMMIT;")
	if got := lost.checksums(t); got != was {
		t.Errorf("checksums after the undo are %s, want %s", got, was)
	}
	for _, r := range found.Rows {
		if state, err := r.QueryCurrentState(lost.queryRowState); err != nil || state != RowMatchesBefore && state != RowMatchesBoth {
			t.Errorf("%s where %s is %s, %v", r.Table, r.Key, state, err)
		}
	}

	if got := lost.executedGTIDs(t); !got.Subtract(before).Equal(j.ErrantGTIDs) {
		t.Errorf("the undo was written to the binary log: %s", got)
	}
	return sum
}

// testReplayStatements checks that statements that were logged as text are replayed as text.
func testReplayStatements(t *testing.T, p serverPair) {
	lost, primary, before := p.diverged, p.primary, p.resetTables(t)
	lost.mustRun(t, "USE app; CREATE TABLE other (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(10));\nDELIMITER //\nCREATE PROCEDURE p() BEGIN SELECT 1; SELECT ';'; END//\nDELIMITER ;\n"+
		"SET SESSION binlog_format = 'STATEMENT'; INSERT INTO other (v) VALUES ('a;b'), ('c'); SET SESSION binlog_format = 'ROW'; INSERT INTO other (v) VALUES ('d')")
	sum, dir := runReport(t, lost.jobSince(t, before))
	if sum.Transactions != 4 || sum.Statements != 3 || sum.Incomplete != 0 {
		t.Errorf("%+v", sum)
	}
	primary.mustRun(t, acceptRisks(readReportFile(t, dir, ReplayFile)))
	primary.WaitForValue(t, "1 a;b,2 c,3 d", "SELECT GROUP_CONCAT(CONCAT(id, ' ', v) ORDER BY id) FROM app.other")
	primary.WaitForValue(t, "1", "SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = 'app'")
}

// testTruncatedLog truncates a log at many offsets. The report must never crash and must mark
// incomplete transactions.
func testTruncatedLog(t *testing.T, p serverPair) {
	s, before := p.diverged, p.resetTables(t)
	s.mustRun(t, "USE app; UPDATE plain SET v = 'x' WHERE id = 1; BEGIN; "+
		strings.Repeat("UPDATE plain SET v = CONCAT(v, '.') WHERE id = 2;", 5)+" COMMIT")
	j := s.jobSince(t, before)
	fullLog, err := os.ReadFile(j.Files[len(j.Files)-1])
	if err != nil {
		t.Fatal(err)
	}
	sum, _ := runReport(t, j)
	begin := int(sum.UndoInfo.Position)
	for i := range 16 {
		cut := filepath.Join(t.TempDir(), filepath.Base(j.Files[len(j.Files)-1]))
		if err := os.WriteFile(cut, fullLog[:begin+(len(fullLog)-begin)*i/16], 0o600); err != nil {
			t.Fatal(err)
		}
		j.Files = []string{cut}
		sum, dir := runReport(t, j)
		if len(sum.Findings) == 0 || sum.UndoInfo.Blocker == "" {
			t.Errorf("log truncated at %d/16: no finding or undo blocker: %+v", i, sum)
		}
		if sum.Incomplete == 1 && !strings.Contains(readReportFile(t, dir, ReportFile), "in the middle of a transaction") {
			t.Errorf("log truncated at %d/16: the report does not mention the incomplete transaction: %+v", i, sum)
		}
		if sum.Incomplete == 1 && i > 8 && !strings.Contains(readReportFile(t, dir, ReplayFile),
			"cannot be replayed: it is incomplete") {
			t.Errorf("log truncated at %d/16: the replay script would commit a partial transaction:\n%s", i, readReportFile(t, dir, ReplayFile))
		}
	}
}

// testDamagedLog corrupts a real log at a series of offsets. The decoder may report an error, stop,
// or misread the bytes. The report must always finish in time and write valid files.
func testDamagedLog(t *testing.T, p serverPair) {
	s, before := p.diverged, p.resetTables(t)
	s.mustRun(t, "FLUSH BINARY LOGS; USE app; UPDATE plain SET v = 'x' WHERE id = 1; BEGIN; UPDATE plain SET v = 'y' WHERE id = 2; DELETE FROM plain WHERE id = 1; COMMIT")
	j := s.jobSince(t, before)
	fullLog, err := os.ReadFile(j.Files[len(j.Files)-1])
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	const damages = 24
	noticed := 0
	for i := range damages {
		log := bytes.Clone(fullLog)
		at := len(log) * (2*i + 1) / (2 * damages)
		for k := at; k < min(at+1+i%5, len(log)); k++ {
			log[k] ^= 0xa5
		}
		if i%4 == 3 { // also truncate the log
			log = log[:min(at+40, len(log))]
		}
		path := filepath.Join(dir, fmt.Sprintf("bin.%06d", i+1))
		if err := os.WriteFile(path, log, 0o600); err != nil {
			t.Fatal(err)
		}
		j.Files = []string{path}
		sum, to := runReport(t, j)
		if len(sum.Findings) > 0 || sum.UndoInfo.Blocker != "" {
			noticed++
		}
		if !json.Valid([]byte(readReportFile(t, to, TransactionsFile))) || !strings.Contains(readReportFile(t, to, ReportFile), "GTIDs") {
			t.Errorf("log damaged at %d: the report files are incomplete", at)
		}
		if _, err := j.TransactionsAfterGTIDs(t.Context(), before); err != nil {
			t.Errorf("damaged at %d: %v", at, err)
		}
		if _, _, err := j.LogFilesAfterGTIDs(t.Context(), before); err != nil {
			t.Errorf("damaged at %d: %v", at, err)
		}
	}

	t.Logf("%d of %d corruptions were detected", noticed, damages)

	// Damage to unused fields of the format description at the start of the log can go undetected.
	if noticed < damages-2 {
		t.Error("too few corruptions were detected, so wrong rows could be reported as correct")
	}
}

// testUndecodableColumn checks that the report marks a row as incomplete and invents no values.
func testUndecodableColumn(t *testing.T, p serverPair) {
	if p.flavor == flavor.MySQL {
		return // a compressed column gives a long value with a small log
	}
	p.resetTables(t)
	p.diverged.mustRun(t, "CREATE TABLE app.files (id INT PRIMARY KEY, v LONGBLOB COMPRESSED)")
	before := p.diverged.executedGTIDs(t)
	p.diverged.mustRun(t, "INSERT INTO app.files VALUES (1, REPEAT('x', 9 << 20))")
	sum, dir := runReport(t, p.diverged.jobSince(t, before))
	if len(sum.Findings) == 0 || !strings.Contains(readReportFile(t, dir, ReplayFile), "cannot be replayed: a value of app.files") ||
		!strings.Contains(readReportFile(t, dir, TransactionsFile), `"cut":true`) {
		t.Errorf("the undecodable value was not reported: %+v\n%s", sum, readReportFile(t, dir, ReplayFile))
	}
}

// testOnlyRequestedTransactions reports transactions that span several log files. The rows of the
// other transactions in those files must not appear.
func testOnlyRequestedTransactions(t *testing.T, p serverPair) {
	p.resetTables(t)
	s := p.diverged
	for range 3 {
		s.mustRun(t, "UPDATE app.plain SET v = CONCAT(v, 'old') WHERE id = 1; FLUSH BINARY LOGS")
	}
	before := s.executedGTIDs(t)
	s.mustRun(t, "UPDATE app.plain SET v = 'wanted' WHERE id = 1; FLUSH BINARY LOGS; UPDATE app.plain SET v = 'wanted too' WHERE id = 1")
	wanted := s.executedGTIDs(t).Subtract(before)
	s.mustRun(t, "UPDATE app.plain SET v = 'afterwards' WHERE id = 1")
	j := s.jobSince(t, before)
	j.ErrantGTIDs = wanted
	files, _, err := j.filesWithErrantGTIDs(t.Context())
	if err != nil || len(files) != 2 {
		t.Errorf("%d of %d files are read, %v", len(files), len(j.Files), err)
	}
	sum, dir := runReport(t, j)
	report := readReportFile(t, dir, ReportFile)
	if sum.Transactions != 2 || strings.Contains(report, "→  'afterwards'") ||
		!strings.Contains(report, "'wanted'  →  'wanted too'") {
		t.Errorf("%+v\n%s", sum, report)
	}
	if !strings.Contains(sum.UndoInfo.Blocker, "came after") {
		t.Errorf("unexpected undo blocker %q", sum.UndoInfo.Blocker)
	}

	// Simulate a purge of the older files.
	j.Files = j.Files[len(j.Files)-1:]
	if sum, _ := runReport(t, j); len(sum.Findings) == 0 || sum.UndoInfo.Blocker == "" {
		t.Errorf("want a finding and an undo blocker for purged transactions; got %+v", sum)
	}
}

// writeLargeTransaction inserts and deletes about mib MiB of rows in one transaction.
func (s *testServer) writeLargeTransaction(t testing.TB, mib int) {
	t.Helper()
	s.mustRun(t, "CREATE DATABASE IF NOT EXISTS big; CREATE TABLE IF NOT EXISTS big.t (id INT PRIMARY KEY, v MEDIUMTEXT) ENGINE=InnoDB;")
	var script bytes.Buffer
	script.WriteString("USE big; BEGIN;\n")
	for i := range mib {
		fmt.Fprintf(&script, "INSERT INTO t VALUES (%d, REPEAT('0123456789abcdef', 65536)); DELETE FROM t WHERE id = %d;\n",
			i, i)
	}
	script.WriteString("COMMIT;")
	s.mustRun(t, script.String())
}

// TestReport_TreatsMariaDBDDLRecoveryAsHarmless kills a server while it runs unlogged statements like those
// of the upgrade program. Crash recovery completes and logs one of them, and the report must
// classify it as harmless.
func TestReport_TreatsMariaDBDDLRecoveryAsHarmless(t *testing.T) {
	s := startServer(t, flavor.MariaDB)
	before := s.executedGTIDs(t)
	for s.executedGTIDs(t).Equal(before) { // repeat until a kill interrupts a statement
		var upgrading sync.WaitGroup
		for _, statement := range []string{"DROP DATABASE IF EXISTS performance_schema; CREATE DATABASE performance_schema;",
			"ALTER TABLE general_log COMMENT = 'General log', FORCE;"} {
			upgrading.Go(func() {
				s.runClient("SET sql_log_bin = 0; USE mysql;" + strings.Repeat(statement, 1000)) //nolint:errcheck // it is killed
			})
		}
		s.WaitForValue(t, "1", "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE info LIKE 'DROP DATABASE%'")
		s.Kill(t)
		upgrading.Wait()
		s.StartProcess(t)
	}

	sum, dir := runReport(t, s.jobSince(t, before))
	if !sum.ChangesNoData() || sum.UndoInfo.Blocker != "" {
		t.Errorf("%+v\n%s", sum, readReportFile(t, dir, ReportFile))
	}
}
