//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/pki/pkitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/operator"
	"github.com/baton-db/baton/test/lab/process"
)

func TestFailedStartupCheck_KeepsServingOnMySQL(t *testing.T)   { testKeepsServing(t, flavor.MySQL) }
func TestFailedStartupCheck_KeepsServingOnMariaDB(t *testing.T) { testKeepsServing(t, flavor.MariaDB) }

func testKeepsServing(t *testing.T, flavorName string) {
	run := startStartupLab(t, flavorName)
	run("both servers lose options", startupCase.loseOptions)
	run("both hosts add the VIP", startupCase.addVIP)
	run("files of both hosts are unusable", startupCase.breakOptionalFiles)
}

func TestWaitingAgent_VotesAndContinues(t *testing.T) {
	run := startStartupLab(t, flavor.MySQL)
	run("the primary cannot open its host", startupCase.damageChannelState)
	run("the file names the wrong flavor", startupCase.nameWrongFlavor)
	run("the saved state is damaged", startupCase.damageAgentState)
}

func TestAgentOutsideStore_ShowsCauseAndRepair(t *testing.T) {
	run := startStartupLab(t, flavor.MySQL)
	run("lost state directory behind blocked ports", startupCase.loseStateDirectory)
	run("damaged store", startupCase.damageStore)
	run("wrong CA", startupCase.useWrongCA)
	run("blocked store port", startupCase.blockStorePort)
}

// startupCase breaks the start of agents in a pair with a witness. No case starts an agent after its repair.
type startupCase struct {
	t                *testing.T
	l                *lab.Lab
	primary, replica string
}

func startStartupLab(t *testing.T, flavorName string) (run func(name string, test func(startupCase))) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavorName, Witness: true, Defaults: true})
	return func(name string, test func(startupCase)) {
		hasPassed := t.Run(name, func(t *testing.T) {
			primary := currentPrimary(t, l)
			test(startupCase{t, l, primary, replicaNames(l, primary)[0]})
			waitSteady(t, l)
			for _, n := range l.Nodes() {
				waitForStatusOutput(t, l, n, "clients can write")
			}
		})
		if !hasPassed {
			t.FailNow()
		}
	}
}

// waitForStatusOutput waits until `baton status` on a node prints a match for each pattern, with any exit code.
func waitForStatusOutput(t *testing.T, l *lab.Lab, node string, patterns ...string) string {
	t.Helper()
	var out []byte
	noError(t, lab.WaitUntil(oneMinuteContext(t), "the status on "+node+" matches", func(context.Context) error {
		out, _ = exec.CommandContext(t.Context(), testEnv.binary, "status", "--socket", l.ControlSocket(node)).CombinedOutput()
		for _, p := range patterns {
			if !regexp.MustCompile(p).Match(out) {
				return fmt.Errorf("no match for %q in:\n%s", p, out)
			}
		}
		return nil
	}))
	return string(out)
}

func (c startupCase) expect(node string, patterns ...string) {
	c.t.Helper()
	c.t.Logf("status on %s:\n%s", node, waitForStatusOutput(c.t, c.l, node, patterns...))
}

func (c startupCase) config(node string) *config.Config {
	cfg, found := config.Load(c.l.ConfigFile(node))
	noError(c.t, found.Err())
	return cfg
}

func (c startupCase) kill(node string) {
	p, err := c.l.Agents.Process(node)
	noError(c.t, err)
	noError(c.t, p.Signal(syscall.SIGKILL))
	noError(c.t, p.Wait(testContext(c.t)))
}

func (c startupCase) start(node string) { noError(c.t, c.l.Agents.Start(testContext(c.t), node)) }

// crashAgents kills the agents together, and starts them again.
func (c startupCase) crashAgents(nodes ...string) {
	for _, step := range []func(string){c.kill, c.start} {
		for _, n := range nodes {
			step(n)
		}
	}
}

func (c startupCase) runOn(node string, command ...string) {
	noError(c.t, process.Run(testContext(c.t), "ip", append([]string{"netns", "exec", c.l.Network.Namespace(node)}, command...)...))
}

const wholeFile = `(?s)\A.*`

// edit replaces the matches of a pattern in a file.
func (c startupCase) edit(file, pattern, replacement string) (undo func()) {
	before, err := os.ReadFile(file)
	noError(c.t, err)
	noError(c.t, os.WriteFile(file, regexp.MustCompile(pattern).ReplaceAllLiteral(before, []byte(replacement)), 0o600))
	return func() { noError(c.t, os.WriteFile(file, before, 0o600)) }
}

