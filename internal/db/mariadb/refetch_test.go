package mariadb

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/dbtest"
)

const (
	countReceiversSQL      = "SELECT COUNT(*) FROM information_schema.processlist WHERE command = 'Slave_IO'"
	countApplierThreadsSQL = "SELECT COUNT(*) FROM information_schema.processlist WHERE command = 'Slave_SQL'"
	countInStateSQL        = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = ?"
)

// An applier whose workers have full queues is interrupted in the middle of a transaction. Every
// transaction must still be applied exactly once.
func TestRefetch_AppliesEachTransactionOnceAfterInterruption(t *testing.T) {
	t.Parallel()
	source, replica, server := startSourceAndReplica(t, "--slave-parallel-threads=4", "--slave-parallel-max-queued=1024")
	replica.Exec(t, "START SLAVE SQL_THREAD")
	source.Exec(t, "INSERT INTO app.t VALUES (0)")
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM app.t")
	unlock := lockTableForReading(t, replica, "app.t")
	for id := range 100 {
		source.Exec(t, fmt.Sprintf("BEGIN NOT ATOMIC START TRANSACTION; INSERT INTO app.t VALUES (%d); INSERT INTO app.t VALUES (-%[1]d); COMMIT; END", id+1))
	}
	last := source.QueryValue(t, "SELECT @@gtid_binlog_pos")
	waitUntilReceived(t, server, last)
	replica.WaitForValue(t, "1", countInStateSQL, "Waiting for room in worker thread event queue")

	s := openSession(t, server)
	held, err := s.StopReceiver(t.Context())
	if err == nil {
		err = s.ReplicateFrom(t.Context(), db.Source{Node: "db1", Host: source.Host, Port: source.Port, Heartbeat: time.Second,
			Account: db.Account{User: "r", Password: "r"}, Lagging: true, KnownGTIDs: held.Received})
	}
	if err != nil {
		t.Fatal(err)
	}
	unlock()
	replica.WaitForValue(t, last, "SELECT @@gtid_slave_pos")
	replica.WaitForValue(t, "201 0", "SELECT CONCAT(COUNT(*), ' ', SUM(id)) FROM app.t")
}

// Nothing else would start the applier if the step ended between the start of the receiver and the
// start of the applier.
func TestRefetch_StartsApplierIfInterrupted(t *testing.T) {
	t.Parallel()
	_, replica, server := startSourceAndReplica(t)

	// interrupt runs start on a stopped replica and cancels it once the receiver is running.
	interrupt := func(start func(context.Context) error) {
		replica.Exec(t, "STOP SLAVE")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- start(ctx) }()
		replica.WaitForValue(t, "1", countReceiversSQL)
		cancel()
		<-ended
	}

	t.Log("the agent dies, which closes its connection")
	s := openSession(t, server)
	interrupt(func(ctx context.Context) error { return s.Exec(ctx, startReceiverBeforeApplierSQL) })
	replica.WaitForValue(t, "1", countApplierThreadsSQL)

	t.Log("the step is canceled, and the next session kills its connection")
	interrupt(openSession(t, server).startReceiverBeforeApplier)
	openSession(t, server)
	replica.WaitForValue(t, "1", countApplierThreadsSQL)
}

// A new primary can refuse the first connections, for example until its firewall gate opens. The
// receiver then keeps connecting, and the applier must start nevertheless.
func TestRefetch_StartsApplierWhileReceiverIsConnecting(t *testing.T) {
	t.Parallel()
	source, replica, server := startSourceAndReplica(t)
	replica.Exec(t, "STOP SLAVE", "CHANGE MASTER TO MASTER_CONNECT_RETRY = 1")
	source.ExecUnlogged(t, "ALTER USER r@'127.0.0.1' ACCOUNT LOCK")
	source.Exec(t, "INSERT INTO app.t VALUES (1)")

	if err := openSession(t, server).startReceiverBeforeApplier(t.Context()); err != nil {
		t.Fatal(err)
	}
	source.ExecUnlogged(t, "ALTER USER r@'127.0.0.1' ACCOUNT UNLOCK")
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM app.t")
}

