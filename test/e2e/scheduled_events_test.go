//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// A server that restarts is read-only without fencing, which would have disabled its events.
func TestScheduledEvents_AreDisabledOnFormerPrimaryAfterPowerLoss(t *testing.T) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) {
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true, Witness: true, Settings: []string{"event_scheduler=ON"}})
			old := currentPrimary(t, l)
			next := replicaNames(l, old)[0]
			execOn(t, l, old, "CREATE EVENT app.nightly ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM app.writes")
			awaitValue(t, l, next, "SELECT COUNT(*) FROM baton.events WHERE schema_name != ''", "1")
			mustInjectFault(t, l, "power", old)
			waitUntilPrimary(t, l, next)
			_, err := l.Faults.Heal(testContext(t))
			noError(t, err)
			waitSteady(t, l)

			const state = "SELECT CONCAT(status = 'ENABLED', ' ', @@event_scheduler) FROM information_schema.events"
			awaitValue(t, l, next, state, "1 ON")
			awaitValue(t, l, old, state, "0 ON")
		})
	}
}

// The primary has just recorded its events, so its next periodic record would come after the switchover.
func TestScheduledEvents_KeepChangesFromJustBeforeSwitchover(t *testing.T) {
	t.Parallel()
	const schedule = " ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM app.writes"
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) {
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true, Witness: true, Settings: []string{"event_scheduler=ON"}})
			old := currentPrimary(t, l)
			next := replicaNames(l, old)[0]
			noError(t, waitForSwitchoverCandidate(testContext(t), l, old, next))
			execOn(t, l, old, "CREATE EVENT app.cleanup"+schedule)
			awaitValue(t, l, next, "SELECT COUNT(*) FROM baton.events WHERE schema_name != ''", "1")
			execOn(t, l, old, "ALTER EVENT app.cleanup DISABLE", "CREATE EVENT app.report"+schedule)
			mustRunBaton(t, l, old, "switchover")

			awaitValue(t, l, next, eventStatesSQL, "cleanup DISABLED,report ENABLED")
		})
	}
}

const eventStatesSQL = "SELECT GROUP_CONCAT(event_name, ' ', status ORDER BY event_name) FROM information_schema.events"

// forEachPairWithEvents runs a test on a pair of each flavor, whose primary has an enabled event app.nightly.
func forEachPairWithEvents(t *testing.T, test func(*testing.T, *incident)) {
	t.Parallel()
	for _, flavorName := range []string{flavor.MySQL, flavor.MariaDB} {
		t.Run(flavorName, func(t *testing.T) {
			c := startIncidentInPair(t, flavorName, "event_scheduler=ON")
			execOn(t, c.lab, c.primary, "CREATE EVENT app.nightly ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM app.writes")
			awaitValue(t, c.lab, c.replica, "SELECT COUNT(*) FROM baton.events WHERE schema_name != ''", "1")
			noError(t, waitForSwitchoverCandidate(testContext(t), c.lab, c.primary, c.replica))
			test(t, c)
		})
	}
}

// startSwitchover returns a function that waits for the command.
func (c *incident) startSwitchover() (wait func() error) {
	result := make(chan error, 1)
	go func() {
		_, err := runBaton(c.t, c.lab, c.primary, "switchover")
		result <- err
	}()
	wait = sync.OnceValue(func() error { return <-result })
	c.t.Cleanup(func() { _ = wait() })
	return wait
}

// The event's INSERT runs until the test releases a named lock.
func TestScheduledEvents_StayEnabledWhileSwitchoverWaitsForOne(t *testing.T) {
	forEachPairWithEvents(t, func(t *testing.T, c *incident) {
		release := c.holdLock("DO GET_LOCK('report', 0)")
		execOn(t, c.lab, c.primary, "CREATE TABLE app.report (v INT PRIMARY KEY)",
			"CREATE EVENT app.once ON SCHEDULE AT NOW() DO INSERT INTO app.report VALUES (GET_LOCK('report', 600))")
		awaitValue(t, c.lab, c.primary, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock' AND time > 1", "1")
		wait := c.startSwitchover()
		c.waitForStatus(`INSERT\s+of\s+root\s+at\s+\S+\s+has\s+been\s+running`)
		awaitValue(t, c.lab, c.primary, "SELECT status FROM information_schema.events WHERE event_name = 'nightly'", "ENABLED")
		release()
		noError(t, wait())
		awaitValue(t, c.lab, c.replica, "SELECT v FROM app.report", "1")
	})
}

func TestScheduledEvents_AreEnabledWhenSwitchoverStopsTrying(t *testing.T) {
	forEachPairWithEvents(t, func(t *testing.T, c *incident) {
		execOn(t, c.lab, c.primary, "CREATE TABLE app.report (v INT PRIMARY KEY)")
		defer c.holdLock("LOCK TABLES app.report WRITE")()
		wait := c.startSwitchover()
		const stopped = `no\s+further\s+attempt`
		c.waitForStatus(stopped)
		awaitValue(t, c.lab, c.primary, eventStatesSQL, "nightly ENABLED")
		c.waitForStatus(stopped) // the rollback, which also enables them, has not begun
		if wait() == nil {
			t.Error("the switchover succeeded despite the lock")
		}
	})
}

// The primary records no state for an event that is disabled as on a replica.
func TestScheduledEvents_NoticeEndsWhenOperatorHasDecided(t *testing.T) {
	forEachPairWithEvents(t, func(t *testing.T, c *incident) {
		execOn(t, c.lab, c.primary, "CREATE EVENT app.late ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DISABLE ON SLAVE DO DELETE FROM app.writes")
		c.baton("switchover")
		c.waitForStatus(`events-unknown`, `app\.late`)
		execOn(t, c.lab, c.replica, "ALTER EVENT app.late ENABLE")
		waitForCondition(t, "the notice ends", func(ctx context.Context) error {
			status, err := c.readStatusOf(ctx, c.replica)
			if err == nil && strings.Contains(status, "events-unknown") {
				err = errors.New(status)
			}
			return err
		})
	})
}
