//go:build lab

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/endpoint/proxy/proxysql/proxysqltest"
	"github.com/baton-db/baton/test/lab"
)

// The admin interface of the fake ProxySQL listens on the host cl2.
const (
	proxySQLAdminHost    = "cl2"
	proxySQLAdminAddress = "10.77.0.101:6032"
)

// TestProxySQL_RoutesToPrimary runs real agents against a fake ProxySQL, which implements the admin
// protocol and its tables. The real ProxySQL is not available in the test environment.
func TestProxySQL_RoutesToPrimary(t *testing.T) {
	password := filepath.Join(t.TempDir(), "proxysql.password")
	if err := os.WriteFile(password, []byte(proxysqltest.Password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := startLab(t, lab.Options{ExtraEndpoints: []map[string]any{{
		"name": "proxysql", "check": "1s", "timeout": "2s",
		"proxysql": map[string]any{"admins": []string{proxySQLAdminAddress}, "user": proxysqltest.User, "password_file": password,
			"writer_hostgroup": 10, "reader_hostgroup": 20},
	}}})

	waitProxySQLReportedDown(t, l) // the fake ProxySQL has not started yet
	listener, err := l.Network.Listen(proxySQLAdminHost, proxySQLAdminAddress)
	if err != nil {
		t.Fatal(err)
	}
	p := proxysqltest.StartOn(t, listener,
		"INSERT INTO mysql_servers (hostgroup_id, hostname, max_connections, comment) VALUES (10, '10.77.0.11', 500, 'added by an operator'), (20, '10.77.0.12', 200, '')")
	waitProxySQLRoutesToPrimary(t, l, p)
	runUnlessFailed := func(name string, f func(t *testing.T)) {
		if !t.Failed() { // after a failure the lab's state is unknown
			t.Run(name, f)
		}
	}

	for range runsPerFault(t) {
		for _, fault := range []string{"crash", "switchover", "power"} {
			runUnlessFailed(fault, func(t *testing.T) {
				old := currentPrimary(t, l)
				mustInjectFault(t, l, fault, old)
				waitForNewPrimary(t, l, old)
				var stopped []string
				if fault != "switchover" {
					stopped = append(stopped, old)
				}
				waitProxySQLRoutesToPrimary(t, l, p, stopped...) // while the old primary is still down
				if _, err := l.Faults.Heal(testContext(t)); err != nil {
					t.Fatal(err)
				}
				if err := l.RestoreSteadyState(testContext(t)); err != nil {
					t.Fatal(err)
				}
				waitProxySQLRoutesToPrimary(t, l, p)
			})
		}

		runUnlessFailed("maintenance", func(t *testing.T) {
			replica := replicaNames(l, currentPrimary(t, l))[0]
			mustRunBaton(t, l, replica, "maintenance", replica, "on")
			waitProxySQLRoutesToPrimary(t, l, p, replica)
			mustRunBaton(t, l, replica, "maintenance", replica, "off")
		})
		runUnlessFailed("manual change", func(t *testing.T) { testManualProxySQLChangeIsReverted(t, l, p) })
		runUnlessFailed("dead", func(t *testing.T) { testSwitchoverWithProxySQLDown(t, l, p) })
	}
}

// waitProxySQLRoutesToPrimary waits until ProxySQL routes writes only to the primary and reads to
// every replica except the unusable ones, both at runtime and on disk, and until Baton's status confirms it.
func waitProxySQLRoutesToPrimary(t *testing.T, l *lab.Lab, p *proxysqltest.Server, unusable ...string) {
	t.Helper()
	primary := currentPrimary(t, l)
	if err := waitStatus(testContext(t), l, "ProxySQL routes writes to "+primary, []string{primary}, func(st api.Status) error {
		for _, table := range []string{"runtime_mysql_servers", "disk.mysql_servers"} {
			at := func(hostgroup int) []string {
				return p.Query(fmt.Sprintf("SELECT hostname || ':' || port FROM %s WHERE hostgroup_id=%d AND status='ONLINE'", table,
					hostgroup))
			}
			if got := at(10); !slices.Equal(got, []string{l.DirectAddress(primary)}) {
				return fmt.Errorf("table %s routes writes to %v", table, got)
			}
			readers := at(20)
			for _, n := range replicaNames(l, primary) {
				if slices.Contains(readers, l.DirectAddress(n)) == slices.Contains(unusable, n) {
					return fmt.Errorf("table %s routes reads to %v, which is wrong for %s", table, readers, n)
				}
			}
		}

		e, err := endpointStatusByName(st, "proxysql")
		if err == nil && (!e.Settled || string(e.To) != primary || e.Because != "") {
			err = fmt.Errorf("the endpoint status is %+v", e)
		}
		return err
	}); err != nil {
		t.Fatalf("%v\n%s", err, strings.Join(p.Servers("runtime_mysql_servers"), "\n"))
	}
}

// testManualProxySQLChangeIsReverted adds a replica to ProxySQL's writer hostgroup manually. Baton
// must detect the change and revert it.
func testManualProxySQLChangeIsReverted(t *testing.T, l *lab.Lab, p *proxysqltest.Server) {
	waitProxySQLRoutesToPrimary(t, l, p)
	// The status can be older than the last change of the readers. After an interruption, it is current.
	closeProxySQL(t, l, p)
	reopenProxySQL(t, l, p)
	waitProxySQLRoutesToPrimary(t, l, p)
	primary := currentPrimary(t, l)
	st, err := l.Agents.Status(testContext(t), primary)
	if err != nil {
		t.Fatal(err)
	}
	before, err := endpointStatusByName(st, "proxysql")
	if err != nil {
		t.Fatal(err)
	}
	// Baton must not be in the middle of a check: it would revert the change without having observed it.
	closeProxySQL(t, l, p)
	replica, _, _ := strings.Cut(l.DirectAddress(replicaNames(l, primary)[0]), ":")
	p.Exec("INSERT OR REPLACE INTO mysql_servers (hostgroup_id, hostname, status) VALUES (10, '"+replica+"', 'ONLINE')",
		"LOAD MYSQL SERVERS TO RUNTIME")
	reopenProxySQL(t, l, p)
	if err := waitStatus(testContext(t), l, "Baton has repaired the ProxySQL configuration", []string{primary}, func(st api.Status) error {
		e, err := endpointStatusByName(st, "proxysql")
		if err == nil && e.RepairCount <= before.RepairCount {
			err = fmt.Errorf("the endpoint status is %+v", e)
		}
		return err
	}); err != nil {
		t.Error(err)
	}

	waitProxySQLRoutesToPrimary(t, l, p)
}

// testSwitchoverWithProxySQLDown runs a switchover while ProxySQL's admin interface does not
// respond. The switchover must succeed.
func testSwitchoverWithProxySQLDown(t *testing.T, l *lab.Lab, p *proxysqltest.Server) {
	ctx := testContext(t)
	if err := l.WaitSteady(ctx); err != nil {
		t.Fatal(err)
	}
	p.Close()
	if err := l.Agents.Switchover(ctx, ""); err != nil {
		t.Error(err)
	}
	waitProxySQLReportedDown(t, l)
	assertAddressAcceptsWrites(t, l, "10.77.0.50:3306")
	reopenProxySQL(t, l, p)
	waitProxySQLRoutesToPrimary(t, l, p)
}

// closeProxySQL closes the admin interface, and waits until the primary's agent has failed to connect.
func closeProxySQL(t *testing.T, l *lab.Lab, p *proxysqltest.Server) {
	t.Helper()
	p.Close()
	noError(t, waitStatus(testContext(t), l, "the agent cannot connect to ProxySQL", []string{currentPrimary(t, l)}, func(st api.Status) error {
		e, err := endpointStatusByName(st, "proxysql")
		if err == nil && !strings.Contains(e.Because, "connection refused") {
			err = fmt.Errorf("the endpoint status is %+v", e)
		}
		return err
	}))
}

// reopenProxySQL makes the closed admin interface accept connections again.
func reopenProxySQL(t *testing.T, l *lab.Lab, p *proxysqltest.Server) {
	t.Helper()
	listener, err := l.Network.Listen(proxySQLAdminHost, proxySQLAdminAddress)
	if err != nil {
		t.Fatal(err)
	}
	p.Serve(listener)
}

// waitProxySQLReportedDown waits until the status API reports that ProxySQL's admin interface does
// not respond, and checks that `baton status` shows it too.
func waitProxySQLReportedDown(t *testing.T, l *lab.Lab) {
	t.Helper()
	primary := currentPrimary(t, l)
	if err := waitStatus(testContext(t), l, "the status reports no response from "+proxySQLAdminAddress,
		[]string{primary}, func(st api.Status) error {
			e, err := endpointStatusByName(st, "proxysql")
			if err == nil && (e.Settled || string(e.Wanted) != primary || !strings.Contains(e.Because, proxySQLAdminAddress)) {
				err = fmt.Errorf("the endpoint status is %+v", e)
			}
			return err
		}); err != nil {
		t.Fatal(err)
	}
	if output := mustRunBaton(t, l, primary, "status"); !strings.Contains(output, proxySQLAdminAddress) {
		t.Errorf("baton status does not name the admin address:\n%s", output)
	}
}