// If an operator stops the receiver before the applier starts, that start would discard the relay log.
func TestRefetch_KeepsRelayLogIfReceiverStops(t *testing.T) {
	t.Parallel()
	source, replica, server := startSourceAndReplica(t)
	replica.Exec(t, "STOP SLAVE")
	source.Exec(t, "INSERT INTO app.t VALUES (1)")

	// The receiver of another channel, which cannot log in, must not count as the stopped receiver.
	replica.Exec(t, fmt.Sprintf("CHANGE MASTER 'other' TO MASTER_HOST = '%s', MASTER_PORT = %d, MASTER_USER = 'unknown'", replica.Host, replica.Port),
		"START SLAVE 'other' IO_THREAD")

	// The test ends the delay itself, so that the result does not depend on the machine's speed.
	statement := strings.Replace(startReceiverBeforeApplierSQL, fmt.Sprintf("SLEEP(%g)", applierStartDelay.Seconds()), "GET_LOCK('delay', 60)", 1)
	delay, err := server.DialWithAgentAccount(t.Context())
	if err == nil {
		err = delay.Exec(t.Context(), "DO GET_LOCK('delay', 0)")
	}
	if err != nil {
		t.Fatal(err)
	}
	s, ended := openSession(t, server), make(chan error, 1)
	go func() { ended <- s.Exec(t.Context(), statement) }()
	replica.WaitForValue(t, "1", countInStateSQL, "User lock")
	waitUntilReceived(t, server, source.QueryValue(t, "SELECT @@gtid_binlog_pos"))
	replica.Exec(t, "STOP SLAVE")
	delay.Close()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}

	if running := replica.QueryValue(t, countApplierThreadsSQL); running != "0" {
		t.Error("the applier was started although the receiver was stopped")
	}
	applyReceivedTransactions(t, server)
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM app.t")
}

// Two connections can deliver their states out of order. The older state must not be taken for a
// RESET MASTER, because reading the binary log again blocks every observation on a busy server.
func TestExecutedGTIDs_DoesNotRereadBinlogForOutdatedState(t *testing.T) {
	t.Parallel()
	source, replica, server := startSourceAndReplica(t)
	replica.Exec(t, "START SLAVE SQL_THREAD")
	conn := openSession(t, server).Conn
	countReads := func(state string) string {
		if _, err := server.parseExecutedGTIDs(t.Context(), conn, state, state); err != nil {
			t.Fatal(err)
		}
		return replica.QueryValue(t, "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Com_show_binlog_events'")
	}
	source.Exec(t, "INSERT INTO app.t VALUES (1)", "INSERT INTO app.t VALUES (2)")
	replica.WaitForValue(t, "0-1-2", "SELECT @@gtid_slave_pos")

	before := countReads("0-1-2")
	if after := countReads("0-1-1"); after != before {
		t.Errorf("an outdated state changed the number of binary log reads from %s to %s", before, after)
	}
	replica.Exec(t, "RESET MASTER")
	if countReads("") == before {
		t.Error("the binary log was not read again after RESET MASTER")
	}
}

// openSession opens a session and closes it at the end of the test.
func openSession(t *testing.T, server *Server) *session {
	t.Helper()
	s, err := server.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s.(*session)
}

// lockTableForReading holds a read lock on a table until unlock is called or the server stops.
func lockTableForReading(t *testing.T, s *dbtest.Server, table string) (unlock func()) {
	t.Helper()
	s.ExecUnlogged(t, "CREATE USER backup@'127.0.0.1' IDENTIFIED BY 'b'", "GRANT SELECT, LOCK TABLES ON *.* TO backup@'127.0.0.1'")
	client := s.Client(t, "backup", "b")
	if _, err := client.ExecContext(t.Context(), "LOCK TABLES "+table+" READ"); err != nil {
		t.Fatal(err)
	}
	return func() { client.Close() }
}
