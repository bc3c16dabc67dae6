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
func TestReceivedGTIDs_CompleteIfApplierDeletesRelayLogFiles(t *testing.T) {
	t.Parallel()
	source := dbtest.Start(t, dbtest.Options{})
	replica := dbtest.Start(t, dbtest.Options{ID: 2, Args: []string{"--max-relay-log-size=4096"}})
	accounts := db.Accounts{Agent: db.Account{User: "baton", Password: "a"}, Probe: db.Account{User: "baton_probe", Password: "p"},
		Replication: db.Account{User: "r", Password: "r"}, ClientHosts: []string{"127.0.0.1"}}
	for _, s := range []*dbtest.Server{source, replica} {
		s.ExecUnlogged(t, append(LeastPrivilegeSQL(accounts), "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY)")...)
	}
	for id := range 100 {
		source.Exec(t, fmt.Sprintf("INSERT INTO app.t VALUES (%d)", id))
	}
	last := source.QueryValue(t, "SELECT @@gtid_binlog_pos")
	replica.Exec(t, fmt.Sprintf("CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %d, MASTER_USER = 'r', MASTER_PASSWORD = 'r', "+
		"MASTER_SSL = 0, MASTER_USE_GTID = slave_pos", source.Host, source.Port), "START SLAVE IO_THREAD")

	server, err := Open(db.Config{Socket: replica.Socket, Agent: accounts.Agent, Writer: accounts.Probe,
		NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	defer server.Close()
	conn, err := server.DialWithAgentAccount(t.Context())
	check(err)
	defer conn.Close()
	status := func() replicaStatus {
		r, err := queryReplicaStatus(t.Context(), conn)
		check(err)
		return r
	}
	dbtest.WaitUntil(t, func() bool { return status().receivedGTIDs == last }, func() string { return fmt.Sprintf("status %+v", status()) })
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
