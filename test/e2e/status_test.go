//go:build lab

package e2e_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/platform/testsuite"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/disk"
	"github.com/baton-db/baton/test/lab/operator"
)

// statusCase is an incident. In its patterns, PRIMARY and REPLICA stand for the nodes that had these roles before it.
type statusCase struct {
	name, lab string
	begin     func(*incident)
	want      []string // patterns for the status of the node that the operator asks
	// isExternal is true if no command can end the cause, such as a power failure. The lab ends it
	// before the operator acts.
	isExternal bool
	onlyOn     string            // the only flavor that can have the incident
	inBundle   map[string]string // a text for each of these files of a support bundle

	// reason is the problem that the printed command repair must end. In repair, * stands for any text.
	reason cluster.Reason
	repair string
	runBy  func(*testing.T) // another test that causes the problem and runs its repair
}

// statusOfFaults has the expectations beyond a true first line.
var statusOfFaults = map[string]statusCase{
	"crash":        {},
	"power":        {isExternal: true, want: []string{`PRIMARY: node-unreachable.*\n(    effect .*\n)*    effect +PRIMARY: store-degraded`}},
	"connections":  {isExternal: true, want: []string{`critical +PRIMARY: connections-exhausted`}},
	"store-loss":   {isExternal: true, want: []string{`critical +store-silent`, `(?m)^  store +no quorum is reachable(:|$)`}},
	"agents-apart": {isExternal: true, want: []string{`\A\w+: unknown whether`}},
}

var statusIncidents = []statusCase{
	{name: "scheduled switchover", want: []string{`scheduled +switchover REPLICA at .*; baton planned cancel switchover-`},
		begin: func(c *incident) {
			mustRunBaton(c.t, c.lab, c.primary, "switchover", "--to", c.replica, "--at", time.Now().Add(12*time.Hour).Format(time.RFC3339))
		}},
	{name: "obsolete option", begin: (*incident).addObsoleteOption,
		want:     []string{`REPLICA: server-down: .*last error in \S+mysqld.log: .*unknown variable obsolete_option `, `REPLICA: repair-failing`, `check +tail -n 50 \S+mysqld.log.*\n +manual `},
		inBundle: map[string]string{"REPLICA/server-errors.json": "unknown variable obsolete_option", "REPLICA/config-check.json": "mysqld.sock"}},
}

// everyCommitStatusCases run on MySQL for each commit.
var everyCommitStatusCases = []string{"backup-lock", "crash in a pause", "errant transaction"}

func allStatusCases() (all []statusCase) {
	for _, f := range lab.AllFaults() {
		if slices.ContainsFunc(repairCases, func(c statusCase) bool { return c.name == f.Name }) {
			continue
		}
		c, isListed := statusOfFaults[f.Name]
		c.name, c.lab, c.isExternal = f.Name, pageTestLabOf(f), c.isExternal || !isListed
		c.begin = func(c *incident) { c.inject(f) }
		all = append(all, c)
	}
	return slices.Concat(all, statusIncidents, repairCases)
}

func TestStatus_IsTrueAndItsCommandsRepairOnMySQL(t *testing.T) {
	t.Parallel()
	testStatusCases(t, flavor.MySQL, func(c statusCase) bool { return slices.Contains(everyCommitStatusCases, c.name) })
}

func TestStatus_IsTrueInOtherCasesOnMySQL(t *testing.T) {
	t.Parallel()
	testStatusCases(t, flavor.MySQL, func(c statusCase) bool {
		return !slices.Contains(everyCommitStatusCases, c.name) && (c.lab == "database" || c.lab == "pair" || testsuite.RunsAllCases())
	})
}

func TestStatus_IsTrueAndItsCommandsRepairOnMariaDB(t *testing.T) {
	t.Parallel()
	testStatusCases(t, flavor.MariaDB, func(c statusCase) bool { return c.repair != "" || testsuite.RunsAllCases() })
}

func testStatusCases(t *testing.T, server string, isSelected func(statusCase) bool) {
	cases := map[string][]statusCase{}
	for _, c := range allStatusCases() {
		if c.lab = cmp.Or(c.lab, "database"); c.runBy == nil && cmp.Or(c.onlyOn, server) == server && isSelected(c) {
			cases[c.lab] = append(cases[c.lab], c)
		}
	}
	for name, cases := range cases {
		t.Run(name, func(t *testing.T) {
			l := startStatusLab(t, name, server)
			for _, c := range cases {
				if !t.Run(c.name, func(t *testing.T) { c.run(t, l) }) {
					return // the lab may be broken
				}
			}
		})
	}
}

