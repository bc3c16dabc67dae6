//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
)

// TestManualServerChanges_FailedStatusQueryDoesNotHidePromotion promotes a server whose status queries
// fail as soon as it is writable, so its last status says read-only. An agent that believed that status
// would make the server writable again, and would not fence it after a failover.
func TestManualServerChanges_FailedStatusQueryDoesNotHidePromotion(t *testing.T) {
	l, ctx, primary := useSteadyLab(t, flavor.MariaDB)
	candidate := replicaNames(l, primary)[0]
	id, err := l.Servers.QueryValue(ctx, candidate, "SELECT @@server_id")
	noError(t, err)
	execOn(t, l, primary, // every status query reads baton.epochs
		`CREATE FUNCTION baton.fail_if_writable() RETURNS INT NO SQL BEGIN
			IF @@global.server_id = `+id+` AND NOT @@global.read_only THEN SIGNAL SQLSTATE '45000'; END IF;
			RETURN 1;
		END`,
		"CREATE TABLE baton.markers LIKE baton.epochs",
		"CREATE VIEW baton.failing AS SELECT * FROM baton.markers WHERE baton.fail_if_writable()",
		"RENAME TABLE baton.markers TO baton.unused, baton.epochs TO baton.markers, baton.failing TO baton.epochs")
	logFile := filepath.Join(l.Dir, candidate, "agent.log")
	before, err := os.ReadFile(logFile)
	noError(t, err)

	switchoverCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	switched := make(chan error, 1)
	go func() { switched <- l.Agents.Switchover(switchoverCtx, candidate) }() // it cannot complete without a status
	var log string
	noError(t, waitStatus(ctx, l, "three status queries have failed", []string{candidate}, func(api.Status) error {
		content, err := os.ReadFile(logFile)
		if err != nil {
			return err
		}
		if log = string(content[len(before):]); strings.Count(log, "failed to read the database server's state") < 3 {
			return errors.New("the agent has logged fewer")
		}
		return nil
	}))
	if n := len(regexp.MustCompile(`msg="step started".* step=writable `).FindAllString(log, -1)); n != 1 {
		t.Errorf("the agent made its server writable %d times, want once", n)
	}

	execOn(t, l, candidate, "RENAME TABLE baton.epochs TO baton.failing, baton.markers TO baton.epochs",
		"DROP VIEW baton.failing", "DROP TABLE baton.unused", "DROP FUNCTION baton.fail_if_writable")
	noError(t, <-switched)
	waitSteady(t, l)
}
