package txreport

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
)

var replaySeeds = flag.Int("replay-seeds", 8, "the number of random schemas that the replay is tested with")

// randomColumn is a column type with a generator of SQL values.
type randomColumn struct {
	definition string
	value      func() string
}

// randomColumns returns every column type in random order. The server adjusts values that do not fit.
func randomColumns(r *rand.Rand, flavorName string) []randomColumn {
	pick := func(all ...string) string { return all[r.IntN(len(all))] }
	repeat := func(n int, parts ...string) (s string) {
		for range n {
			s += pick(parts...)
		}
		return s
	}
	digits := func(n int) string { return repeat(n, "0", "0", "1", "2", "5", "9") }
	unsigned := func() string { return fmt.Sprint(r.Uint64() >> (8 * r.IntN(8))) }
	integer := func() string { return pick("", "-") + unsigned() }
	decimal := func() string { return pick("", "-") + digits(1+r.IntN(20)) + "." + digits(1+r.IntN(25)) }
	float := func() string { return fmt.Sprintf("%.*e", r.IntN(17), r.NormFloat64()*math.Pow10(r.IntN(50)-25)) }
	text := func() string {
		return "'" + repeat(r.IntN(6), "a", "A", " ", "''", `"`, `\\x00`, `\0`, `\r\n`, `\Z`, "é", "漢", "😀", ";", "/*!*/") + "'"
	}
	longText := func() string { return "REPEAT(" + text() + ", " + pick("1", "1", "300") + ")" }
	bytesOf := func(n int) string { return "x'" + repeat(n, "00", "00", "20", "27", "5c", "12", "80", "ff") + "'" }
	blob := func() string { return "REPEAT(" + bytesOf(r.IntN(6)) + ", " + pick("1", "1", "300") + ")" }
	clock := func(hours int) string {
		return fmt.Sprintf("%02d:%02d:%02d.%s", r.IntN(hours), r.IntN(60), r.IntN(60), digits(6))
	}
	duration := func() string { return "'" + pick("", "-") + pick(clock(838), "00:00:00."+digits(6)) + "'" }
	date := func() string {
		return pick("0", "'2024-00-00'", "'9999-12-31'", "'2024-02-29 "+clock(24)+"'", "'1970-01-02 "+clock(24)+"'")
	}
	document := func() string {
		return fmt.Sprintf("JSON_OBJECT(%s, JSON_ARRAY(%s, %s, %s, NULL, TRUE, JSON_OBJECT(), CAST(%s AS TIME(6)), TIMESTAMP'2024-02-29 %s', DATE'2024-02-29'), 'k', REPEAT('x', %s))",
			text(), integer(), float(), decimal(), duration(), clock(24), pick("0", "1", "1", "200", "200", "70000"))
	}
	fraction := func() string { return fmt.Sprintf("(%d)", r.IntN(7)) }
	scale := r.IntN(31)
	all := []randomColumn{
		{fmt.Sprintf("DECIMAL(%d,%d)", max(1, scale+r.IntN(35)), scale), decimal}, {"FLOAT", float}, {"FLOAT(12,3)", float}, {"DOUBLE", float},
		{fmt.Sprintf("BIT(%d)", 1+r.IntN(63)), unsigned}, {"BIT(64)", unsigned}, {"YEAR", func() string { return pick("0", "1901", "2155") }},
		{"ENUM('2','1','it''s é')", func() string { return pick("0", "1", "2", "3") }}, {"SET('a','b','c','d','e','f','g','h','i')", unsigned},
		{"DATE", date}, {"DATETIME" + fraction(), date}, {"TIMESTAMP" + fraction() + " NULL", date}, {"TIME" + fraction(), duration},
		{"CHAR(100)", text}, {"VARCHAR(300)", text}, {"TEXT", longText},
		{pick("CHAR(9)", "VARCHAR(9)", "TEXT") + " CHARACTER SET " + pick("latin1", "gbk", "utf16", "utf8"), longText},
		{"BINARY(5)", blob}, {"VARBINARY(9)", blob}, {pick("TINYBLOB", "MEDIUMBLOB", "LONGBLOB"), blob}, {"JSON", document},
		{"GEOMETRY", func() string {
			return "LINESTRING(" + repeat(1+r.IntN(30), "POINT(1, 2), ") + "POINT(0, " + float() + "))"
		}},
	}
	for _, size := range []string{"TINY", "SMALL", "MEDIUM", "", "BIG"} {
		all = append(all, randomColumn{size + "INT" + pick("", " UNSIGNED"), integer})
	}
	if flavorName == flavor.MariaDB {
		fixed := func() string { return bytesOf(16) }
		all = append(all, []randomColumn{{"INET6", fixed}, {"UUID", fixed}, {"TEXT COMPRESSED", longText}, {"VARBINARY(255) COMPRESSED", blob}}...)
	} else {
		all = append(all, randomColumn{"JSON", func() string { return "JSON_ARRAY(" + blob() + ")" }})
	}
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

var keyTypePattern = regexp.MustCompile(`^(\w*INT|DECIMAL|FLOAT$|DOUBLE|BIT|YEAR|SET|TIME\(|\w*CHAR|BINARY|INET6|UUID)`)

// randomTransaction returns the statements that create and fill three tables, and a transaction that
// changes them. It finally updates the row with the ID 1 in the table t0.
func randomTransaction(r *rand.Rand, flavorName string) (tables, transaction string) {
	tables = "CREATE TABLE ledger (n INT AUTO_INCREMENT PRIMARY KEY, cents INT);\n"
	all := randomColumns(r, flavorName)
	for n, columns := range slices.Collect(slices.Chunk(all, (len(all)+2)/3)) {
		table := fmt.Sprint("t", n)
		assignments := func(share float64) string {
			s := fmt.Sprint("cents = ", r.IntN(1000))
			for i, c := range columns {
				if r.Float64() < share {
					s += fmt.Sprintf(", c%d = %s", i, c.value())
				}
			}
			return s
		}
		insert := func(id int) string {
			return fmt.Sprintf("INSERT INTO %s SET id = %d, %s;\n", table, id, assignments(0.9))
		}
		tables += "CREATE TABLE " + table + " (id INT, cents INT, at TIMESTAMP DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP"
		for i, c := range columns {
			tables += fmt.Sprintf(", c%d %s", i, c.definition)
		}
		if n == 0 || r.IntN(2) == 0 {
			key := "id"
			if keyTypePattern.MatchString(columns[0].definition) {
				key += ", c0"
			}
			tables += ", PRIMARY KEY (" + key + "), twice INT AS (cents * 2) " + []string{"STORED", "VIRTUAL"}[r.IntN(2)]
		}
		tables += ");\n" + insert(1) + insert(2) + insert(3)
		for i, trigger := range []string{"BEFORE INSERT ON %s FOR EACH ROW SET NEW.cents = NEW.cents + 30",
			"AFTER UPDATE ON %s FOR EACH ROW INSERT INTO ledger (cents) VALUES (NEW.cents)", "AFTER DELETE ON %s FOR EACH ROW UPDATE ledger SET cents = cents + 1"} {
			if r.IntN(2) == 0 {
				tables += fmt.Sprintf("CREATE TRIGGER %s_%d "+trigger+";\n", table, i, table)
			}
		}
		transaction += insert(4) + insert(5)
		for range 2 {
			transaction += fmt.Sprintf("UPDATE %s SET %s WHERE id > %d;\n", table, assignments(0.4), 1+r.IntN(4))
		}
		transaction += fmt.Sprintf("DELETE FROM %s WHERE id = %d; UPDATE %[1]s SET id = 9 WHERE id = 3;\n", table, 2+r.IntN(4))
	}
	return tables, "BEGIN;\n" + transaction + "UPDATE t0 SET cents = -1 WHERE id = 1; COMMIT;"
}

// testReplayProperty checks that a replay changes nothing if a row has changed on the primary, and
// otherwise gives the same dump as the lost transaction.
func testReplayProperty(t *testing.T, p serverPair) {
	for seed := range *replaySeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			tables, transaction := randomTransaction(r, p.flavor)
			image := []string{"FULL", "FULL", "MINIMAL", "NOBLOB"}[seed%4]
			settings := fmt.Sprintf("SET binlog_row_image = %s /*!80020 , binlog_transaction_compression = %d */ /*M! , GLOBAL log_bin_compress = %[2]d */; ", image, r.IntN(2))
			j, script := p.diverge(t, tables, settings+transaction+"/*M! SET GLOBAL log_bin_compress = 0 */")

			p.primary.mustRun(t, "USE app; SET sql_mode = ''; "+strings.ReplaceAll(changeFirstRowSQL, "?", "+"))
			p.checkReplayIsRefused(t, script, "(a row of app.t0 has changed|binlog_row_image)")
			p.primary.mustRun(t, "USE app; SET sql_mode = ''; "+strings.ReplaceAll(changeFirstRowSQL, "?", "-"))
			if image == "FULL" {
				p.checkRowStates(t, j)
			} else {
				script = acceptRisks(script)
			}
			p.checkReplayIsExact(t, script)
		})
	}
}

// changeFirstRowSQL changes one value, and removes the row that a trigger may add.
const changeFirstRowSQL = "UPDATE t0 SET cents = cents ? 1, at = at WHERE id = 1; DELETE FROM ledger"

// checkRowStates checks that the primary has the old values of all rows, and the other server the new ones.
func (p serverPair) checkRowStates(t *testing.T, j ReportJob) {
	found, err := j.ChangedRows(t.Context(), 1000)
	if err != nil || len(found.Rows) == 0 {
		t.Fatalf("%+v, %v", found, err)
	}
	for _, row := range found.Rows {
		for s, want := range map[*testServer]RowState{p.primary: RowMatchesBefore, p.diverged: RowMatchesAfter} {
			if got, err := row.QueryCurrentState(s.queryRowState); got != want && got != RowMatchesBoth {
				t.Fatalf("got %s, %v; want %s for %.2000v", got, err, want, row)
			}
		}
	}
}