func startStatusLab(t *testing.T, name, server string) *lab.Lab {
	o := pageTestLabs[name]
	switch name {
	case "service":
		return startServiceLab(t, o)
	case "two hosts":
		l := startLab(t, twoHostOptions(server))
		waitSteady(t, l)
		returnHome(t, l, newTwoHosts(l, nil).other)
		return l
	case "pair":
		o = lab.Options{Defaults: true, Servers: 2, Witness: true,
			ExtraConfig: map[string]any{"hooks": []map[string]any{{"name": "failing", "before": []string{"handoff"}, "on": "old", "command": []string{"/bin/false"}}}}}
		if server == flavor.MySQL {
			o.Settings = []string{"replicate_same_server_id=OFF"} // allows a change of gtid_mode without a restart
		}
	case "short certificates":
		return startServiceLab(t, lab.Options{Service: &lab.ServiceOptions{Program: lab.HAProxy}, CertificateValidity: time.Hour})
	case "one-minute certificates":
		return startServiceLab(t, lab.Options{Service: &lab.ServiceOptions{Program: lab.HAProxy}, CertificateValidity: time.Minute})
	case "hardened":
		o = lab.Options{Witness: true, Hardened: true}
	case "service in two sites":
		return startRecoveryLab(t, lab.Options{Service: &lab.ServiceOptions{Program: lab.HAProxy}, Witness: true, Sites: []string{"a", "b", "a"}})
	case "waiting primary":
		o.ExtraConfig = map[string]any{"durability": map[string]any{"alone": "wait"}}
	case "two sites":
		return startRecoveryLab(t, lab.Options{Flavor: server, Servers: 3, Sites: []string{"a", "a", "b"}})
	}
	o.Settings = append(slices.Clone(o.Settings), "default_time_zone=-11:00") // InnoDB uses the host's time zone instead
	o.Flavor, o.Disks = server, o.Disks && disk.CheckRequirements() == nil
	return startLab(t, o)
}

// incident is one run of a statusCase.
type incident struct {
	t                       *testing.T
	lab                     *lab.Lab
	primary, replica, asked string
	movesPrimary            bool
	shownOn                 string // the node that prints the repair, if it is not asked
	beforeRepair, undo      func() // begin can set them; undo runs after the repair
}

// expandNames inserts the names of the nodes. MySQL 5.7 has another name for START REPLICA.
func (c *incident) expandNames(text string) string {
	return strings.NewReplacer("START REPLICA", "START *", "PRIMARY", c.primary, "REPLICA", c.replica).Replace(text)
}

func (s statusCase) run(t *testing.T, l *lab.Lab) {
	waitSteady(t, l)
	c := &incident{t: t, lab: l, primary: currentPrimary(t, l), beforeRepair: func() {}, undo: func() {}}
	replicas := replicaNames(l, c.primary)
	c.replica, c.asked = replicas[0], replicas[len(replicas)-1]
	s.begin(c)
	if status := c.waitForTrueStatus(s.want...); s.repair != "" && strings.Contains(status, rowMarker) {
		t.Error("the status has a row value")
	}
	if s.inBundle != nil {
		c.checkSupportBundle(s.inBundle)
	}
	if s.isExternal {
		c.endFaults()
	}
	if s.repair != "" {
		c.runPrintedRepair(s)
	} else {
		c.beforeRepair()
	}
	c.undo()
	c.repairAll()
	c.movesPrimary = false
	c.waitForTrueStatus(`\A\w+: clients can \w+ to `)
	waitSteady(t, l)
	c.endFaults()
}

func (c *incident) inject(f lab.Fault) {
	if f.Cgroup != "" || f.NeedsDisks {
		faultOrSkip(c.t, c.lab, f.Name)
	}
	target, err := c.lab.Faults.DefaultTarget(testContext(c.t), f)
	noError(c.t, err)
	for _, n := range c.lab.Nodes() {
		if n != target && n != c.primary {
			c.asked = n
		}
	}
	c.movesPrimary = f.MovesPrimary
	noError(c.t, c.lab.Faults.Inject(testContext(c.t), f, target))
}

func (c *incident) endFaults() {
	_, err := c.lab.Faults.Heal(testContext(c.t))
	noError(c.t, err)
}

func (c *incident) pause() {
	mustRunBaton(c.t, c.lab, c.primary, "pause")
	for _, n := range c.lab.DataNodes() {
		waitForBatonOutput(c.t, c.lab, n, []string{"status"}, "baton resume")
	}
}

func (c *incident) stopReplication(node, thread string) {
	execOn(c.t, c.lab, node, flavor.TranslatorForVersion(c.lab.Version).Translate("STOP REPLICA "+thread))
}

func (c *incident) writeOnReplica(statements ...string) {
	if c.lab.Flavor == flavor.MySQL {
		statements = append([]string{"SET GLOBAL super_read_only = OFF"}, statements...)
	}
	// The agent may enable super_read_only again before the write.
	waitForCondition(c.t, "the replica accepts a write", func(ctx context.Context) error { return c.lab.Servers.Exec(ctx, c.replica, statements...) })
}

