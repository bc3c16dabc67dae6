package e2e_test

import (
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// TestReclone_PreservesObjectsOfPair uses two servers, so that the donor is the primary.
func TestReclone_PreservesObjectsOfPair(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) {
			skipUnlessRecloneAvailable(t, flavorName)
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true, Servers: 2, Witness: true, Settings: []string{"event_scheduler=ON"}})
			waitSteady(t, l)
			primary := currentPrimary(t, l)
			c := recloneCase{l: l, primary: primary, donor: primary, node: replicaNames(l, primary)[0]}
			c.testEventsDoNotRunOnCopy(t)
		})
	}
}

func (c recloneCase) testEventsDoNotRunOnCopy(t *testing.T) {
	l := c.l
	execOn(t, l, c.primary, "CREATE TABLE app.ticks (id SERIAL, server INT UNSIGNED)",
		"CREATE EVENT app.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO app.ticks VALUES (NULL, @@server_id)")
	const attributes = "SELECT CONCAT_WS(' ', definer, created, starts, sql_mode, collation_connection, @@event_scheduler) FROM information_schema.events"
	want, err := l.Servers.QueryValue(testContext(t), c.primary, attributes)
	noError(t, err)

	mustRunBaton(t, l, c.primary, "rejoin", c.node, "--reclone", "--force", "--yes")
	awaitValue(t, l, c.node, attributes+" WHERE status LIKE '%SIDE_DISABLED'", want)
	waitSteady(t, l)
	const hasRunHere = "SELECT COUNT(*) > 0 FROM app.ticks WHERE server = @@server_id"
	awaitValue(t, l, c.node, hasRunHere, "0")

	awaitValue(t, l, c.node, "SELECT COUNT(*) FROM baton.events", "1")
	retryBatonUntilSuccess(t, l, c.node, "switchover", "--to", c.node)
	awaitValue(t, l, c.node, hasRunHere, "1")
	execOn(t, l, c.node, "DROP EVENT app.tick")
}
