package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestTLS_HardenedCluster runs the routine operations on servers that refuse plain text, so
// that any connection without TLS fails the test.
func TestTLS_HardenedCluster(t *testing.T) {
	t.Parallel()
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			needCopies(t, flavor)
			l := up(t, lab.Options{Flavor: flavor, Hardened: true})
			verified := channelOptions{"Allowed": "Yes", "Verify_Server_Cert": "Yes", "CA_File": l.ServerCA()}
			inOrder(t, func(t *testing.T) { waitChannels(t, l, verified) }, []subtest{
				{"config check", func(t *testing.T) { passesConfigCheck(t, l) }},
				{"probes", func(t *testing.T) { probesLogIn(t, l) }},
				{"manual change", func(t *testing.T) { repairsManualChange(t, l, verified) }},
				{"switchover", func(t *testing.T) { moved(t, drill(t, l, "switchover", "")) }},
				{"failover", func(t *testing.T) { moved(t, drill(t, l, "crash", "")) }},
				{"password rotation", func(t *testing.T) { rotatesPasswords(t, l) }},
				{"reclone", func(t *testing.T) { recloneReplica(t, l) }},
			})
		})
	}
}

// TestTLS_AdoptedChannelsKeepTheirOptions: the files do not mention TLS, the replication
// account requires a client certificate, and channels and certificates use host names.
func TestTLS_AdoptedChannelsKeepTheirOptions(t *testing.T) {
	t.Parallel()
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			keepsAdoptedOptions(t, up(t, lab.Options{Flavor: flavor, AdoptTLS: true, HostNames: true, Async: true}))
		})
	}
}

func keepsAdoptedOptions(t *testing.T, l *lab.Lab) {
	found := channelOptions{"Allowed": "Yes", "Verify_Server_Cert": "Yes", "CA_File": l.ServerCA()}
	inOrder(t, func(t *testing.T) { waitChannels(t, l, found) }, []subtest{
		{"config check", func(t *testing.T) { passesConfigCheck(t, l) }},
		{"switchover", func(t *testing.T) { switchOver(t, l, "db2") }}, // db1 has never had a channel
		{"blocked host", func(t *testing.T) { unblocksHost(t, l) }},
		{"failover with back-fill after a restart of the agent", func(t *testing.T) {
			baton(t, l, "db2", "restart") // the promotion has removed the channel of db2
			waitSteady(t, l)
			if v, f := dieAhead(t, l, ""); v.Lost != 0 || f.Recovered < ahead {
				t.Errorf("%d acknowledged writes are lost; the history says: %s", v.Lost, f)
			}
			_, err := l.Faults.Heal(inTime(t))
			noError(t, err)
			cert, key := l.ServerCertificate("db2")
			waitChannel(t, l, "db2", channelOptions{"Cert": cert, "Key": key})
		}},
	})
}

