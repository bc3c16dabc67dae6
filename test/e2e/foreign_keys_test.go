//go:build lab

package e2e_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/baton-db/baton/test/lab"
)

// testDeletesCascadeAfterRestart makes several sessions the first users of each parent table. MySQL 8
// skips some cascading deletes then, unless the agent has loaded the foreign keys.
func testDeletesCascadeAfterRestart(t *testing.T, l *lab.Lab) {
	const tables, sessions = 20, 4
	ctx := testContext(t)
	statements := []string{"SET foreign_key_checks = 0", "CREATE TABLE app.orphan (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES app.dropped (id))"}
	var counts []string
	for i := range tables {
		parent, child := fmt.Sprintf("app.`parent's %d`", i), fmt.Sprint("app.child", i)
		statements = append(statements, "CREATE TABLE "+parent+" (id INT PRIMARY KEY)",
			"CREATE TABLE "+child+" (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES "+parent+" (id) ON DELETE CASCADE)",
			"INSERT INTO "+parent+" VALUES (0), (1), (2), (3)", "INSERT INTO "+child+" SELECT id FROM "+parent)
		counts = append(counts, "(SELECT COUNT(*) FROM "+child+")")
	}
	countChildRows := "SELECT " + strings.Join(counts, " + ")
	execOn(t, l, currentPrimary(t, l), statements...)
	for _, n := range l.DataNodes() {
		awaitValue(t, l, n, countChildRows, fmt.Sprint(tables*sessions))
	}
	for _, n := range l.DataNodes() {
		mustInjectFault(t, l, "power", n)
	}
	_, err := l.Faults.Heal(ctx)
	noError(t, err)
	waitSteady(t, l)

	pool := l.Servers.OpenWithTimeout(currentPrimary(t, l), waitLimit)
	defer pool.Close()
	pool.SetMaxOpenConns(sessions)
	pool.SetMaxIdleConns(sessions)
	for i := range tables {
		var deletes sync.WaitGroup
		for id := range sessions {
			deletes.Go(func() {
				if _, err := pool.ExecContext(ctx, fmt.Sprintf("DELETE FROM app.`parent's %d` WHERE id = %d", i, id)); err != nil {
					t.Error(err)
				}
			})
		}
		deletes.Wait()
	}
	for _, n := range l.DataNodes() {
		awaitValue(t, l, n, countChildRows, "0")
	}
}
