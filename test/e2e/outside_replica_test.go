//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/test/lab"
)

// startOutsideReplica starts an asynchronous replica that follows source until the test ends.
func startOutsideReplica(t *testing.T, l *lab.Lab, source string) *externalServer {
	execOn(t, l, currentPrimary(t, l), createReplicationAccountSQL...)
	s := startExternalServer(t, l)
	t.Cleanup(func() { _ = s.Signal(unix.SIGKILL) })
	s.exec(t, changeSourceStatements(l.Flavor, "", source)...)
	return s
}

func (s *externalServer) awaitValue(t *testing.T, query, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, fmt.Sprintf("%s returns %s on the external server", query, want), func(ctx context.Context) error {
		var got string
		if err := s.db.QueryRowContext(ctx, query).Scan(&got); err != nil || got == want {
			return err
		}
		return fmt.Errorf("it returns %s", got)
	}))
}

// awaitRecordedBy waits until the agent of the server's source has seen the server.
func (s *externalServer) awaitRecordedBy(t *testing.T, l *lab.Lab, node string) {
	waitForCondition(t, node+" has recorded "+s.host, func(context.Context) error {
		if found, _ := filepath.Glob(filepath.Join(l.Dir, node, "state", "*", "state", "binlog-consumers.json")); len(found) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
}

func (s *externalServer) requireNamedInReport(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	out := mustRunBaton(t, l, node, "lost", "-o", "json")
	if named := strings.Count(out, "outside@"+s.host); named == 0 || named != strings.Count(out, "the outside consumer") {
		t.Errorf("want the external server as the only consumer, got\n%s", out)
	}
}

// TestRewind_ReusesNoGTIDOnMariaDB promotes a server whose rewound sequence numbers are far ahead of the
// cluster's. An outside replica with those numbers would silently skip as many new transactions.
func TestRewind_ReusesNoGTIDOnMariaDB(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MariaDB})
	waitSteady(t, l)
	primary := currentPrimary(t, l)
	node := replicaNames(l, primary)[0]
	execOn(t, l, primary, "CREATE TABLE app.kept (id INT PRIMARY KEY)")
	host, _, _ := strings.Cut(l.DirectAddress(node), ":")
	outside := startOutsideReplica(t, l, host)
	outside.awaitValue(t, "SELECT COUNT(*) FROM app.kept", "0")
	outside.awaitRecordedBy(t, l, node)

	// The rewound transactions contain a skip themselves, so one more skip would not be enough.
	const rewound = gtid.SequenceGap + 1000
	execOn(t, l, node, fmt.Sprintf("SET STATEMENT gtid_seq_no = %d FOR INSERT INTO app.kept VALUES (0)", rewound))
	outside.awaitValue(t, "SELECT COUNT(*) FROM app.kept", "1")
	outside.exec(t, "STOP SLAVE", "SET GLOBAL gtid_strict_mode = ON")
	waitForLostReport(t, l, node, 1)
	outside.requireNamedInReport(t, l, node)
	mustRunBaton(t, l, primary, "rejoin", node, "--rewind", "--yes")
	waitSteady(t, l)
	retryBatonUntilSuccess(t, l, node, "restart") // the new agent has only the report
	retryBatonUntilSuccess(t, l, primary, "switchover", "--to", node)
	waitSteady(t, l)
	awaitValue(t, l, node, fmt.Sprintf("SELECT SUBSTRING_INDEX(@@gtid_binlog_pos, '-', -1) > %d", rewound), "1")

	outside.exec(t, "START SLAVE")
	waitForCondition(t, "the primary refuses the outside replica", func(context.Context) error {
		log, err := os.ReadFile(filepath.Join(l.Dir, "outside", "mysqld.log"))
		if err == nil && !strings.Contains(string(log), "is missing the GTID") {
			return errors.New(string(log))
		}
		return err
	})

	// A reclone discards transactions in domains that only sessions use.
	primary, node = node, primary
	skipUnlessRecloneAvailable(t, flavor.MariaDB)
	execOn(t, l, node, "SET STATEMENT gtid_domain_id = 7 FOR INSERT INTO app.kept VALUES (7)", "SET STATEMENT gtid_domain_id = 8 FOR INSERT INTO app.kept VALUES (8)")
	waitForLostReport(t, l, node, 2)
	mustRunBaton(t, l, primary, "rejoin", node, "--reclone", "--yes")
	returnHome(t, l, node)
	waitSteady(t, l)
	awaitValue(t, l, primary, "SELECT @@gtid_binlog_pos LIKE '%,7-%-1000000000,8-%-1000000000'", "1")
}

// writeGTIDToDiscard writes a row to app.discarded on a read-only server. After the server's repair, the
// returned function checks that no new transaction can get that GTID.
func writeGTIDToDiscard(t *testing.T, l *lab.Lab, node string) (requireNoReuse func()) {
	const insert, count = "INSERT INTO app.discarded VALUES ()", "SELECT COUNT(*) FROM app.discarded"
	if l.Flavor == flavor.MySQL {
		noError(t, execOnReadOnlyServer(t, l, node, insert))
		executed, err := l.Servers.QueryValue(testContext(t), node, "SELECT @@global.gtid_executed")
		noError(t, err)
		return func() {
			awaitValue(t, l, node, count, "0")
			for _, n := range l.DataNodes() {
				awaitValue(t, l, n, fmt.Sprintf("SELECT GTID_SUBSET('%s', @@global.gtid_executed)", executed), "1")
			}
		}
	}
	const discarded = 20 * gtid.SequenceGap // beyond the cluster's own skips
	noError(t, execOnReadOnlyServer(t, l, node, fmt.Sprintf("SET STATEMENT gtid_seq_no = %d FOR %s", discarded, insert)))
	return func() {
		awaitValue(t, l, node, count, "0")
		primary := currentPrimary(t, l)
		returnHome(t, l, node)
		awaitValue(t, l, node, fmt.Sprintf("SELECT SUBSTRING_INDEX(@@gtid_binlog_pos, '-', -1) > %d", discarded), "1")
		returnHome(t, l, primary)
	}
}