// TestTLS_EnabledWithoutCertificates starts from a cluster whose files ask for TLS that its
// servers lack, and fixes one mistake after the other.
func TestTLS_EnabledWithoutCertificates(t *testing.T) {
	t.Parallel()
	l := up(t, lab.Options{Settings: []string{"skip_ssl"}})
	ca := filepath.Join(l.Dir, "configured-ca.crt")
	copyFile(t, filepath.Join(l.Dir, "tls", "ca.crt"), ca) // the agents' CA, which has signed no server
	for _, n := range l.Nodes() {
		editFile(t, l.ConfigFile(n), "    replication:\n", "    replication:\n        tls: true\n        ca: "+ca+"\n")
		baton(t, l, n, "restart")
	}
	reports := func(t *testing.T, text string) {
		t.Helper()
		for _, n := range l.DataNodes() {
			waitDetail(t, l, n, cluster.ReplicationTLS, text)
		}
		if out, err := checkConfig(t, l, "db2"); err == nil || !strings.Contains(out, text) {
			t.Errorf("config check: %v, want a failure that says %q:\n%s", err, text, out)
		}
	}

	inOrder(t, func(t *testing.T) { waitSteady(t, l) }, []subtest{
		{"no certificates", func(t *testing.T) {
			reports(t, "offers no TLS")
			switchOver(t, l, "db2")
			waitChannels(t, l, channelOptions{"Allowed": "No"})
		}},
		{"wrong CA", func(t *testing.T) {
			for _, n := range []string{"db1", "db3", "db2"} {
				if n == "db2" {
					switchOver(t, l, "db1")
				}
				editFile(t, optionFileOf(l, n), "skip_ssl\n", l.TLSSettings(n))
				restartServer(t, l, n)
				waitSteady(t, l)
			}
			reports(t, "cannot be verified")
			waitChannels(t, l, channelOptions{"Allowed": "Yes", "Verify_Server_Cert": "No"})
		}},
		{"no fallback to plain text", func(t *testing.T) { keepsOffPlainText(t, l) }},
		{"CA that only the server rejects", func(t *testing.T) {
			copyFile(t, l.ServerCA(), ca)
			appendToFile(t, ca, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
			for _, n := range replicas(l, primaryOf(t, l)) {
				waitDetail(t, l, n, cluster.ReplicationTLS, "is not verified with "+ca+": error")
			}
			waitChannels(t, l, channelOptions{"Allowed": "Yes", "Verify_Server_Cert": "No"})
		}},
		{"right CA", func(t *testing.T) {
			writers := startWriters(t, l)
			copyFile(t, l.ServerCA(), ca)
			reloadAgents(t, l)
			waitChannels(t, l, channelOptions{"Verify_Server_Cert": "Yes", "CA_File": ca})
			writers()
			waitWithout(t, l, cluster.ReplicationTLS)
			passesConfigCheck(t, l)
		}},
	})
}

// keepsOffPlainText takes the certificates from both replicas and then loses the primary. The
// channels do not verify, so MariaDB itself would connect to the new primary in plain text.
func keepsOffPlainText(t *testing.T, l *lab.Lab) {
	for _, n := range []string{"db2", "db3"} {
		editFile(t, optionFileOf(l, n), l.TLSSettings(n), "skip_ssl\n")
		restartServer(t, l, n)
		waitDetail(t, l, n, cluster.UnfitAsPrimary, "offers no TLS")
		waitSteady(t, l)
	}
	noError(t, lab.Until(withinMinute(t), "a switchover is refused for lack of TLS", func(context.Context) error {
		_, err := say(t, l, "db1", "switchover", "--to", "db3")
		if err == nil {
			t.Fatal("the switchover to a server without TLS was accepted")
		}
		if strings.Contains(err.Error(), "offers no TLS") {
			return nil
		}
		return err
	}))

	inject(t, l, "crash", "db1")
	primary := anotherServes(t, l, "db1")
	for _, n := range replicas(l, primary) {
		if n != "db1" {
			waitDetail(t, l, n, cluster.ReplicationTLS, "offers no TLS")
		}
	}
	_, err := l.Faults.Heal(inTime(t))
	noError(t, err)
	noError(t, letAgentsLook(inTime(t), l, 2))
	if dumps := dumpThreads(t, l, primary); len(dumps) > 0 {
		t.Errorf("%d replicas are connected in plain text", len(dumps))
	}
	for _, n := range []string{"db2", "db3"} {
		editFile(t, optionFileOf(l, n), "skip_ssl\n", l.TLSSettings(n))
	}
	for _, n := range append(slices.DeleteFunc([]string{"db2", "db3"}, func(n string) bool { return n == primary }), primary) {
		restartServer(t, l, n)
	}
}

// repairsManualChange turns verification off on every replica, under load.
func repairsManualChange(t *testing.T, l *lab.Lab, want channelOptions) {
	primary := primaryOf(t, l)
	weaken := []string{"STOP SLAVE", "CHANGE MASTER TO MASTER_SSL_VERIFY_SERVER_CERT = 0", "START SLAVE"}
	if l.Flavor == config.MySQL {
		weaken = []string{"STOP REPLICA IO_THREAD", "CHANGE REPLICATION SOURCE TO SOURCE_SSL_VERIFY_SERVER_CERT = 0", "START REPLICA"}
	}
	baton(t, l, primary, "pause")
	noError(t, letAgentsLook(inTime(t), l, 2))
	for _, n := range replicas(l, primary) {
		noError(t, l.Servers.Do(inTime(t), n, weaken...))
		waitDetail(t, l, n, cluster.ReplicationTLS, "is not verified")
	}
	writers := startWriters(t, l)
	baton(t, l, primary, "resume")
	waitChannels(t, l, want)
	writers()
	waitWithout(t, l, cluster.ReplicationTLS)
}

// rotatesPasswords changes all passwords node by node, the primary last: one replica's agent is
// restarted and the other agents are reloaded. Then all connections of the accounts are killed.
func rotatesPasswords(t *testing.T, l *lab.Lab) {
	primary := primaryOf(t, l)
	files := map[string]string{"baton": "agent", "baton_repl": "repl", "baton_probe": "probe"}
	for user, file := range files {
		noError(t, os.WriteFile(filepath.Join(l.Dir, "secrets", file+".password"), []byte("New-"+user+"\n"), 0o600))
	}
	alter := func(node string) {
		statements := []string{"SET sql_log_bin = 0"}
		for user := range files {
			hosts, err := l.Servers.Ask(inTime(t), node, "SELECT GROUP_CONCAT(host) FROM mysql.user WHERE user = '"+user+"'")
			noError(t, err)
			for host := range strings.SplitSeq(hosts, ",") {
				statements = append(statements, fmt.Sprintf("ALTER USER %s@'%s' IDENTIFIED BY 'New-%[1]s'", user, host))
			}
		}
		if node == primary {
			noError(t, l.Servers.Do(inTime(t), node, statements...))
			return
		}
		maintenance(t, l, primary, node, "on") // MySQL must be writable for a moment
		noError(t, lab.Until(withinMinute(t), "the passwords are changed", func(context.Context) error {
			return unguarded(t, l, node, statements...)
		}))
		maintenance(t, l, primary, node, "off")
	}

	before, others := dumpThreads(t, l, primary), replicas(l, primary)
	alter(others[0])
	baton(t, l, others[0], "restart")
	alter(others[1])
	reloadAgents(t, l)
	for _, n := range others {
		waitDetail(t, l, n, cluster.AccountRefused, "trying the replication account")
	}
	if now := dumpThreads(t, l, primary); !slices.Equal(now, before) {
		t.Errorf("the replicas' connections changed from %v to %v while the primary had the old password", before, now)
	}
	alter(primary)
	reloadAgents(t, l)

	for _, n := range l.DataNodes() {
		for user := range files {
			endSessionsOf(t, l, n, user)
		}
	}
	alike(t, l, primary, others[0])
	waitWithout(t, l, cluster.AccountRefused)
	if now := primaryOf(t, l); now != primary {
		t.Errorf("the rotation moved the primary from %s to %s", primary, now)
	}
}

// probesLogIn waits until every server has a session of the other nodes' probes.
func probesLogIn(t *testing.T, l *lab.Lab) {
	for _, n := range l.DataNodes() {
		noError(t, lab.Until(withinMinute(t), "the probes are logged in to "+n, func(ctx context.Context) error {
			count, err := l.Servers.Ask(ctx, n, "SELECT COUNT(DISTINCT SUBSTRING_INDEX(host, ':', 1)) "+
				"FROM information_schema.processlist WHERE user = 'baton_probe' AND host LIKE '10.%'")
			if want := fmt.Sprint(len(l.Nodes()) - 1); err == nil && count != want {
				err = fmt.Errorf("from %s hosts, want %s", count, want)
			}
			return err
		}))
	}
	waitWithout(t, l, cluster.AccountRefused)
	waitWithout(t, l, cluster.ReplicationTLS)
}

func recloneReplica(t *testing.T, l *lab.Lab) {
	primary := primaryOf(t, l)
	node := replicas(l, primary)[0]
	errant(t, l, node)
	baton(t, l, primary, "rejoin", node, "--reclone", "--yes")
	alike(t, l, primary, node)
}

func passesConfigCheck(t *testing.T, l *lab.Lab) {
	t.Helper()
	for _, n := range l.DataNodes() {
		if out, err := checkConfig(t, l, n); err != nil || strings.Contains(out, "cannot be asked") || strings.Contains(out, "extra_port") {
			t.Errorf("config check on %s: %v\n%s", n, err, out)
		}
	}
}

func checkConfig(t *testing.T, l *lab.Lab, node string) (string, error) {
	out, err := exec.CommandContext(inTime(t), "ip", "netns", "exec", l.Network.Namespace(node), rig.binary,
		"--config", l.ConfigFile(node), "config", "check").CombinedOutput()
	return string(out), err
}

type subtest struct {
	name string
	run  func(*testing.T)
}

// inOrder runs subtests that build on each other, with a check after each, until one fails.
func inOrder(t *testing.T, check func(*testing.T), all []subtest) {
	t.Helper()
	for _, s := range all {
		if !t.Run(s.name, func(t *testing.T) { s.run(t); check(t) }) {
			return
		}
	}
}

// channelOptions are values of the columns Source_SSL_* of a replica's status.
type channelOptions map[string]string

// waitChannels waits until the cluster is steady and all replicas have the options.
func waitChannels(t *testing.T, l *lab.Lab, want channelOptions) {
	t.Helper()
	waitSteady(t, l)
	for _, n := range replicas(l, primaryOf(t, l)) {
		waitChannel(t, l, n, want)
	}
	waitSteady(t, l)
}

func waitChannel(t *testing.T, l *lab.Lab, node string, want channelOptions) {
	t.Helper()
	noError(t, lab.Until(withinMinute(t), fmt.Sprintf("the channel of %s has %v", node, want), func(ctx context.Context) error {
		status, err := l.Replication.Status(ctx, node)
		for option, value := range want {
			if got := status["Source_SSL_"+option]; got != value {
				err = errors.Join(err, fmt.Errorf("%s is %q", option, got))
			}
		}
		return err
	}))
}

// waitDetail waits until a node has a condition whose detail contains text.
func waitDetail(t *testing.T, l *lab.Lab, node string, reason cluster.Reason, text string) {
	t.Helper()
	noError(t, waitStatus(withinMinute(t), l, fmt.Sprintf("%s has %s with %q", node, reason, text), []string{node}, func(st api.Status) error {
		row := st.Nodes[slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return string(r.Name) == node })]
		if !slices.ContainsFunc(row.Conditions, func(c cluster.Condition) bool {
			return c.Reason == reason && strings.Contains(c.Detail, text)
		}) {
			return fmt.Errorf("its conditions are %v", row.Conditions)
		}
		return nil
	}))
}

