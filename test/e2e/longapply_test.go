//go:build lab

package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestFailover_WaitsWhileReplicasApplyOneLongTransaction cuts the primary's power while both
// replicas apply one statement that takes longer than timing.promote_stall. The statement is slow
// only on read-only servers.
func TestFailover_WaitsWhileReplicasApplyOneLongTransaction(t *testing.T) {
	t.Parallel()
	const slowRows = "INSERT INTO app.promised SELECT a.id + 1000 + SLEEP(IF(@@global.read_only, 0.1, 0)) FROM app.numbers a"
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			runSubtestsInOneLab(t, lab.Options{Flavor: flavorName}, labSubtest{"rows", func(t *testing.T, l *lab.Lab) {
				ctx, primary := testContext(t), currentPrimary(t, l)
				mustRunBaton(t, l, primary, "config", "set", "timing.promote_stall=3s") // far below the statement's 12 s
				numbers := make([]string, 120)
				for i := range numbers {
					numbers[i] = fmt.Sprintf("(%d)", i)
				}
				execOn(t, l, primary, "CREATE TABLE app.numbers (id INT PRIMARY KEY)",
					"INSERT INTO app.numbers VALUES "+strings.Join(numbers, ","))
				noError(t, l.WaitSteady(ctx))
				before, err := l.Agents.Status(ctx, primary)
				noError(t, err)

				execOn(t, l, primary, "SET SESSION binlog_format = STATEMENT", slowRows)
				mustInjectFault(t, l, "power", primary)
				others := replicaNames(l, primary)
				noError(t, waitStatus(ctx, l, "the status shows the applier's progress", others[:1], func(st api.Status) error {
					if text := fmt.Sprint(st.Waiting); !strings.Contains(text, "rows/s") || !strings.Contains(text, "app.promised") {
						return fmt.Errorf("the status is waiting for %s", text)
					}
					return nil
				}))
				next := waitForNewPrimary(t, l, primary)
				after, err := l.Agents.Status(ctx, next)
				noError(t, err)
				if want := before.Epoch + cluster.Epoch(1); after.Epoch != want {
					t.Errorf("the epoch is %d, want %d after one failover", after.Epoch, want)
				}
				awaitValue(t, l, next, "SELECT COUNT(*) FROM app.promised", "120")
			}})
		})
	}
}
