package dbtest

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
)

// testEventAttributes switches over from db2 to db1 with events from unusual sessions.
func testEventAttributes(t *testing.T, db1, db2 *testNode) {
	// In GBK, the second byte of a character can be a backslash or a backtick.
	name, definer := "\xb0\x5c\xb0\x60", "app@'127.0.0.1'"
	if db2.options.Flavor == flavor.MariaDB {
		name, definer = "\xb0\x5c", "cleaner" // its CREATE EVENT drops the byte after such a backtick
		db2.Exec(t, "CREATE ROLE cleaner")
	}
	const daily = " ON SCHEDULE EVERY '1 2' DAY_HOUR STARTS '2036-01-01' ENDS '2037-01-01' "
	db2.Exec(t, "CREATE DATABASE jobs COLLATE latin1_german1_ci", "SET time_zone = '+08:00', sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'",
		"SET NAMES gbk COLLATE gbk_bin", "CREATE EVENT jobs.`"+name+"?'`"+daily+"ON COMPLETION PRESERVE COMMENT '\xc6\xda' DO SET @a = '\xb9\xfd'",
		"SET NAMES latin1", "SET collation_connection = utf8mb4_bin", "CREATE EVENT jobs.`expir\xe9`"+daily+"DISABLE DO SET @a = '\xe9'",
		"SET NAMES utf8mb4 COLLATE utf8mb4_unicode_ci", "CREATE DEFINER="+definer+" EVENT jobs.once ON SCHEDULE AT '2037-01-01' DO SET @a = 'é'",
		"SET NAMES utf8mb4", "SET time_zone = DEFAULT, sql_mode = DEFAULT")
	const attributes = `SELECT GROUP_CONCAT(CONCAT_WS('|', HEX(event_name), definer, time_zone, HEX(event_definition), execute_at, interval_value,
		interval_field, sql_mode, starts, ends, on_completion, created, HEX(event_comment), character_set_client, collation_connection,
		database_collation) ORDER BY HEX(event_name)) FROM information_schema.events WHERE event_schema = 'jobs'`
	if _, err := db2.db.SaveScheduledEventStates(testContext(t)); err != nil {
		t.Fatal(err)
	}
	db1.replicateFrom(db2, true)
	want := map[*testNode]string{db1: db1.QueryValue(t, attributes), db2: db2.QueryValue(t, attributes)}

	db2.runStep(func(ctx context.Context, s db.Session) error { return s.SetReadOnly(ctx, true, WaitTimeout) })
	db2.runStep(func(ctx context.Context, s db.Session) error { _, err := s.DisableScheduledEvents(ctx); return err })
	db1.promote()
	db1.runStep(func(ctx context.Context, s db.Session) error { _, _, err := s.EnableScheduledEvents(ctx); return err })
	db2.replicateFrom(db1, true)
	for n, enabled := range map[*testNode]string{db1: "2", db2: "0"} {
		n.WaitForValue(t, enabled, "SELECT COUNT(*) FROM information_schema.events WHERE event_schema = 'jobs' AND status = 'ENABLED'")
		if got := n.QueryValue(t, attributes); got != want[n] {
			t.Errorf("the switchover changed the events\nfrom %s\nto   %s", want[n], got)
		}
	}
}

// testOverlappingEventRecords records the events twice at once, as the write probe and the step that
// enables the events do on a new primary. The record must cover the last change.
func testOverlappingEventRecords(t *testing.T, primary *testNode) {
	save := func() error { _, err := primary.db.SaveScheduledEventStates(testContext(t)); return err }
	alter := func(secondsAhead int, status string) {
		primary.ExecUnlogged(t, fmt.Sprintf("SET timestamp = UNIX_TIMESTAMP() + %d", secondsAhead), "ALTER EVENT app.toggled "+status, "SET timestamp = DEFAULT")
	}
	primary.ExecUnlogged(t, "CREATE EVENT app.toggled ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO SET @a = 1")
	for round := 1; round <= 30 && !t.Failed(); round++ {
		alter(4*round, "ENABLE")
		first := make(chan error)
		go func() { first <- save() }()
		alter(4*round+2, "DISABLE")
		if err := errors.Join(save(), <-first); err != nil {
			t.Errorf("round %d: %v", round, err)
		}
		want := primary.QueryValue(t, "SELECT CONCAT(FLOOR(UNIX_TIMESTAMP(last_altered)), '=0,toggled=0') FROM information_schema.events WHERE event_name = 'toggled'")
		got := primary.QueryValue(t, "SELECT GROUP_CONCAT(event_name, '=', enabled ORDER BY schema_name) FROM baton.events WHERE schema_name = '' OR event_name = 'toggled'")
		if got != want {
			t.Errorf("round %d: the record is %s, want %s", round, got, want)
		}
	}
	primary.ExecUnlogged(t, "DROP EVENT app.toggled")
	if err := save(); err != nil {
		t.Error(err)
	}
}