func (c startupCase) loseOptions() {
	defer waitConditionClearedOnAllNodes(c.t, c.l, cluster.MisconfiguredNode)
	for _, n := range c.l.DataNodes() {
		defer c.edit(filepath.Join(c.l.HostDir(n), "my.cnf"), `(?m)^(skip_(replica|slave)_start|(super_)?read_only).*`, "")()
	}
	c.crashAgents(c.primary, c.replica)
	c.expect("w1", "clients can write", `db1, db2: server-misconfigured: .*read_only = ON.*_start = ON`)
	_, err := runOnKernel(c.t, c.l, nil, "config", "check")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 2 {
		c.t.Errorf("config check returned %v, want exit code 2", err)
	}
	waitSteady(c.t, c.l)
	assertPrimaryChanged(c.t, runFaultUnderLoad(c.t, c.l, "crash", "")) // the old primary restarts writable
}

func (c startupCase) addVIP() {
	vip := c.l.WriterVIPs()[0]
	for _, n := range c.l.DataNodes() {
		c.kill(n)
		c.runOn(n, "sh", "-c", fmt.Sprintf("ip addr del %[1]s/32 dev eth0; ip addr add %[1]s/32 dev eth0 noprefixroute", vip))
	}
	c.start(c.primary)
	c.start(c.replica)
	c.expect("w1", "clients can write", "startup-problem: .*this cluster did not add it")
	waitConditionClearedOnAllNodes(c.t, c.l, cluster.StartupCheckFailed)
	waitSteady(c.t, c.l)
	if holders, err := c.l.VIPs.HoldersOf(testContext(c.t), vip); err != nil || strings.Join(holders, ",") != currentPrimary(c.t, c.l) {
		c.t.Errorf("%v have the VIP (error: %v), want only the primary", holders, err)
	}
}

func (c startupCase) breakOptionalFiles() {
	dir, server := c.t.TempDir(), c.config(c.primary).ServerConfigOf(cluster.NodeName(c.primary))
	for _, n := range c.l.Nodes() {
		c.edit(c.l.ConfigFile(n), `endpoints: \[\]\n`, fmt.Sprintf("endpoints: [{name: app, template: {source: %[1]s/app.tmpl, file: %[1]s/%s.conf}}]\n", dir, n))
	}
	noError(c.t, os.Chmod(server.PasswordFile, 0o644))
	restorePassword := c.edit(server.Replication.PasswordFile, wholeFile, "")
	c.crashAgents(c.l.Nodes()...)
	c.expect("w1", "primary +writable", "ACKS +VIPS", "endpoint-wrong", "startup-problem: .*chmod 0600", "password is empty", "app.tmpl: no such file")

	restorePassword()
	noError(c.t, errors.Join(os.Chmod(server.PasswordFile, 0o600), os.WriteFile(dir+"/app.tmpl", []byte("{{.Primary.HostPort}}"), 0o600)))
	waitConditionClearedOnAllNodes(c.t, c.l, cluster.StartupCheckFailed)
	noError(c.t, lab.WaitUntil(oneMinuteContext(c.t), "the endpoint works", func(context.Context) error {
		_, err := os.Stat(filepath.Join(dir, c.primary+".conf"))
		return err
	}))
}

// damageChannelState causes an error that no check predicts. The failover needs the votes of the waiting agent.
func (c startupCase) damageChannelState() {
	waitForLeaseVoters(c.t, c.l, 3)
	file := filepath.Join(c.config(c.primary).StateDir(), "channel.json")
	c.kill(c.primary)
	c.kill("w1")
	noError(c.t, os.WriteFile(file, []byte("{"), 0o600))
	c.start(c.primary)
	c.expect(c.primary, "cannot start: .*delete "+file, "still votes")
	c.expect(c.replica, "clients can write to "+c.replica, "cannot finish its start", "delete "+file)
	noError(c.t, waitStatus(testContext(c.t), c.l, "the nodes grant the lease", []string{c.replica}, func(st api.Status) error {
		if len(st.Lease.Voters) != 3 {
			return fmt.Errorf("the voters are %v", st.Lease.Voters)
		}
		return nil
	}))
	c.assertClientIsRefused(c.primary)
	noError(c.t, os.Remove(file))
	waitForStatusOutput(c.t, c.l, c.primary, "clients can write to "+c.replica)
	c.start("w1")
}

