package e2e_test

import (
	"context"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestAReplicaWhoseReplicationIsBrokenIsPassedOver: somebody wrote a row there by hand that
// the primary wrote later. It goes on receiving, and would never have served.
func TestAReplicaWhoseReplicationIsBrokenIsPassedOver(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	broken, next := replicas(l, primary)[0], replicas(l, primary)[1]
	if err := l.Servers.Do(ctx, primary, "CREATE OR REPLACE TABLE app.clash (n INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	if err := lab.Until(ctx, broken+" has the table", func(ctx context.Context) error {
		return l.Servers.Do(ctx, broken, "SET SESSION sql_log_bin = 0", "REPLACE INTO app.clash VALUES (1)")
	}); err != nil {
		t.Fatal(err)
	}
	if err := l.Servers.Do(ctx, primary, "INSERT INTO app.clash VALUES (1)", "INSERT INTO app.clash VALUES (2)"); err != nil {
		t.Fatal(err)
	}
	if detail, err := waitCondition(ctx, l, broken, cluster.ReplicaBroken, true); err != nil ||
		!strings.Contains(detail, "Duplicate entry") {
		t.Fatalf("people are told %q, %v", detail, err)
	}
	leavesAckSet(t, l, primary, broken)

	inject(t, l, "power", primary)
	becomesPrimary(t, l, next)

	if err := l.Servers.Do(ctx, broken, "SET SESSION sql_log_bin = 0", "DELETE FROM app.clash", "START SLAVE"); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Faults.Heal(ctx); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitSteady(ctx); err != nil {
		t.Error(err)
	}
}

// TestClientsWriteWhileTheCandidateIsLocked: a backup holds its lock on the one that is to
// take over.
func TestClientsWriteWhileTheCandidateIsLocked(t *testing.T) {
	l, ctx := shared(t, config.MariaDB), inTime(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	primary := primaryOf(t, l)
	locked := replicas(l, primary)[0]
	c, err := l.Load.Start(ctx, load.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	release, err := keep(ctx, l, locked, "FLUSH TABLES WITH READ LOCK")
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if err := c.UntilEach(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}

	if err := l.Agents.Switchover(ctx, locked); err == nil || !strings.Contains(err.Error(), "has to apply") {
		t.Errorf("told %v, want what the candidate lacks", err)
	}
	if err := c.UntilEach(ctx, c.Now()); err != nil {
		t.Fatal(err)
	}
	v, err := l.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	if err != nil {
		t.Fatal(err)
	}
	sound(t, v)
	if len(v.Failures) != 0 || v.Servers[primary] != v.Acknowledged {
		t.Errorf("clients noticed: failures %v, by server %v", v.Failures, v.Servers)
	}
	t.Logf("outage %.0f ms", v.OutageMS)
}
