// Package proxysqltest provides a fake ProxySQL admin interface for tests. It implements the text
// part of the MySQL protocol and, like ProxySQL, stores the documented tables in three layers in a
// real SQLite.
//
// It routes no clients and monitors no servers. A layer changes only through the documented
// command, so tests detect a missing LOAD or SAVE.
package proxysqltest

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// The credentials that the server accepts.
const (
	User     = "baton"
	Password = "s3cret"
)

// Server is a fake ProxySQL admin interface.
type Server struct {
	t      testing.TB
	tables *sqliteDB
	wg     sync.WaitGroup // the accept loop and the connection handlers

	mu             sync.Mutex
	listener       net.Listener
	received       []string
	injectedErrors map[string]string // error text by statement prefix
	closed         bool
	conns          map[net.Conn]bool
	// tlsConfig is used for clients that request TLS. If it is nil, TLS is not offered.
	tlsConfig       *tls.Config
	plaintextLogins atomic.Int64 // number of logins without TLS
}

// schemaSQL creates the tables of ProxySQL 2 that Baton reads or writes, as its documentation
// defines them.
const schemaSQL = `
CREATE TABLE mysql_servers (
    hostgroup_id INT CHECK (hostgroup_id>=0) NOT NULL DEFAULT 0,
    hostname VARCHAR NOT NULL,
    port INT CHECK (port >= 0 AND port <= 65535) NOT NULL DEFAULT 3306,
    gtid_port INT CHECK ((gtid_port <> port OR gtid_port=0) AND gtid_port >= 0 AND gtid_port <= 65535) NOT NULL DEFAULT 0,
    status VARCHAR CHECK (UPPER(status) IN ('ONLINE','SHUNNED','OFFLINE_SOFT', 'OFFLINE_HARD')) NOT NULL DEFAULT 'ONLINE',
    weight INT CHECK (weight >= 0 AND weight <=10000000) NOT NULL DEFAULT 1,
    compression INT CHECK (compression IN(0,1)) NOT NULL DEFAULT 0,
    max_connections INT CHECK (max_connections >=0) NOT NULL DEFAULT 1000,
    max_replication_lag INT CHECK (max_replication_lag >= 0 AND max_replication_lag <= 126144000) NOT NULL DEFAULT 0,
    use_ssl INT CHECK (use_ssl IN(0,1)) NOT NULL DEFAULT 0,
    max_latency_ms INT UNSIGNED CHECK (max_latency_ms>=0) NOT NULL DEFAULT 0,
    comment VARCHAR NOT NULL DEFAULT '',
    PRIMARY KEY (hostgroup_id, hostname, port));
CREATE TABLE mysql_replication_hostgroups (
    writer_hostgroup INT CHECK (writer_hostgroup>=0) NOT NULL PRIMARY KEY,
    reader_hostgroup INT NOT NULL CHECK (reader_hostgroup<>writer_hostgroup AND reader_hostgroup>=0),
    check_type VARCHAR NOT NULL DEFAULT 'read_only',
    comment VARCHAR NOT NULL DEFAULT '', UNIQUE (reader_hostgroup));
CREATE TABLE runtime_mysql_servers AS SELECT * FROM mysql_servers;
CREATE TABLE disk.mysql_servers AS SELECT * FROM mysql_servers;
CREATE TABLE runtime_mysql_replication_hostgroups AS SELECT * FROM mysql_replication_hostgroups;
CREATE TABLE disk.mysql_replication_hostgroups AS SELECT * FROM mysql_replication_hostgroups;
CREATE TABLE runtime_mysql_users (username VARCHAR NOT NULL, default_hostgroup INT NOT NULL DEFAULT 0);
CREATE TABLE runtime_mysql_query_rules (rule_id INTEGER PRIMARY KEY, destination_hostgroup INT);
CREATE TABLE runtime_global_variables (variable_name VARCHAR NOT NULL PRIMARY KEY, variable_value VARCHAR NOT NULL);
CREATE TABLE stats_mysql_connection_pool (hostgroup INT, srv_host VARCHAR, srv_port INT, status VARCHAR,
    ConnUsed INT, ConnFree INT, ConnOK INT, ConnERR INT, MaxConnUsed INT, Queries INT, Queries_GTID_sync INT, Bytes_data_sent INT, Bytes_data_recv INT, Latency_us INT);
INSERT INTO runtime_global_variables VALUES ('mysql-monitor_enabled', 'true');
`

// layerCommands maps each LOAD and SAVE command to SQL that copies both tables between layers.
var layerCommands = map[string]string{
	"LOAD MYSQL SERVERS TO RUNTIME":   copyLayerSQL("", "runtime_"),
	"SAVE MYSQL SERVERS TO DISK":      copyLayerSQL("", "disk."),
	"LOAD MYSQL SERVERS FROM DISK":    copyLayerSQL("disk.", ""),
	"SAVE MYSQL SERVERS FROM RUNTIME": copyLayerSQL("runtime_", ""),
}