func (c startupCase) assertClientIsRefused(node string) {
	connect := func(n string) error {
		return process.Run(testContext(c.t), "ip", "netns", "exec", c.l.Network.Namespace(c.l.ClientHosts()[0]),
			"timeout", "5", "bash", "-c", ": </dev/tcp/"+strings.Replace(c.l.DirectAddress(n), ":", "/", 1))
	}
	noError(c.t, connect(replicaNames(c.l, node)[0]))
	if connect(node) == nil {
		c.t.Errorf("a client can connect to the former primary %s", node)
	}
}

func (c startupCase) nameWrongFlavor() {
	defer c.edit(c.l.ConfigFile(c.replica), `flavor: mysql`, "flavor: mariadb")()
	c.crashAgents(c.replica)
	c.expect(c.replica, "set flavor: mysql", "still votes")
}

func (c startupCase) damageAgentState() {
	file := filepath.Join(c.config(c.replica).StateDir(), "agent.json")
	c.kill(c.replica)
	c.edit(file, wholeFile, "{")
	c.start(c.replica)
	c.expect(c.primary, file+" readable, or delete it", "3 of 3 members")
	c.expect(c.replica, "does not vote on the lease")
	noError(c.t, os.Remove(file))
}

func (c startupCase) blockPorts(node string, ports ...int) (undo func()) {
	rules := "add table inet site; add chain inet site in { type filter hook input priority 0; }"
	for _, p := range ports {
		rules += fmt.Sprintf("; add rule inet site in tcp dport %[1]d drop; add rule inet site in tcp sport %[1]d drop", p)
	}
	c.runOn(node, "nft", rules)
	return func() { c.runOn(node, "nft", "delete table inet site") }
}

func (c startupCase) loseStateDirectory() {
	w := c.config("w1")
	c.kill("w1")
	noError(c.t, os.RemoveAll(filepath.Dir(w.StateDir())))
	unblock := c.blockPorts("w1", w.Store.PeerPort, w.PeerLink.Port)
	c.start("w1")
	c.expect("w1", "no response from db1 .*db2", fmt.Sprint("allow TCP port ", w.Store.PeerPort))
	c.expect(c.primary, fmt.Sprintf("allow TCP ports %d and %d", w.Store.PeerPort, w.PeerLink.Port))
	unblock()
	c.expect("w1", "cannot start: .*baton store member replace w1")
	c.runPrintedReplacement("w1")
}

func (c startupCase) runPrintedReplacement(node string) {
	for _, p := range operator.ParseProblems(waitForStatusOutput(c.t, c.l, c.primary, "repair +baton store member replace "+node)) {
		for _, step := range p.Steps {
			if step.IsRepair() {
				noError(c.t, operator.Run(testContext(c.t), c.l, c.primary, step))
			}
		}
	}
}

func (c startupCase) damageStore() {
	dir := c.config(c.replica).StoreDir()
	c.kill(c.replica)
	noError(c.t, os.WriteFile(dir+"/member/snap/db", []byte(strings.Repeat("damaged ", 8192)), 0o600))
	c.start(c.replica)
	c.expect(c.primary, "clients can write", dir+".*move that directory away")
	noError(c.t, os.Rename(dir, dir+".damaged"))
	c.runPrintedReplacement(c.replica)
}

// useWrongCA gives the witness first only the CA of another cluster, and then also a certificate of that CA.
func (c startupCase) useWrongCA() {
	files, ownCA := c.config("w1").TLS, filepath.Join(c.l.HostDir("w1"), "own-ca.crt")
	noError(c.t, exec.Command("cp", files.CA, ownCA).Run()) // the nodes of a lab share that file
	c.edit(c.l.ConfigFile("w1"), regexp.QuoteMeta(files.CA), ownCA)
	ca := pkitest.Certificate{}.IssueCA(c.t, "other", 100*pkitest.Day)
	defer c.edit(ownCA, wholeFile, string(ca.Cert))()
	c.crashAgents("w1")
	c.expect("w1", "cannot start: .*is not signed by "+ownCA)

	issued := ca.IssueNode(c.t, "w1", c.l.HostAddress("w1"), 20*pkitest.Day)
	defer c.edit(files.Cert, wholeFile, string(issued.Cert))()
	defer c.edit(files.Key, wholeFile, string(issued.Key))()
	for _, n := range []string{"w1", c.primary} {
		c.expect(n, "a certificate is rejected", "same tls.ca")
	}
}

func (c startupCase) blockStorePort() {
	port := c.config("w1").Store.PeerPort
	defer c.blockPorts("w1", port)()
	c.crashAgents("w1")
	for _, n := range []string{"w1", c.primary} {
		c.expect(n, fmt.Sprint("each other on TCP ports ", port))
	}
}
