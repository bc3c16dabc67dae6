//go:build lab

package e2e_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/process"
)

// TestLoad_SaturatedHostCausesNoFailover lets sysbench write as fast as the primary can commit. The load must not
// cause a failover, a server kill or an empty ack set. The test is not parallel, because it uses
// the whole machine.
func TestLoad_SaturatedHostCausesNoFailover(t *testing.T) {
	// Even the short run lasts longer than timing.hang and timing.ack_leave.
	length, workload := 6*time.Second, lab.SysbenchOptions{Rows: 1000, Threads: 16}
	if isFullSizeRun() {
		length, workload = 10*time.Minute, lab.SysbenchOptions{Rows: 100_000, Threads: 64}
	}
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			skipUnlessSysbenchInstalled(t)
			l, ctx := startLab(t, lab.Options{Flavor: flavorName, Defaults: true}.ForLoadBench()), testContext(t)
			noError(t, l.Sysbench.Prepare(ctx, workload))
			primary := currentPrimary(t, l)
			before, err := l.Agents.Status(ctx, primary)
			noError(t, err)
			servers := map[string]process.Process{}
			for _, n := range l.DataNodes() {
				servers[n], _ = process.Lookup(l.Dir, n+"-server")
			}
			// Use the log, because the agent logs every version of the record, including one that
			// polling would miss.
			emptyAckSets := func() int {
				log, err := os.ReadFile(filepath.Join(l.Dir, primary, "agent.log"))
				noError(t, err)
				return bytes.Count(log, []byte(" acks=[] "))
			}
			emptyBefore := emptyAckSets()
			clients, err := l.Load.Start(ctx, load.Options{Workers: 2, WriteInterval: 50 * time.Millisecond, PlainClients: -1, IdleConns: -1})
			noError(t, err)
			defer clients.Stop()
			noError(t, l.Sysbench.Start(ctx, workload))

			watch, cancel := context.WithTimeout(ctx, length)
			defer cancel()
			for ticks := time.Tick(250 * time.Millisecond); watch.Err() == nil; <-ticks {
				st, err := l.Agents.Status(ctx, primary)
				noError(t, err)
				if st.Epoch != before.Epoch || len(st.Acks.Members) == 0 {
					t.Fatalf("after %s the epoch is %d and the ack set is %v, want epoch %d and a non-empty ack set: %s",
						clients.Now().Round(time.Second), st.Epoch, st.Acks.Members, before.Epoch, st.Headline())
				}
			}

			result, err := l.Sysbench.Stop(ctx)
			noError(t, err)
			v, err := l.Load.Evaluate(ctx, clients.Stop(), lab.WholeRun(), lab.MinEpochDuration)
			noError(t, err)
			if n := emptyAckSets() - emptyBefore; n > 0 {
				t.Errorf("%d versions of the record had an empty ack set", n)
			}
			for n, p := range servers {
				if !p.IsAlive() {
					t.Errorf("the server of %s was killed or restarted", n)
				}
			}
			if v.Acknowledged == 0 || v.Lost != 0 || v.Primary != primary {
				t.Errorf("%d of %d acknowledged writes are lost and the primary is %s, want none and %s",
					v.Lost, v.Acknowledged, v.Primary, primary)
			}
			t.Logf("%.0f s at %.0f transactions per second, p95 %.0f ms, %d reconnects; longest wait %.0f ms; load average %s",
				result.Seconds, result.TPS(), result.P95MS, result.Reconnects, v.OutageMS, lab.LoadAverage())
		})
	}
}

func skipUnlessSysbenchInstalled(t *testing.T) {
	t.Helper()
	if err := lab.CheckSysbench(); err != nil {
		t.Skipf("THIS TEST NEEDS SYSBENCH: %v", err)
	}
}
