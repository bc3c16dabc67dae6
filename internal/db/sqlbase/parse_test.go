package sqlbase

import (
	"slices"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/db"
)

func TestEffectiveRestartOptions_ParsesServerOptions(t *testing.T) {
	for name, tt := range map[string]struct {
		args []string
		want db.RestartOptions
	}{
		"no options: writable, and replication starts": {nil, db.RestartOptions{}},
		"names with underscores": {[]string{"--read_only", "--skip_slave_start"},
			db.RestartOptions{ReadOnly: true, SkipReplicaStart: true}},
		"with values": {[]string{"--read-only=ON", "--skip-slave-start=1"},
			db.RestartOptions{ReadOnly: true, SkipReplicaStart: true}},
		"the last one wins":               {[]string{"--read-only=1", "--read-only=OFF"}, db.RestartOptions{}},
		"skip prefix turns an option off": {[]string{"--read-only", "--skip-read-only"}, db.RestartOptions{}},
		"loose prefix":                    {[]string{"--loose-read-only"}, db.RestartOptions{ReadOnly: true}},
		"newer option name": {[]string{"--skip-replica-start"},
			db.RestartOptions{SkipReplicaStart: true}},
		"stricter read_only value of MariaDB 12": {
			[]string{"--read-only=NO_LOCK_NO_ADMIN"}, db.RestartOptions{ReadOnly: true}},
		"the role for crash recovery":   {[]string{"--init-rpl-role=slave"}, db.RestartOptions{InitRole: "SLAVE"}},
		"unrelated options are ignored": {[]string{"--read-only-not=1", "--port=3306"}, db.RestartOptions{}},
	} {
		if diff := cmp.Diff(tt.want, effectiveRestartOptions(tt.args, "read-only")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestPrintDefaults_SplitsArgsAndParsesOutput(t *testing.T) {
	files, others := splitOptionFileArgs([]string{"--defaults-file=/etc/x.cnf", "--defaults-group-suffix=2",
		"--user=mysql", "--read-only"})
	if !slices.Equal(files, []string{"--defaults-file=/etc/x.cnf", "--defaults-group-suffix=2"}) ||
		!slices.Equal(others, []string{"--user=mysql", "--read-only"}) {
		t.Errorf("files %q, others %q", files, others)
	}
	printed := parsePrintedDefaults([]byte("mariadbd would have been started with the following arguments:\n--port=1 --read-only=1 \n"))
	if !slices.Equal(printed, []string{"--port=1", "--read-only=1"}) {
		t.Errorf("printed %q", printed)
	}
}

func TestQuote_EscapesLiteralsAndIdentifiers(t *testing.T) {
	for text, want := range map[string]string{`it's`: `'it\'s'`, `a\b`: `'a\\b'`, "": "''"} {
		if got := Quote(text); got != want {
			t.Errorf("%s: %s", text, got)
		}
	}
	if got := QuoteIdentifier("a`b"); got != "`a``b`" {
		t.Errorf("got %s", got)
	}
}

func TestSavedScheduledEventStates_MatchPrimary(t *testing.T) {
	all := []scheduledEvent{
		{schema: "app", name: "new", status: "ENABLED"}, {schema: "app", name: "same", status: "DISABLED"}, {schema: "app", name: "off", status: "DISABLED"},
		{schema: "app", name: "carried", status: "SLAVESIDE_DISABLED"},
	}
	was := map[string]bool{"app.same": false, "app.off": true, "app.carried": true, "app.gone": true}
	got := eventStateUpdateStatements(all, was)
	want := []string{
		"REPLACE INTO baton.events VALUES ('app', 'new', true)",
		"REPLACE INTO baton.events VALUES ('app', 'off', false)",
		"DELETE FROM baton.events WHERE CONCAT(schema_name, '.', event_name) = 'app.gone'",
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	odd := scheduledEvent{schema: "a`p", name: "e", definer: "some@one@h", status: "ENABLED"}
	if got := odd.alterSQL("ENABLE", false); got != "ALTER DEFINER=`some@one`@`h` EVENT `a``p`.`e` ENABLE" {
		t.Errorf("got %s", got)
	}
}

func TestProbeOutcomeOf_ClassifiesDiskErrors(t *testing.T) {
	for text, want := range map[string]db.ProbeOutcome{
		`Error writing file 'binlog' (Errcode: 28 "No space left on device")`:                db.VerdictDiskFull,
		`Got error 28 from storage engine`:                                                   db.VerdictDiskFull,
		`Error writing file './binlog.000003' (OS errno 28 - No space left on device)`:       db.VerdictDiskFull,
		`Error writing file 'binlog' (Errcode: 30 "Read-only file system")`:                  db.VerdictDiskReadOnly,
		`Error writing file './binlog.000003' (OS errno 30 - Read-only file system)`:         db.VerdictDiskReadOnly,
		`Error writing file 'binlog' (Errcode: 5 "Input/output error")`:                      db.VerdictDiskReadOnly,
		`Can't create/write to file '/tmp/x' (Errcode: 13 "Permission denied")`:              db.VerdictFailed,
		`Duplicate entry '28' for key 'PRIMARY'`:                                             db.VerdictFailed,
		`You have an error in your SQL syntax; check the manual for 'Errcode' near 'nought'`: db.VerdictFailed,
	} {
		if got := ProbeOutcomeOf(&mysql.MySQLError{Number: 1026, Message: text}); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
