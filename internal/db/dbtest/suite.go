package dbtest

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/gtid"
	"github.com/baton-db/baton/internal/db"
)

// The accounts that the suite creates on every test server.
var (
	agentAccount       = db.Account{User: "baton", Password: "agent's \\ own"}
	probeAccount       = db.Account{User: "baton_probe", Password: "probe"}
	replicationAccount = db.Account{User: "baton_repl", Password: "it's \\ replication"}
)

// Driver describes a driver for the conformance suite.
type Driver struct {
	Flavor string
	// OldPluginNodes lists the numbers of the nodes that load MySQL's old semi-sync plugins.
	OldPluginNodes []int
	// Open opens the driver for a server. nodeOf returns the node that listens on a port of the
	// loopback address.
	Open func(s *Server, agent, prober db.Account,
		nodeOf func(host string, port int) (cluster.NodeName, bool)) (db.Server, error)
	// Accounts returns the SQL statements that create the accounts.
	Accounts func(agent, prober, replication db.Account) []string
}

// Run runs the conformance suite for package db against the driver.
func (d Driver) Run(t *testing.T) {
	for name, test := range map[string]func(*testing.T, Driver){
		"observer":            testObserver,
		"durability":          testDurability,
		"probes":              testProbes,
		"refused accounts":    testRefusedAccounts,
		"stop waiting":        testStopWaitingForAcks,
		"blocked detach":      testStopWaitingDuringDetach,
		"blockers":            testListBlockers,
		"applier progress":    testApplierProgress,
		"interrupted applier": testInterruptedApplier,
		"sessions":            testSessions,
		"replication":         testReplication,
		"failover":            testFailover,
		"relay log preserved": testRelayLogPreserved,
		"primary operations":  testPrimaryOps,
		"own transactions":    testOwnTransactions,
		"sequence numbers":    testSkipSequenceNumbers,
		"accounts and audit":  testAccountsAndAudit,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, d)
		})
	}
}

// testNode is a test server together with its driver.
type testNode struct {
	*Server
	db   db.Server
	name cluster.NodeName
	t    *testing.T
}

// startNodes starts n read-only servers named db1, db2 and so on, whose drivers recognize each
// other as nodes. The user app has all privileges on the schema app.
func startNodes(t *testing.T, d Driver, n int) []*testNode {
	t.Helper()
	var all []*testNode
	nodeOf := func(_ string, port int) (cluster.NodeName, bool) {
		for _, n := range all {
			if n.Port == port {
				return n.name, true
			}
		}
		return "", false
	}

	for i := range n {
		one := &testNode{Server: Start(t, Options{ID: uint32(i + 1), Flavor: d.Flavor, OldPlugins: slices.Contains(d.OldPluginNodes, i+1)}),
			name: cluster.NodeName([]string{"db1", "db2", "db3"}[i]), t: t}
		one.ExecUnlogged(t, d.Accounts(agentAccount, probeAccount, replicationAccount)...)
		one.ExecUnlogged(t, "CREATE USER app@'127.0.0.1' IDENTIFIED BY 'app'", "GRANT ALL ON app.* TO app@'127.0.0.1'")
		open, err := d.Open(one.Server, agentAccount, probeAccount, nodeOf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { open.Close() })
		one.db = open
		all = append(all, one)
	}
	return all
}

// testContext returns a context with a generous timeout for one call to a server.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), WaitTimeout)
	t.Cleanup(cancel)
	return ctx
}

func (n *testNode) observe() db.Observation {
	n.t.Helper()
	o, err := n.db.Observe(testContext(n.t))
	if err != nil {
		n.t.Fatal(err)
	}
	return o
}

// openSession opens a session and closes it at the end of the test.
func (n *testNode) openSession() db.Session {
	n.t.Helper()
	s, err := n.db.Session(testContext(n.t))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { s.Close() })
	return s
}

// runStep runs one step in a new session and fails the test on error.
func (n *testNode) runStep(step func(context.Context, db.Session) error) {
	n.t.Helper()
	s := n.openSession()
	defer s.Close()
	if err := step(testContext(n.t), s); err != nil {
		n.t.Fatal(err)
	}
}

// promote makes the node a writable primary and creates the table app.t.
func (n *testNode) promote() {
	n.t.Helper()
	n.runStep(func(ctx context.Context, s db.Session) error {
		if err := s.DetachFromSource(ctx); err != nil {
			return err
		}
		if err := s.SetReadOnly(ctx, false, time.Second); err != nil {
			return err
		}
		return n.db.EnsureSchema(ctx)
	})
	n.Exec(n.t, "CREATE DATABASE IF NOT EXISTS app", "CREATE TABLE IF NOT EXISTS app.t (v INT PRIMARY KEY) ENGINE=InnoDB")
}

func (n *testNode) asSource(semiSync bool) db.Source {
	return db.Source{Node: n.name, Host: "127.0.0.1", Port: n.Port, Account: replicationAccount,
		Heartbeat: 50 * time.Millisecond, SemiSync: semiSync}
}

// replicateFrom makes n a replica of source and waits until it is connected and has caught up.
func (n *testNode) replicateFrom(source *testNode, semiSync bool) {
	n.t.Helper()
	n.runStep(func(ctx context.Context, s db.Session) error {
		for {
			err := s.ReplicateFrom(ctx, source.asSource(semiSync))
			var unapplied *db.UnappliedTransactionsError
			if !errors.As(err, &unapplied) {
				return err
			}
			if err := s.WaitApplied(ctx, unapplied.Missing, nil); err != nil {
				return err
			}
		}
	})

	want := source.observe().Server.Executed
	n.waitForObservation("the replica has caught up with "+string(source.name), func(o db.Observation) bool {
		return o.Server.Replica.Receiver && o.Server.Executed.Contains(want)
	})
}

// waitForObservation polls the server and returns the first observation that satisfies the
// condition.
func (n *testNode) waitForObservation(what string, condition func(db.Observation) bool) (o db.Observation) {
	n.t.Helper()
	WaitUntil(n.t, func() bool {
		o = n.observe()
		return condition(o)
	}, func() string { return what + "; actual state: " + describeObservation(o) })
	return o
}

func describeObservation(o db.Observation) string {
	r := o.Server.Replica
	return "executed " + o.Server.Executed.String() + ", received " + r.Received.String() + ", source " +
		string(r.Source) + r.Foreign + ", error " + r.Error + " " + o.IncompleteReason
}

// waitForRow waits until app.t contains the row v.
func (n *testNode) waitForRow(v int) {
	n.t.Helper()
	n.WaitForValue(n.t, "1", "SELECT COUNT(*) FROM app.t WHERE v = ?", v)
}

func (n *testNode) executedGTIDs() gtid.Set { return n.observe().Server.Executed }

// queryRows returns all rows of a query as text.
func (n *testNode) queryRows(query string) (all []map[string]string) {
	n.t.Helper()
	r, err := n.root.QueryContext(testContext(n.t), query)
	if err != nil {
		n.t.Fatalf("%s: %v", query, err)
	}
	defer r.Close()
	names, err := r.Columns()
	values, into := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		into[i] = &values[i]
	}
	for err == nil && r.Next() {
		err = r.Scan(into...)
		row := map[string]string{}
		for i, name := range names {
			row[name] = values[i].String
		}
		all = append(all, row)
	}

	if err := errors.Join(err, r.Err()); err != nil {
		n.t.Fatalf("%s: %v", query, err)
	}
	return all
}
