package txreport

import (
	"fmt"
	"strings"

	"github.com/baton-db/baton/internal/core/flavor"
)

// statementDelimiter terminates a statement that may contain semicolons.
const statementDelimiter = "/*!*/"

// assertOneRowSQL aborts the replay script and its transaction unless the previous statement
// changed exactly one row. The check fails if the row was modified after the errant transaction, or
// if the script has already run. To raise the error, it uses a subquery that returns two rows; the
// server evaluates the subquery only if the check fails. It uses SET because a DO statement would
// not report the error.
const assertOneRowSQL = "SET @baton_as_before = (SELECT CASE ROW_COUNT() WHEN 1 THEN 0 ELSE (SELECT 1 UNION SELECT 2) END);"

func (w *reportWriter) writeReplayHeader() {
	j := w.job
	w.replayFile.printf(`-- This script replays transactions that %s has and the primary %s lacks.
-- Read %s first. It is your decision whether to run the script.
--
--   %s < %s     on the primary, with an account that can write to these tables
--
-- Each transaction is applied atomically, and only if its rows are unchanged on the
-- primary. The first conflict stops the script with an error such as "Subquery returns
-- more than 1 row" or "Duplicate entry". Earlier transactions stay committed.
-- Remove or edit the statements that you do not want to run.

SET NAMES utf8mb4;
SET SESSION sql_mode = '', time_zone = '+00:00';
`, sanitizeForComment(string(j.Node)), sanitizeForComment(string(j.Primary)), ReportFile, clientProgram(j.Flavor), ReplayFile)
}

func clientProgram(flavorName string) string {
	if flavorName == flavor.MySQL {
		return "mysql"
	}
	return "mariadb"
}

// sanitizeForComment removes line breaks and control characters, so that a name cannot end the SQL
// comment that contains it.
func sanitizeForComment(s string) string {
	return strings.Join(strings.Fields(replaceControlChars(s)), " ")
}

func (w *reportWriter) writeReplayTransactionStart(t *transaction) {
	w.replayFile.printf("\n-- %s  %s  acknowledged: %s\n", t.id, formatRFC3339(t.loggedAt), t.ackStatus)
	w.inTransaction = false
}

// writeStartTransactionOnce writes START TRANSACTION before the first row. DDL statements are not
// wrapped in a transaction.
func (w *reportWriter) writeStartTransactionOnce() {
	if !w.inTransaction {
		w.replayFile.printf("START TRANSACTION;\n")
		w.inTransaction = true
	}
}

func (w *reportWriter) writeReplayRow(t *transaction, tbl *namedTable, r rowChange) {
	f := w.replayFile
	sql := tbl.rowChangeSQL(r)
	switch {
	case r.database == batonSchema:
		f.printf("-- skipped Baton's own row in %s.%s, which must not be replayed\n", sanitizeForComment(r.database), sanitizeForComment(r.table))
		return
	case r.truncated:
		f.printf("-- OMITTED: a row of %s.%s has a value that is too long for this file or cannot be printed; see %s/%s\n", sanitizeForComment(r.database), sanitizeForComment(r.table), SavedBinlogDir, t.file)
		return
	case !tbl.hasColumnNames(r):
		f.printf("-- NOT EXECUTABLE because the column names are unknown: %s\n", sql)
		return
	}

	w.writeStartTransactionOnce()
	f.printf("%s\n", sql)
	if r.op != Insert {
		f.printf("%s\n", assertOneRowSQL)
	}
}

func (w *reportWriter) writeReplayStatement(s loggedStatement) {
	f := w.replayFile
	if s.truncated {
		f.printf("-- OMITTED: a statement is too long for this file: %s\n", shortenText(s.sql))
		return
	}
	if s.database != "" {
		f.printf("USE %s;\n", quoteName(s.database))
	}
	f.printf("DELIMITER %s;\n", statementDelimiter)
	for _, c := range s.settings {
		f.printf("%s%s;\n", c, statementDelimiter)
	}
	f.printf("%s\n%s;\nDELIMITER ;\nSET SESSION sql_mode = '', time_zone = '+00:00', timestamp = DEFAULT;\nSET NAMES utf8mb4;\n", s.sql, statementDelimiter)
}

func (w *reportWriter) writeReplayTransactionEnd(t *transaction) {
	f := w.replayFile
	end := "COMMIT;"
	switch {
	case !t.isComplete():
		end = "ROLLBACK; -- the transaction is incomplete in the binary log"
	case t.rolledBack:
		end = "ROLLBACK;"
	}
	if w.inTransaction {
		f.printf("%s\n", end)
	} else if !t.isComplete() {
		f.printf("-- the transaction is incomplete in the binary log\n")
	}
}

func (w *reportWriter) writeReplayFooter(s Summary) {
	w.replayFile.printf("\n-- end: %s\n", fmt.Sprint(s.Headline()))
}
