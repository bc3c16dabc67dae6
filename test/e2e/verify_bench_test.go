//go:build lab

package e2e_test

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// sysbenchRowsPerMB is the density of a sysbench table without its secondary index.
const sysbenchRowsPerMB = 4500

// TestVerifyBenchmark_BesidePtTableChecksum logs durations and the agents' memory for each data size.
// With the first size, it also compares 20 times under sysbench. It checks only the results.
func TestVerifyBenchmark_BesidePtTableChecksum(t *testing.T) {
	sizes := strings.Fields(os.Getenv("BATON_E2E_VERIFY_MB"))
	if len(sizes) == 0 {
		t.Skip("a benchmark: run make bench-verify")
	}
	l := startLab(t, lab.Options{Flavor: cmp.Or(os.Getenv("BATON_E2E_VERIFY_FLAVOR"), flavor.MariaDB), Defaults: true, Witness: true}.ForLoadBench())
	waitSteady(t, l)
	b := newVerifyBench(t, l)
	for i, size := range sizes {
		mb, err := strconv.Atoi(size)
		noError(t, err)
		b.fill(mb * sysbenchRowsPerMB)
		b.measure(mb)
		if i == 0 {
			b.compareUnderSysbench()
		} else {
			b.findThreeRows()
		}
	}
}

type verifyBench struct {
	t                *testing.T
	lab              *lab.Lab
	primary, replica string
	rows             int
}

// newVerifyBench creates the empty sysbench table.
func newVerifyBench(t *testing.T, l *lab.Lab) verifyBench {
	b := verifyBench{t: t, lab: l, primary: currentPrimary(t, l)}
	b.replica = replicaNames(l, b.primary)[0]
	execOn(t, l, b.primary, "CREATE TABLE app.sbtest1 (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL)")
	execOn(t, l, b.primary, "CREATE TABLE app.promised (id BIGINT PRIMARY KEY)") // createFilledTable writes to it
	createFilledTable(t, l, "app.seed", "text CHAR(128)", "SHA2(id, 512)", sysbenchRowsPerMB)
	return b
}

// fill logs statements instead of rows, which avoids three more copies of the data in the logs.
func (b *verifyBench) fill(rows int) {
	for ; b.rows < rows; b.rows += sysbenchRowsPerMB {
		execOn(b.t, b.lab, b.primary, "SET binlog_format = STATEMENT",
			fmt.Sprintf("INSERT INTO app.sbtest1 SELECT id + %d, id, LEFT(text, 119), RIGHT(text, 59) FROM app.seed", b.rows+1))
	}
	b.awaitReplica("SELECT MAX(id) FROM app.sbtest1")
}

func (b *verifyBench) awaitReplica(query string) {
	want, err := b.lab.Servers.QueryValue(testContext(b.t), b.primary, query)
	noError(b.t, err)
	awaitValue(b.t, b.lab, b.replica, query, want)
}

// verify fails the test unless the data is equal.
func (b *verifyBench) verify(args ...string) time.Duration {
	began := time.Now()
	if c := startVerify(b.t, b.lab, b.primary, args...); c.Wait() != nil {
		b.t.Fatalf("baton verify failed:\n%s%s", &c.stdout, &c.stderr)
	}
	return time.Since(began).Round(time.Millisecond)
}

// checksum includes the time until the replica has calculated its checksums.
func (b *verifyBench) checksum() time.Duration {
	began := time.Now()
	code, out := startTool(b.t, b.lab, "boss", "pt-table-checksum", append(toolkitFlavorOptions(b.lab),
		"--no-check-binlog-format", "--tables=app.sbtest1", vipDSN(b.lab))...).wait()
	if !strings.Contains(out, fmt.Sprintf(" %d ", b.rows)) {
		b.t.Fatalf("pt-table-checksum did not read %d rows, and exited with code %d:\n%s", b.rows, code, out)
	}
	b.awaitReplica("SELECT SUM(CRC32(CONCAT(master_crc, ts))) FROM percona.checksums")
	return time.Since(began).Round(time.Millisecond)
}

const onlySysbenchTable = "--table=app.sbtest1"

func (b *verifyBench) measure(mb int) {
	primaryPeak, replicaPeak := watchPeakMemory(b.t, b.lab, b.primary), watchPeakMemory(b.t, b.lab, b.replica)
	for range runsPerFault(b.t) {
		baton, toolkit := b.verify(onlySysbenchTable), b.checksum()
		b.t.Logf("%s, %d MB: baton verify %v, pt-table-checksum %v, ratio %.2f, load average %s", b.lab.Version, mb, baton, toolkit,
			baton.Seconds()/toolkit.Seconds(), lab.LoadAverage())
	}
	b.t.Logf("%d MB: --quick %v; peak memory of the agents: primary %d MiB, replica %d MiB", mb, b.verify(onlySysbenchTable, "--quick"), primaryPeak()>>20, replicaPeak()>>20)
}

func (b *verifyBench) compareUnderSysbench() {
	// sysbench must not write the rows that findThreeRows damages, because that would stop replication.
	noError(b.t, b.lab.Sysbench.Start(testContext(b.t), lab.SysbenchOptions{Tables: 1, Rows: b.rows - 10, Threads: 4, Rate: 100}))
	var durations []time.Duration
	for range 20 {
		durations = append(durations, b.verify(onlySysbenchTable))
	}
	b.findThreeRows()
	result, err := b.lab.Sysbench.Stop(testContext(b.t))
	noError(b.t, err)
	slices.Sort(durations)
	b.t.Logf("20 runs at %.0f transactions/s are equal: median %v, maximum %v, load average %s", result.TPS(), durations[10], durations[19], lab.LoadAverage())
}

// findThreeRows changes, deletes and adds one row on the replica, and repairs them afterwards.
func (b *verifyBench) findThreeRows() {
	changed, missing := b.rows-7, b.rows-3
	negate := func() {
		noError(b.t, execOnReadOnlyServer(b.t, b.lab, b.replica, "SET sql_log_bin = 0", fmt.Sprintf("UPDATE app.sbtest1 SET k = -k WHERE id = %d", changed),
			fmt.Sprintf("UPDATE app.sbtest1 SET id = -id WHERE id IN (%d, -%[1]d)", missing)))
	}
	negate()
	startVerify(b.t, b.lab, b.primary, onlySysbenchTable).require(b.t, 7, fmt.Sprint("1 changed row, id = ", changed),
		fmt.Sprint("1 missing row, id = ", missing), fmt.Sprint("1 extra row, id = ", -missing))
	negate()
}
