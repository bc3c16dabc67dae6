package mariadb

import (
	"fmt"
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/dbtest"
)

// The applier deletes each relay log file that it has finished. If that happens between the status
// query and the scan, the missing file must not be taken for the end of the relay log.
func TestReceivedGTIDs_AreCompleteIfApplierDeletesRelayLogFiles(t *testing.T) {
	t.Parallel()
	replica, server, last := startReplicaWithRelayLog(t, "--max-relay-log-size=4096")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn, err := server.DialWithAgentAccount(t.Context())
	check(err)
	defer conn.Close()
	status := func() replicaStatus {
		r, err := queryReplicaStatus(t.Context(), conn)
		check(err)
		return r
	}
	replica.Exec(t, "STOP SLAVE")
	replica.Exec(t, fmt.Sprintf("CHANGE MASTER TO MASTER_USE_GTID = no, RELAY_LOG_FILE = '%s', RELAY_LOG_POS = 4", status().relayFile))
	outdated := status()
	executed, err := server.executedGTIDs(t.Context(), conn)
	check(err)
	want, err := executed.ExtendToReceivedPosition(last)
	check(err)

	checkReceived := func(when string) {
		t.Helper()
		server.relayScan = relayScan{}
		got, complete, err := server.receivedGTIDs(t.Context(), conn, outdated, executed, noEventLimit)
		if err != nil || !complete || !got.Equal(want) || status().relayFile == outdated.relayFile {
			t.Errorf("%s: received %s (complete %t, error %v), want %s", when, got, complete, err, want)
		}
	}

	// A duplicate key stops the applier in the middle of the relay log.
	replica.ExecUnlogged(t, "INSERT INTO app.t VALUES (50)")
	replica.Exec(t, "START SLAVE SQL_THREAD")
	dbtest.WaitUntil(t, func() bool { r := status(); return r.SQLErrno != 0 && !r.IsApplierRunning() }, func() string { return "the applier runs" })
	checkReceived("after half of the relay log")

	replica.ExecUnlogged(t, "DELETE FROM app.t WHERE id = 50")
	replica.Exec(t, "START SLAVE SQL_THREAD")
	replica.WaitForValue(t, last, "SELECT @@gtid_slave_pos")
	checkReceived("after the whole relay log")
}

// MariaDB 10.11 crashes if its parallel applier starts in the middle of a relay log, and the name of
// the source's binary log was lost in a crash.
func TestWaitApplied_AppliesRelayLogInParallelAfterCrash(t *testing.T) {
	t.Parallel()
	replica, server, last := startReplicaWithRelayLog(t, "--slave-parallel-threads=4", "--skip-slave-start")
	replica.ExecUnlogged(t, "INSERT INTO app.t VALUES (50)") // stops the applier in the middle
	replica.Exec(t, "START SLAVE SQL_THREAD")
	replica.WaitForValue(t, "51", "SELECT COUNT(*) FROM app.t")
	replica.Kill(t)
	replica.StartProcess(t)
	replica.ExecUnlogged(t, "DELETE FROM app.t WHERE id = 50")

	applyReceivedTransactions(t, server)
	replica.WaitForValue(t, last, "SELECT @@gtid_slave_pos")
}

// A replica that crashes after a DDL statement, but before it has updated gtid_slave_pos, must not
// execute that statement again. The applier would stop with error 1950.
func TestWaitApplied_DoesNotRepeatDDLAfterCrash(t *testing.T) {
	t.Parallel()
	source, replica, server := startSourceAndReplica(t, "--skip-slave-start")
	replica.Exec(t, "START SLAVE SQL_THREAD")
	source.Exec(t, "INSERT INTO app.t VALUES (1)")
	beforeDDL := source.QueryValue(t, "SELECT @@gtid_binlog_pos")
	replica.WaitForValue(t, beforeDDL, "SELECT @@gtid_slave_pos")

	lockTableForReading(t, replica, "mysql.gtid_slave_pos")
	source.Exec(t, "CREATE TABLE app.u (id INT PRIMARY KEY)")
	replica.WaitForValue(t, source.QueryValue(t, "SELECT @@gtid_binlog_pos"), "SELECT @@gtid_binlog_pos")
	source.Exec(t, "INSERT INTO app.u VALUES (1)")
	waitUntilReceived(t, server, source.QueryValue(t, "SELECT @@gtid_binlog_pos"))
	replica.Kill(t)
	replica.StartProcess(t)
	if got := replica.QueryValue(t, "SELECT @@gtid_slave_pos"); got != beforeDDL {
		t.Fatalf("gtid_slave_pos is %s after the crash, want %s", got, beforeDDL)
	}

	applyReceivedTransactions(t, server)
	replica.WaitForValue(t, "1", "SELECT COUNT(*) FROM app.u")
}

// applyReceivedTransactions stops the receiver and applies the relay log, as a promotion does.
func applyReceivedTransactions(t *testing.T, server *Server) {
	t.Helper()
	session := openSession(t, server)
	held, err := session.StopReceiver(t.Context())
	if err == nil {
		err = session.WaitApplied(t.Context(), held.Received, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// startReplicaWithRelayLog starts a replica that has received 100 transactions and applied none. It
// also returns the GTID of the last one.
func startReplicaWithRelayLog(t *testing.T, args ...string) (replica *dbtest.Server, server *Server, last string) {
	t.Helper()
	source, replica, server := startSourceAndReplica(t, args...)
	for id := range 100 {
		source.Exec(t, fmt.Sprintf("INSERT INTO app.t VALUES (%d)", id))
	}
	last = source.QueryValue(t, "SELECT @@gtid_binlog_pos")
	waitUntilReceived(t, server, last)
	return replica, server, last
}

// startSourceAndReplica starts a source and a replica whose applier is stopped. server is the
// replica's driver.
func startSourceAndReplica(t *testing.T, replicaArgs ...string) (source, replica *dbtest.Server, server *Server) {
	t.Helper()
	source = dbtest.Start(t, dbtest.Options{})
	replica = dbtest.Start(t, dbtest.Options{ID: 2, Args: replicaArgs})
	accounts := db.Accounts{Agent: db.Account{User: "baton", Password: "a"}, Probe: db.Account{User: "baton_probe", Password: "p"},
		Replication: db.Account{User: "r", Password: "r"}, ClientHosts: []string{"127.0.0.1"}}
	for _, s := range []*dbtest.Server{source, replica} {
		s.ExecUnlogged(t, append(LeastPrivilegeSQL(accounts), "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY)")...)
	}
	replica.Exec(t, fmt.Sprintf("CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %d, MASTER_USER = 'r', MASTER_PASSWORD = 'r', "+
		"MASTER_SSL = 0, MASTER_USE_GTID = slave_pos", source.Host, source.Port), "START SLAVE IO_THREAD")

	server, err := Open(db.Config{Socket: replica.Socket, Agent: accounts.Agent, Writer: accounts.Probe,
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return source, replica, server
}

// waitUntilReceived waits until the replica's received GTID position is last.
func waitUntilReceived(t *testing.T, server *Server, last string) {
	t.Helper()
	conn, err := server.DialWithAgentAccount(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var r replicaStatus
	dbtest.WaitUntil(t, func() bool {
		r, err = queryReplicaStatus(t.Context(), conn)
		return err == nil && r.receivedGTIDs == last
	}, func() string { return fmt.Sprintf("status %+v, error %v", r, err) })
}