func copyLayerSQL(from, to string) (statements string) {
	for _, table := range []string{"mysql_servers", "mysql_replication_hostgroups"} {
		statements += fmt.Sprintf("DELETE FROM %[2]s%[3]s; INSERT INTO %[2]s%[3]s SELECT * FROM %[1]s%[3]s; ", from, to,
			table)
	}
	return statements
}

// Start starts a server, executes the given statements, and loads and saves the result. The server
// stops when the test ends.
func Start(t testing.TB, statements ...string) *Server {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return StartOn(t, listener, statements...)
}

// StartOn is like Start, but uses the given listener.
func StartOn(t testing.TB, listener net.Listener, statements ...string) *Server {
	t.Helper()
	s := &Server{t: t, tables: startSQLite(t), injectedErrors: map[string]string{}, conns: map[net.Conn]bool{}}
	s.Exec(schemaSQL)
	s.Exec(append(statements, "LOAD MYSQL SERVERS TO RUNTIME", "SAVE MYSQL SERVERS TO DISK")...)
	s.Serve(listener)
	t.Cleanup(func() {
		s.Close()
		_ = s.tables.cmd.Process.Kill() // the process may be suspended
		s.wg.Wait()
	})
	return s
}

// Serve accepts connections on listener. It can be called again after Close.
func (s *Server) Serve(listener net.Listener) {
	s.mu.Lock()
	s.listener, s.closed = listener, false
	s.mu.Unlock()
	s.wg.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			s.wg.Go(func() { s.serve(c) })
		}
	})
}

// Addr returns the address of the admin interface.
func (s *Server) Addr() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listener.Addr().String()
}

// Close closes the listener and all connections. The tables are kept.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.listener.Close()
	s.closed = true
	for c := range s.conns {
		_ = c.Close()
	}
}

// EnableTLS makes the server offer TLS, like mysql-have_ssl.
func (s *Server) EnableTLS(certificate tls.Certificate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tlsConfig = &tls.Config{Certificates: []tls.Certificate{certificate}}
}

// PlaintextLogins returns how many clients have logged in without TLS.
func (s *Server) PlaintextLogins() int { return int(s.plaintextLogins.Load()) }

// Exec executes any statements directly, bypassing the admin interface and its restrictions.
func (s *Server) Exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		if _, _, err := s.run(statement); err != nil {
			s.t.Fatalf("%s: %v", statement, err)
		}
	}
}

// Servers returns the rows of a server table, each as "hostgroup hostname:port status".
func (s *Server) Servers(table string) (lines []string) {
	s.t.Helper()
	return s.Query("SELECT hostgroup_id, hostname || ':' || port, status FROM " + table + " ORDER BY 1, 2")
}

// Query returns the result of a query, one string per row.
func (s *Server) Query(query string) (lines []string) {
	s.t.Helper()
	_, rows, err := s.run(query)
	if err != nil {
		s.t.Fatalf("%s: %v", query, err)
	}
	for _, row := range rows {
		lines = append(lines, strings.Join(row, " "))
	}
	return lines
}

// Restart simulates a restart by reloading the servers from disk.
func (s *Server) Restart() {
	s.t.Helper()
	s.Exec("LOAD MYSQL SERVERS FROM DISK", "LOAD MYSQL SERVERS TO RUNTIME")
}

// Freeze suspends the SQLite process. The server still accepts connections, but does not respond to
// statements.
func (s *Server) Freeze() {
	if err := s.tables.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		s.t.Fatal(err)
	}
}

// InjectError makes all statements with the given prefix fail with text. An empty text removes the
// error.
func (s *Server) InjectError(beginning, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.injectedErrors[beginning] = text
}

// TakeWriteStatements returns the statements other than SELECT that clients have sent since the
// previous call.
func (s *Server) TakeWriteStatements() (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.received {
		if !strings.HasPrefix(a, "SELECT ") {
			all = append(all, a)
		}
	}
	s.received = nil
	return all
}

func (s *Server) run(statement string) (columns []string, rows [][]string, err error) {
	if layerCommand, ok := layerCommands[statement]; ok {
		statement = layerCommand
	}
	return s.tables.run(statement)
}

// execForClient executes a statement that a client has sent.
func (s *Server) execForClient(statement string) (columns []string, rows [][]string, err error) {
	s.mu.Lock()
	s.received = append(s.received, statement)
	for beginning, text := range s.injectedErrors {
		if text != "" && strings.HasPrefix(statement, beginning) {
			s.mu.Unlock()
			return nil, nil, fmt.Errorf("ProxySQL Admin Error: %s", text)
		}
	}

	s.mu.Unlock()
	if writes := !strings.HasPrefix(statement, "SELECT "); writes &&
		(strings.Contains(statement, "runtime_") || strings.Contains(statement, "disk.")) {
		return nil, nil, fmt.Errorf("ProxySQL Admin Error: clients may write only to the main layer: %s", statement)
	}
	if columns, rows, err = s.run(statement); err != nil {
		err = fmt.Errorf("ProxySQL Admin Error: %w", err)
	}
	return columns, rows, err
}