func (c *incident) loseSiteAndRecover() {
	mustInjectFault(c.t, c.lab, "site", "a")
	status := c.waitForTrueStatus(`all of site a is unreachable \(began`, `last-resort +baton recover --lost-site a `)
	requireBatonFails(c.t, c.lab, c.asked, 1, "baton recover --lost-site a", "failover", "--force", "--yes")
	waitForRecoveryPlan(c.t, c.lab, c.asked, "--lost-site", "a")
	steps := operator.ParseProblems(status)[0].Steps
	noError(c.t, operator.Run(testContext(c.t), c.lab, c.asked, steps[len(steps)-1]))
}

// waitForTrueStatus waits until the status matches the patterns, and a client confirms its first line.
func (c *incident) waitForTrueStatus(patterns ...string) (status string) {
	c.t.Helper()
	began := time.Now()
	var shownAfter time.Duration
	defer func() { c.t.Logf("after %s:\n%s", shownAfter.Round(100*time.Millisecond), status) }()
	waitForCondition(c.t, "the status is true", func(ctx context.Context) (err error) {
		if status, err = c.readStatusOf(ctx, c.asked); err != nil {
			return err
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile(c.expandNames(pattern)).MatchString(status) {
				return fmt.Errorf("the status does not match %s", pattern)
			}
		}
		shownAfter = time.Since(began)
		return c.checkFirstLine(ctx, status)
	})
	return status
}

func (c *incident) readStatusOf(ctx context.Context, node string) (string, error) {
	select {
	case <-ctx.Done():
	case <-time.After(250 * time.Millisecond): // each poll starts a process
	}
	return runBaton(c.t, c.lab, node, "status")
}

func (c *incident) checkFirstLine(ctx context.Context, status string) error {
	line, _, _ := strings.Cut(status, "\n")
	node, err := c.useAsClient(ctx)
	switch {
	case c.movesPrimary && (err != nil || node == c.primary):
		return errors.Join(errors.New("no other node serves yet"), err)
	case err == nil && regexp.MustCompile(`: clients can \w+ to `+node+" ").MatchString(line), err != nil && strings.Contains(line, "clients cannot "):
		return nil
	case strings.Contains(line, "unknown whether") && strings.Contains(status, "no quorum is reachable"):
		return nil
	}
	return errors.Join(fmt.Errorf("the first line is %q, but a client reaches %q", line, node), err)
}

// useAsClient writes a row, or requests a page of a service. It returns the node that has responded.
func (c *incident) useAsClient(ctx context.Context) (node string, err error) {
	if c.lab.Layout.Service != nil {
		_, port, _ := net.SplitHostPort(c.lab.ServiceAddresses()[0])
		for _, vip := range c.lab.WriterVIPs() {
			if node, err = c.lab.Service.Identify(ctx, "cl", net.JoinHostPort(vip.String(), port)); err == nil || !c.lab.RoutedSites {
				break
			}
		}
		return node, err
	}
	for _, vip := range c.lab.WriterVIPs() {
		node, _, err = c.lab.Prober.IdentifyServer(ctx, "cl", net.JoinHostPort(vip.String(), fmt.Sprint(lab.Port)),
			fmt.Sprintf("INSERT INTO app.writes VALUES (-1, %d, 0, 0)", time.Now().UnixNano()))
		if err == nil {
			break
		}
	}
	return node, err
}

// repairAll runs the printed repairs until the cluster is healthy. Like a
// person, it acts only on advice that stays on the screen for a moment, and runs each command once.
func (c *incident) repairAll() {
	ctx, cancel := context.WithTimeout(testContext(c.t), 3*waitLimit)
	defer cancel()
	var done []operator.Step
	var next operator.Step
	var shownSince time.Time
	noError(c.t, lab.WaitUntil(ctx, "the printed commands have repaired the cluster", func(context.Context) error {
		status, err := c.readStatusOf(ctx, c.asked)
		problems := slices.DeleteFunc(operator.ParseProblems(status), func(p operator.Problem) bool { return !p.NeedsRepair() })
		if err != nil || len(problems) == 0 {
			return cmp.Or(err, c.lab.CheckSteady(ctx))
		}
		var repairs []operator.Step
		for _, p := range problems {
			if len(p.Steps) == 0 {
				c.t.Fatalf("%s has no command:\n%s", p.Reason, status)
			}
			repairs = append(repairs, slices.DeleteFunc(p.Steps, func(s operator.Step) bool { return !s.IsRepair() || slices.Contains(done, s) })...)
		}
		if first := cmp.Or(repairs...); first != next {
			next, shownSince = first, time.Now()
		} else if len(repairs) > 0 && time.Since(shownSince) > readingTime {
			c.t.Log("running: " + next.Line)
			noError(c.t, operator.Run(ctx, c.lab, c.asked, next))
			done = append(done, next)
		}
		return errors.New(status)
	}))
}
