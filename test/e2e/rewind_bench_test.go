//go:build lab

package e2e_test

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestRewindBenchmark_BesideReclone cuts the power of a MySQL primary while a commit waits. For each
// data size and policy, it logs the time from the server's restart until the cluster is steady.
func TestRewindBenchmark_BesideReclone(t *testing.T) {
	sizes := strings.Fields(os.Getenv("BATON_E2E_REWIND_MB"))
	if len(sizes) == 0 {
		t.Skip("a benchmark: run make bench-rewind")
	}
	l := startLabForWaitingCommits(t, lab.Options{Flavor: flavor.MySQL}.ForLoadBench())
	data, id := newVerifyBench(t, l), 0
	measure := func(method string) time.Duration {
		mustRunBaton(t, l, currentPrimary(t, l), "config", "set", "rejoin.unacknowledged="+method)
		id++
		c := startWaitingCommit(t, l, id)
		c.failOver("power")
		awaitValue(t, l, c.old, "SELECT 1", "1")
		began := time.Now()
		c.requireUnacknowledged()
		took := time.Since(began)
		if method == "reclone" {
			removeOldData(t, l, c.old)
		}
		return took
	}
	for _, size := range sizes {
		mb, err := strconv.Atoi(size)
		noError(t, err)
		data.primary = currentPrimary(t, l)
		data.replica = replicaNames(l, data.primary)[0]
		data.fill(mb * sysbenchRowsPerMB)
		for range runsPerFault(t) {
			rewind, reclone := measure("rewind").Seconds(), measure("reclone").Seconds()
			t.Logf("%s, %d MB: rewind %.1f s, reclone %.1f s, ratio %.2f, load average %s", l.Version, mb, rewind, reclone, rewind/reclone, lab.LoadAverage())
		}
	}
}
