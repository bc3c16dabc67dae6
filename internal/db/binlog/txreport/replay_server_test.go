package txreport

import (
	"cmp"
	"database/sql"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/binlog"
)

// acceptRisks edits a replay script as an operator who has reviewed it.
func acceptRisks(script string) string {
	return strings.ReplaceAll(script, "SET @baton_accept = 0;", "SET @baton_accept = 1;")
}

// dump returns the ordered rows of all tables. It uses the binary protocol, which does not round FLOAT.
func (s *testServer) dump(t *testing.T) string {
	t.Helper()
	var lines []string
	for table := range strings.SplitSeq(s.QueryValue(t, "SELECT GROUP_CONCAT(table_name) FROM information_schema.tables WHERE table_schema = 'app'"), ",") {
		lines = append(lines, table)
		rows, err := s.root.Query("SELECT * FROM app."+table+" WHERE ?", 1)
		if err != nil {
			t.Fatal(err)
		}
		columns, _ := rows.Columns()
		for rows.Next() {
			values := make([]any, len(columns))
			for i := range values {
				values[i] = new(sql.NullString)
			}
			if err := rows.Scan(values...); err != nil {
				t.Fatal(err)
			}
			line := table
			for _, v := range values {
				line += fmt.Sprintf(" %q", fmt.Sprint(v))
			}
			lines = append(lines, line)
		}
		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// diverge creates tables on both servers, runs the lost statements on one, and returns their job and
// replay script.
func (p serverPair) diverge(t *testing.T, tables, lost string) (ReportJob, string) {
	t.Helper()
	for _, s := range []*testServer{p.diverged, p.primary} {
		s.mustRun(t, "DROP DATABASE IF EXISTS app; CREATE DATABASE app CHARACTER SET utf8mb4; USE app; SET sql_mode = '', timestamp = 1700000000; "+tables)
	}
	before := p.diverged.executedGTIDs(t)
	p.diverged.mustRun(t, "FLUSH BINARY LOGS; USE app; SET sql_mode = ''; "+lost)
	j := p.diverged.jobSince(t, before)
	_, dir := runReport(t, j)
	return j, readReportFile(t, dir, ReplayFile)
}

func (p serverPair) checkReplayIsExact(t *testing.T, script string) {
	t.Helper()
	if err := p.primary.runClient(script, "--binary-mode"); err != nil {
		t.Fatalf("%.3000v", err)
	}
	if got, want := p.primary.dump(t), p.diverged.dump(t); got != want {
		t.Fatalf("after the replay:\n%.3000s\nwant:\n%.3000s", got, want)
	}
}

func (p serverPair) checkReplayIsRefused(t *testing.T, script, why string, options ...string) {
	t.Helper()
	want, gtids := p.primary.dump(t), p.primary.executedGTIDs(t)
	for _, option := range []string{"--skip-force", "--force"} {
		err := p.primary.runClient(script, append(options, option)...)
		if err == nil || !regexp.MustCompile("ERROR .*"+why).MatchString(err.Error()) {
			t.Errorf("%s: got %.1000v, want the error %q", option, err, why)
		}
		if got := p.primary.dump(t); got != want || !p.primary.executedGTIDs(t).Equal(gtids) {
			t.Fatalf("%s: the failed replay left:\n%.3000s\nwant no new GTID and:\n%.3000s", option, got, want)
		}
	}
}

func testReplayCases(t *testing.T, p serverPair) {
	const (
		accounts = "CREATE TABLE a (id INT PRIMARY KEY, cents INT, name VARCHAR(9)); INSERT INTO a VALUES (1, 500, 'x'), (2, 500, 'y'); "
		debit    = "BEGIN; UPDATE a SET cents = 400 WHERE id = 1; "
		transfer = debit + "UPDATE a SET cents = 600 WHERE id = 2; COMMIT; "
		insert   = debit + "INSERT INTO b VALUES ('x'); COMMIT"
		child    = "ALTER TABLE a ADD KEY (cents); CREATE TABLE b (p INT); INSERT INTO b VALUES (2); "
		addKey   = "ALTER TABLE b ADD FOREIGN KEY (p) REFERENCES a (id) "
	)
	for name, tt := range map[string]struct{ only, tables, lost, later, refused string }{
		"savepoint":                    {lost: debit + "SAVEPOINT s; DELETE FROM a; COMMIT"},
		"identical rows without a key": {tables: "CREATE TABLE b (v CHAR(1))", lost: "INSERT INTO b VALUES ('x'), ('x'), ('X'); DELETE FROM b WHERE HEX(v) = '58'"},
		"session settings":             {lost: `SET sql_mode = ANSI_QUOTES; CREATE TABLE "b" (v INT); CREATE TABLE "c" (v INT); INSERT INTO c VALUES (1)`},
		"partitions":                   {tables: "ALTER TABLE a PARTITION BY HASH (id) PARTITIONS 2", lost: "UPDATE a SET id = id + 5"},

		"transactions after a conflict": {lost: transfer + "INSERT INTO a VALUES (3, 0, ''); CREATE TABLE b (v INT); CREATE USER bob; DROP USER bob",
			later: "UPDATE a SET name = 'Y' WHERE id = 2", refused: "a row of app.a has changed"},
		"conflict after a savepoint": {lost: debit + "SAVEPOINT s; DELETE FROM a; COMMIT", later: "UPDATE a SET name = 'y ' WHERE id = 2", refused: "has changed"},
		"duplicate key":              {lost: debit + "INSERT INTO a VALUES (3, 0, ''); COMMIT", later: "INSERT INTO a VALUES (3, 0, '')", refused: "Duplicate entry"},
		"minimal image":              {lost: "SET binlog_row_image = MINIMAL; " + transfer, later: "UPDATE a SET cents = 9500", refused: "binlog_row_image"},
		"statement":                  {lost: "SET binlog_format = STATEMENT; " + transfer, refused: "logged as text"},
		"TRUNCATE":                   {lost: "TRUNCATE a", refused: "logged as text"},
		"CREATE SELECT":              {lost: "CREATE TABLE b SELECT * FROM a", refused: "atomically"},
		"XA":                         {lost: "XA START 'x'; DELETE FROM a; XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'", refused: "XA transaction"},
		"MyISAM":                     {lost: transfer, later: "ALTER TABLE a ENGINE = MyISAM", refused: "InnoDB"},
		"new column":                 {lost: "DELETE FROM a", later: "ALTER TABLE a ADD v INT", refused: "columns of app.a"},
		"other ENUM members":         {tables: "CREATE TABLE b (v ENUM('x', 'y'))", lost: insert, later: "ALTER TABLE b MODIFY v ENUM('y', 'x')", refused: "columns of app.b"},
		"replica":                    {lost: transfer, later: "SET GLOBAL read_only = 1", refused: "on the primary"},
		"cascade": {tables: "CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (1); CREATE TABLE child (p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
			lost: "DELETE FROM parent", later: "INSERT INTO child VALUES (1)", refused: "cascading"},
		"new ON DELETE action":  {tables: child, lost: debit + "DELETE FROM a; COMMIT", later: addKey + "ON DELETE CASCADE", refused: "new cascading"},
		"new ON UPDATE action":  {tables: child, lost: "UPDATE a SET id = id + 5", later: addKey + "ON UPDATE SET NULL", refused: "new cascading"},
		"new unaffected action": {tables: child, lost: transfer, later: addKey + "ON DELETE CASCADE ON UPDATE CASCADE"},
		"deleted parent": {tables: "CREATE TABLE b (p INT, FOREIGN KEY (p) REFERENCES a (id))", lost: debit + "INSERT INTO b VALUES (2); COMMIT",
			later: "DELETE FROM a WHERE id = 2", refused: "foreign key"},
		"partial JSON": {only: flavor.MySQL, tables: "CREATE TABLE b (j JSON); INSERT INTO b VALUES (JSON_ARRAY(1, REPEAT('x', 99)))",
			lost: "SET binlog_row_value_options = PARTIAL_JSON; " + debit + "UPDATE b SET j = JSON_SET(j, '$[0]', 2); COMMIT", refused: "not logged completely"},
		"system versioning": {only: flavor.MariaDB, tables: "CREATE TABLE b (v TEXT) WITH SYSTEM VERSIONING", lost: insert, refused: "cannot be replayed"},
		"sequence":          {only: flavor.MariaDB, tables: "CREATE SEQUENCE b", lost: "DO NEXTVAL(b)", later: "DO SETVAL(b, 5000)", refused: "InnoDB"},
	} {
		if cmp.Or(tt.only, p.flavor) != p.flavor || name == "partial JSON" && p.isMySQL57(t) || name == "CREATE SELECT" && p.isMySQL57(t) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			defer p.primary.makeWritable(t)
			_, script := p.diverge(t, accounts+tt.tables, tt.lost)
			p.primary.mustRun(t, "USE app; "+tt.later)
			if tt.refused == "" {
				p.checkReplayIsExact(t, script) // a second run must fail
			}
			p.checkReplayIsRefused(t, script, tt.refused)
		})
	}

	t.Run("accepted cascade", func(t *testing.T) {
		_, script := p.diverge(t, accounts+child+addKey+"ON DELETE CASCADE ON UPDATE CASCADE; RENAME TABLE a TO owner", "UPDATE owner SET id = id + 5; DELETE FROM owner")
		p.checkReplayIsExact(t, acceptRisks(script))
	})

	_, script := p.diverge(t, accounts, transfer)
	t.Run("interrupted", func(t *testing.T) {
		second := strings.LastIndex(script, "-- UPDATE")
		p.checkReplayIsRefused(t, script[:second]+"connect;\n"+script[second:], "format description", "--loose-commands")
		p.checkReplayIsRefused(t, script[:second]+script[strings.LastIndex(script, "SET timestamp"):], "failed or was skipped")
	})
	// The former primary would skip events with its own server ID.
	t.Run("logged with the server ID of the primary", func(t *testing.T) {
		p.primary.mustRun(t, "SET GLOBAL server_id = 8")
		p.primary.mustRun(t, "FLUSH BINARY LOGS")
		p.checkReplayIsExact(t, script)
		logs := p.primary.BinaryLogs(t)
		log, err := os.ReadFile(logs[len(logs)-1])
		if err != nil {
			t.Fatal(err)
		}
		rowEvents := 0
		for log = log[len(binlog.Magic):]; len(log) > 0; log = log[binlog.ParseHeader(log).Length:] {
			if h := binlog.ParseHeader(log); h.ServerID != 8 {
				t.Errorf("got the event %+v", h)
			} else if h.Kind.HasDecodableRows() {
				rowEvents++
			}
		}
		if rowEvents != 2 {
			t.Errorf("got %d row events, want 2", rowEvents)
		}
	})
}

func (p serverPair) isMySQL57(t *testing.T) bool {
	return flavor.IsMySQL57(p.primary.QueryValue(t, "SELECT VERSION()"))
}
