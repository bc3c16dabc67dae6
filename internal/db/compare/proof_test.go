package compare

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// ampleTime is a time limit that a test must not reach.
const ampleTime = 5 * time.Minute

// proofCases write during the comparison.
var proofCases = []serverCase{
	{"RowChangesBackForAnyKey", testChangeBackByKeyType}, {"RowChangesBackInAnyLogFormat", testChangeBackByFormat},
	{"CommitWaitsForAcknowledgement", testWaitingCommit}, {"ConstantWrites", testConstantWrites}, {"DDLDuringRun", testDDL},
	{"NewDuplicateHidesMissingRow", testHiddenDuplicate}, {"WriteKeepsKindOfDifferenceWithoutKey", testKindWithoutKey},
}

// runWithChangeBack compares one table in the worst possible order: the replica always reads after
// the statement change, and the primary always after the statement undo.
func (p testPair) runWithChangeBack(t *testing.T, table, change, undo string, settings ...string) (Report, error) {
	conn := p.primary.connect(t, append(settings, "USE d", "SET sql_mode = ''")...)
	defer conn.Close()
	write := func(statements string) {
		for statement := range strings.SplitSeq(statements, ";") {
			if _, err := conn.ExecContext(t.Context(), statement); err != nil {
				t.Errorf("%s: %v", statement, err)
			}
		}
		p.sync(t)
	}
	var mu sync.Mutex
	source := func(s *testServer) Source {
		return func(ctx context.Context, q Request) (Response, error) {
			mu.Lock()
			defer mu.Unlock()
			if s == p.replica && slices.Contains([]operation{opChecksum, opRows, opBuckets}, q.Op) {
				write(change)
				defer write(undo)
			}
			a, err := s.read(ctx, q)
			a.Elapsed = chunkTime // one sample per attempt
			return a, err
		}
	}
	return Run(t.Context(), source(p.primary), source(p.replica), Options{Tables: []string{"d." + table}, StallTimeout: time.Nanosecond})
}

func testChangeBackByKeyType(t *testing.T, p testPair) {
	for i, k := range keyTypes {
		name := fmt.Sprint("t", i)
		p.write(t, fmt.Sprintf("CREATE TABLE %s (v INT, twice INT AS (v * 2), note TEXT, k %s PRIMARY KEY)", name, k[0]),
			fmt.Sprintf("INSERT INTO %s (v, note, k) VALUES (0, 'busy', %s), (0, 'wrong', %s)", name, k[1], k[2]))
		p.corrupt(t, "UPDATE "+name+" SET v = 9 WHERE note = 'wrong'")
		flip := "UPDATE " + name + " SET v = 1 - v WHERE note = 'busy'"
		report, err := p.runWithChangeBack(t, name, flip, flip)
		must(t, err)
		want := 1
		if k[0] == "TIME" || k[0] == "YEAR" {
			want = 0 // loggedPrefix does not know these types
		}
		if got := report.Tables[0]; got.Reason != RowsChanging || len(got.Differences) != want || want == 1 && got.Differences[0].Rows != 1 {
			t.Errorf("%s: %+v", k[0], got)
		}
	}
}

