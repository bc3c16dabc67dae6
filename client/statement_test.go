package client

import (
	"slices"
	"testing"
)

func TestClassifyStatement_DeterminesEffectOnData(t *testing.T) {
	for want, queries := range map[statementEffect][]string{
		effectWrite: {
			"insert into t values (1)", "  UPDATE t SET a = 1", "DELETE\tFROM t", "REPLACE t VALUES (1);  -- done",
			"-- name: CreateAuthor :exec\nINSERT INTO t VALUES (?)", "# note; CALL p()\nINSERT t VALUES (1)",
			"/* trace; id */ INSERT INTO t VALUES (1)", "INSERT/**/INTO t VALUES ('a;b', \"c;d\", 'it''s; /*! x */')",
			"UPDATE /*+ NO_ICP(t) */ `a;b` SET a = 1", `INSERT INTO t VALUES ('a\'b');`,
			"WITH c AS (SELECT 1) UPDATE t, c SET a = 1", "SELECT next_id()", "SELECT shop.count(1)", "DO `f`(1)", "SET @a = f()",
		},
		effectRead: {
			"(SELECT 1)", "select\n1", "SELECT COUNT(*) FROM t WHERE a IN (1, 2) FOR UPDATE", "SHOW TABLES", "SET NAMES utf8mb4",
			"SAVEPOINT a", "ROLLBACK TO a", "ROLLBACK WORK TO SAVEPOINT a", "RELEASE SAVEPOINT a",
		},
		effectCommit:   {"COMMIT", "begin", "BEGIN WORK;", "START TRANSACTION READ ONLY", "SET @@session.autocommit = 1"},
		effectRollback: {"ROLLBACK", "rollback work"},
		effectUnknown: {
			"", "CALL p()", "/* x */ call p", "{call p()}", "EXECUTE s", "EXECUTE IMMEDIATE 'CALL p()'", "XA COMMIT 'x'",
			"BEGIN NOT ATOMIC END", "l: LOOP END LOOP", "IF 1 THEN DO 1; END IF", "START REPLICA",
			"CREATE TABLE t (id INT)", "TRUNCATE t", "LOCK TABLES t WRITE", "LOAD DATA LOCAL INFILE 'Reader::r' INTO TABLE t",
			"SET STATEMENT max_statement_time = 1 FOR CALL p()", "SET PASSWORD = 'x'", "SET @@global.a = 1",
			"SELECT 1 INTO OUTFILE 'f'", "INSERT t VALUES (1); INSERT t VALUES (2)", "SELECT 1; COMMIT", "BEGIN; DELETE FROM t",
			"/*! CALL p() */", "/*M!100100 CALL p() -- */ SELECT 1", "INSERT t VALUES (1) /*!; CALL p() */", "SELECT 1; /*! CALL p() */",
			"SELECT 1 --1; CALL p()", "SELECT 1 # x\n; CALL p()", "SELECT 'open", "SELECT 1 /* open",
			`INSERT t VALUES ('a\'); CALL p(); -- ')`,   // two statements with NO_BACKSLASH_ESCAPES
			"SELECT 1 AS \x81`; CALL p(); SELECT \x81`", // and in GBK
		},
	} {
		for _, query := range queries {
			if got := classifyStatement(query, true).dataEffect; got != want {
				t.Errorf("%q has effect %d, want %d", query, got, want)
			}
		}
	}

	if got := classifyStatement(`INSERT t VALUES ('it\'s; fine')`, false).dataEffect; got != effectWrite {
		t.Errorf("without multiStatements, an escaped quote before a semicolon gives effect %d", got)
	}
}

func TestClassifyStatement_FindsWrittenTables(t *testing.T) {
	for query, want := range map[string][]string{
		"INSERT INTO shop.`the log` (a, b) VALUES (1, c)": {"INTO", "shop", "the log"},
		"INSERT t SELECT * FROM u":                        {"t"},
		"UPDATE t, u SET a = 1":                           {"t", "u"},
		"DELETE FROM t WHERE a = 1":                       {"FROM", "t"},
	} {
		if got := classifyStatement(query, false).targets; !slices.Equal(got, want) {
			t.Errorf("%q has the targets %q, want %q", query, got, want)
		}
	}
}
