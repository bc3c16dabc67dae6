//go:build lab

package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/test/lab"
)

// TestErrantTransactions_JustBeforeFailoverCostNoMariaDBReplica runs FLUSH PRIVILEGES on all replicas.
// The primary crashes before the agents have compared them with it.
func TestErrantTransactions_JustBeforeFailoverCostNoMariaDBReplica(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Defaults: true})
	execOn(t, l, currentPrimary(t, l), "CREATE TABLE app.kept (id INT PRIMARY KEY, v VARCHAR(100))", "INSERT INTO app.kept VALUES (1, 'one')")
	for _, tt := range []struct{ name, onPrimary, rows string }{
		{"idle primary", "DO 1", "1 one"},
		{"the primary uses the same sequence number", "INSERT INTO app.kept VALUES (2, 'two')", "1 one,2 two"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			waitSteady(t, l)
			primary := currentPrimary(t, l)
			for _, n := range replicaNames(l, primary) {
				execOn(t, l, n, "FLUSH PRIVILEGES")
			}
			execOn(t, l, primary, tt.onPrimary)
			mustInjectFault(t, l, "crash", primary)
			waitForNewPrimary(t, l, primary)
			_, err := l.Faults.Heal(testContext(t))
			noError(t, err)
			waitSteady(t, l)
			assertRowsOnAllServers(t, l, "app.kept", tt.rows)
		})
	}
}
