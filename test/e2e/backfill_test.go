//go:build lab

package e2e_test

import (
	"encoding/json"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestBackfill_RecoversUnreplicatedWrites crashes the server of an asynchronous primary before the
// replicas have received its newest writes. The old primary's agent keeps running. The new primary
// must have every acknowledged write before it accepts clients, and all servers must end with the
// same rows.
func TestBackfill_RecoversUnreplicatedWrites(t *testing.T) {
	t.Parallel()
	flavors := []string{flavor.MariaDB}
	if isExtendedRun() {
		flavors = append(flavors, flavor.MySQL)
	}
	for _, flavorName := range flavors {
		t.Run(flavorName, func(t *testing.T) {
			l := startLab(t, lab.Options{Async: true, Flavor: flavorName})
			v, f := crashWithUnreplicatedWrites(t, l, "")
			if v.Lost != 0 || !f.Known || f.Missing != 0 || f.Recovered < minUnreplicatedWrites {
				t.Errorf("%d acknowledged writes were lost (%v); the history reports: %s", v.Lost, v.LostSample, f)
			}
			ctx := testContext(t)
			if _, err := l.Faults.Heal(ctx); err != nil {
				t.Fatal(err)
			}
			if err := l.WaitSteady(ctx); err != nil {
				t.Fatal(err)
			}
			sums := map[string]string{}
			for _, n := range l.DataNodes() {
				var err error
				if sums[n], err = tableChecksum(ctx, l, n, "app.writes"); err != nil || sums[n] != sums[l.DataNodes()[0]] {
					t.Errorf("table checksums differ or cannot be read: %v, %v", sums, err)
				}
			}
		})
	}
}

// TestBackfill_ReportsUnrecoveredWrites crashes an asynchronous primary when backfill cannot
// complete: either its time budget is too small, or the old agent is frozen and cannot report that
// its server has exited. The failover must not wait, and must not lose more writes than the history
// reports.
func TestBackfill_ReportsUnrecoveredWrites(t *testing.T) {
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		for name, how := range map[string]struct{ budget, also string }{
			"time budget exceeded": {budget: "1ms"},
			"agent frozen":         {also: "agent-freeze"},
		} {
			t.Run(flavorName+" "+name, func(t *testing.T) {
				v, f := crashWithUnreplicatedWrites(t, startLab(t, lab.Options{Async: true, Flavor: flavorName, BackFill: how.budget}), how.also)
				if v.Lost == 0 || f.Known && uint64(v.Lost) > f.Missing {
					t.Errorf("%d acknowledged writes were lost; the history reports: %s", v.Lost, f)
				}
			})
		}
	}
}

// minUnreplicatedWrites is the minimum number of acknowledged writes that every replica must lack
// when the primary crashes.
const minUnreplicatedWrites = 200

// crashWithUnreplicatedWrites kills the primary's server while it is ahead of its replicas. If also
// is not empty, it first injects that fault on the primary. It returns the clients' verdict and the
// backfill result from the history.
func crashWithUnreplicatedWrites(t *testing.T, l *lab.Lab, also string) (lab.Verdict, timeline.BackFill) {
	t.Helper()
	ctx := testContext(t)
	old := currentPrimary(t, l)
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.WaitForAckOnEachHost(ctx, 0); err != nil {
		t.Fatal(err)
	}
	noError(t, l.Replication.Stall(ctx, old))
	const maxWritesInFlight = 50 // these may have reached the replicas before the stall
	acked := 0
	_, err = c.WaitForAck(ctx, c.Now(), func(load.Ack) bool { acked++; return acked > minUnreplicatedWrites+maxWritesInFlight })
	noError(t, err)
	for _, name := range []string{also, "crash"} {
		if name == "" {
			continue
		}
		fault, err := lab.FaultByName(name)
		if err == nil {
			err = l.Faults.Inject(ctx, fault, old)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	primary := waitForNewPrimary(t, l, old)
	if err := c.WaitForAckOnEachHost(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if v.DoubleWriters != 0 {
		t.Errorf("split-brain: two servers accepted writes at the same time: %v", v.DoubleSample)
	}
	if err := l.Replication.Resume(ctx); err != nil {
		t.Fatal(err)
	}
	var s timeline.Switch
	dbtest.WaitUntil(t, func() bool { // each node writes its part of the history asynchronously
		s = timeline.Switch{}
		err := json.Unmarshal([]byte(mustRunBaton(t, l, primary, "history", "last", "-o", "json")), &s)
		return err == nil && s.BackFill != nil
	}, func() string {
		return "the history has no backfill result:\n" + mustRunBaton(t, l, primary, "history", "last")
	})

	t.Logf("%d writes acknowledged, %d lost, outage %.0f ms; %s", v.Acknowledged, v.Lost, v.OutageMS, s.BackFill)
	return v, *s.BackFill
}