// waitWithout waits until no node has the condition.
func waitWithout(t *testing.T, l *lab.Lab, reason cluster.Reason) {
	t.Helper()
	for _, n := range l.Nodes() {
		_, err := waitCondition(inTime(t), l, n, reason, false)
		noError(t, err)
	}
}

// startWriters starts a load. The returned function stops it and checks that nothing was lost.
func startWriters(t *testing.T, l *lab.Lab) (stop func()) {
	t.Helper()
	c, err := l.Load.Start(inTime(t), load.Options{})
	noError(t, err)
	t.Cleanup(func() { c.Stop() })
	noError(t, c.UntilEach(inTime(t), c.Now()))
	return func() {
		t.Helper()
		noError(t, c.UntilEach(inTime(t), c.Now()))
		journal := c.Stop()
		waitSteady(t, l)
		v, err := l.Load.Judge(inTime(t), journal, lab.WholeRun(), lab.ShortestTerm)
		noError(t, err)
		sound(t, v)
	}
}

// dumpThreads returns the IDs of the replicas' sessions on a server.
func dumpThreads(t *testing.T, l *lab.Lab, node string) []string {
	t.Helper()
	ids, err := l.Servers.Ask(inTime(t), node,
		"SELECT GROUP_CONCAT(id ORDER BY id SEPARATOR ' ') FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
	noError(t, err)
	return strings.Fields(ids)
}

func switchOver(t *testing.T, l *lab.Lab, to string) {
	t.Helper()
	waitSteady(t, l)
	noError(t, l.Agents.Switchover(inTime(t), to))
	waitSteady(t, l)
}

func restartServer(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	noError(t, l.Servers.Stop(inTime(t), node))
	noError(t, l.Servers.Start(inTime(t), node))
}

func reloadAgents(t *testing.T, l *lab.Lab) {
	t.Helper()
	noError(t, l.Agents.Reconfigure(func(text string) string { return text }))
}

func waitSteady(t *testing.T, l *lab.Lab) {
	t.Helper()
	noError(t, l.WaitSteady(inTime(t)))
}

func withinMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(inTime(t), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func editFile(t *testing.T, path, old, replacement string) {
	t.Helper()
	b, err := os.ReadFile(path)
	noError(t, err)
	if !strings.Contains(string(b), old) {
		t.Fatalf("%s does not contain %q", path, old)
	}
	noError(t, os.WriteFile(path, []byte(strings.Replace(string(b), old, replacement, 1)), 0o640))
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	noError(t, err)
	noError(t, os.WriteFile(to, b, 0o644))
}