func testChangeBackByFormat(t *testing.T, p testPair) {
	p.create(t, "t", "PRIMARY KEY", "InnoDB", 3)
	p.create(t, "keyless", "", "MyISAM", 3)
	p.write(t, "CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id) ON UPDATE CASCADE)", "INSERT INTO child VALUES (1)",
		"CREATE TABLE grandchild (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES child (id) ON UPDATE CASCADE)", "INSERT INTO grandchild VALUES (1)")
	p.corrupt(t, "UPDATE t SET v = 9 WHERE id = 3")
	check := func(table, change, undo, setting string, want ...string) {
		t.Helper()
		report, err := p.runWithChangeBack(t, table, change, undo, setting)
		checkReport(t, report, err, want...)
	}
	const none, move = "DO 0", "UPDATE t SET id = -id WHERE id IN (1, -1)"
	const flip = "UPDATE t SET v = 1 - v WHERE id = 1"
	check("t", "INSERT INTO t VALUES (7, 0)", "DELETE FROM t WHERE id = 7", none, "t rows_changing", "t changed_rows 3")
	check("t", move, move, "SET binlog_row_image = MINIMAL", "t rows_changing", "t changed_rows 3")
	check("t", flip, flip, "SET binlog_row_image = MINIMAL", "t rows_changing", "t changed_rows 3")
	check("t", flip, flip, "SET binlog_format = STATEMENT", "t rows_changing")
	check("t", "FLUSH BINARY LOGS;"+flip, flip, none, "t rows_changing")
	check("grandchild", move, move, none, "grandchild rows_changing")
	check("keyless", "UPDATE keyless SET v = 1", "UPDATE keyless SET v = 0", none, "keyless rows_changing")

	compress := "SET binlog_transaction_compression = ON"
	if !p.isMySQL() {
		compress = "SET GLOBAL log_bin_compress = ON, GLOBAL log_bin_compress_min_len = 10"
		defer p.primary.Exec(t, "SET GLOBAL log_bin_compress = OFF")
	} else if p.primary.QueryValue(t, "SELECT VERSION() < '8.0.20'") == "1" {
		return
	}
	p.create(t, "other", "PRIMARY KEY", "InnoDB", 50)
	const flipOther = "UPDATE other SET v = 1 - v"
	check("other", flipOther, flipOther, compress, "other rows_changing")
	check("t", flipOther, flipOther, compress, "t changed_rows 3")
}

// The replica has applied a transaction that is in the primary's log, but not yet visible there.
func testWaitingCommit(t *testing.T, p testPair) {
	p.create(t, "t", "PRIMARY KEY", "InnoDB", 3)
	conn := p.primary.connect(t)
	p.primary.admin(t, "SET GLOBAL rpl_semi_sync_source_timeout = 600000", "SET GLOBAL rpl_semi_sync_source_wait_point = AFTER_SYNC", "SET GLOBAL rpl_semi_sync_source_enabled = ON")
	var wg sync.WaitGroup
	defer wg.Wait()
	defer p.primary.admin(t, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	report, err := p.run(t.Context(), Options{StallTimeout: time.Nanosecond, OnProgress: onceIf(func(at Progress) bool { return at.Table.Name == "t" }, func() {
		wg.Go(func() { _, _ = conn.ExecContext(t.Context(), "INSERT INTO d.t VALUES (4, 0)") })
		p.replica.WaitForValue(t, "4", "SELECT COUNT(*) FROM d.t")
	})})
	if report.Outcome() != NotCompared || err != nil && reasonOf(err) != ReplicaBehind {
		t.Errorf("%+v, %v", report, err)
	}
}

func testHiddenDuplicate(t *testing.T, p testPair) {
	p.write(t, "CREATE TABLE t (v INT)", "INSERT INTO t VALUES (1), (1)")
	p.corrupt(t, "DELETE FROM t LIMIT 1")
	inserted := make(chan struct{})
	insert := sync.OnceFunc(func() {
		defer close(inserted)
		p.write(t, "INSERT INTO t VALUES (1)")
	})
	beforeInsert := func(ctx context.Context, q Request) (Response, error) {
		if q.Op == opBuckets {
			defer insert()
		}
		return p.primary.read(ctx, q)
	}
	afterInsert := func(ctx context.Context, q Request) (Response, error) {
		if q.Op == opBuckets {
			<-inserted
		}
		return p.replica.read(ctx, q)
	}
	report, err := Run(t.Context(), beforeInsert, afterInsert, Options{Tables: []string{"d"}})
	checkReport(t, report, err, "t missing_rows")
}

// The replica always shows one write that the primary does not show. It contradicts the real difference.
func testKindWithoutKey(t *testing.T, p testPair) {
	const insert, remove = "INSERT INTO %s VALUES (1, 0)", "DELETE FROM %s WHERE id = 1 LIMIT 1"
	for _, c := range []struct {
		table, corruption, change, undo string
		want                            DifferenceKind
	}{
		{"fewer", "DELETE FROM fewer WHERE id > 20", insert, remove, MissingRows},
		{"more", "INSERT INTO more SELECT id + 100, v FROM more", remove, insert, ExtraRows},
	} {
		p.create(t, c.table, "", "InnoDB", 50)
		p.corrupt(t, c.corruption)
		report, err := p.runWithChangeBack(t, c.table, fmt.Sprintf(c.change, c.table), fmt.Sprintf(c.undo, c.table))
		must(t, err)
		// The groups are random, so the written row does not always leave a group of its own unsettled.
		if got := report.Tables[0].Differences; len(got) != 1 || got[0].Kind != c.want {
			t.Errorf("%s: got %+v, want %s", c.table, got, c.want)
		}
	}
	// Real extra rows are still found beside many missing ones.
	p.corrupt(t, "INSERT INTO fewer VALUES (99, 0), (999, 0), (9999, 0), (99999, 0)")
	p.expect(t, Options{Tables: []string{"d.fewer"}}, "fewer changed_rows")
}

func onceIf(condition func(Progress) bool, do func()) func(Progress) {
	var once sync.Once
	return func(at Progress) {
		if condition(at) {
			once.Do(do)
		}
	}
}

func hasRows(at Progress) bool { return at.Rows > 0 }

func testConstantWrites(t *testing.T, p testPair) {
	p.create(t, "t", "PRIMARY KEY", "InnoDB", 10_000)
	p.create(t, "counter", "PRIMARY KEY", "InnoDB", 1)
	p.create(t, "log", "", "InnoDB", 2000)
	p.keepWriting(t, "UPDATE t JOIN (SELECT 2 * FLOOR(RAND() * 5000) AS id FROM helper.digits LIMIT 10) r USING (id) SET v = v + 1",
		"UPDATE counter SET v = v + 1", "INSERT INTO log VALUES (RAND() * 1e9, 1)")
	for range 5 {
		p.expect(t, Options{})
	}
	p.corrupt(t, "UPDATE t SET v = 1 WHERE id = 5001", "DELETE FROM t WHERE id = 7001", "INSERT INTO t VALUES (10001, 0)")
	p.expect(t, Options{}, "t changed_rows 5001", "t missing_rows 7001", "t extra_rows 10001")
}

func testDDL(t *testing.T, p testPair) {
	p.create(t, "t", "PRIMARY KEY", "InnoDB", 3000)
	p.expect(t, Options{OnProgress: onceIf(hasRows, func() { p.primary.Exec(t, "ALTER TABLE d.t DROP v") })})
	p.expect(t, Options{OnProgress: onceIf(hasRows, func() {
		p.write(t, "ALTER TABLE t ADD w INT FIRST")
		p.corrupt(t, "UPDATE t SET w = 1 WHERE id = 1")
	})}, "t changed_rows 1")
	p.expect(t, Options{OnProgress: onceIf(hasRows, func() { p.primary.Exec(t, "DROP TABLE d.t") })}, "t schema_changed")
}

func TestMismatch_IsNoDifferenceIfLogHasUnknownChanges(t *testing.T) {
	missing := &suspect{}
	missing.content[primary].Rows = 1
	for _, isKnown := range []bool{false, true} {
		if got := unexplained([]*suspect{missing}, changes{RowsKnown: isKnown, Keys: []bool{false}}, true, [2]bool{}); (len(got) > 0) != isKnown {
			t.Errorf("all changes are known: %t; got %d differences", isKnown, len(got))
		}
	}
}

func TestMismatch_WithoutKeyNeedsMoreRowsOfItsKindThanWrites(t *testing.T) {
	group := func(onPrimary, onReplica int64) *suspect {
		s := &suspect{}
		s.content[primary].Rows, s.content[replica].Rows = onPrimary, onReplica
		return s
	}
	missing, extra := group(5, 0), group(0, 2)
	for rowImages, want := range map[int64][]*suspect{0: {missing, extra}, 1: {missing, extra}, 2: {missing}, 5: {}} {
		if got := exceedingWrites([]*suspect{missing, extra}, nil, rowImages); !slices.Equal(got, want) {
			t.Errorf("with %d changed rows, got %d groups, want %d", rowImages, len(got), len(want))
		}
	}
}
