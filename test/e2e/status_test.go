//go:build lab

package e2e_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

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
	isExternal  bool
	needsRepair bool // the cluster stays broken without the operator
}

// statusOfFaults has the expectations beyond a true first line.
var statusOfFaults = map[string]statusCase{
	"crash":      {},
	"agent-kill": {needsRepair: true, want: []string{`PRIMARY: node-unreachable.*\(began `}},
	"power":      {isExternal: true, want: []string{`PRIMARY: node-unreachable.*\n(    effect .*\n)*    effect +PRIMARY: store-degraded`}},
	"backup-lock": {needsRepair: true, want: []string{`\A\w+: clients cannot write.*\(down`,
		`critical +PRIMARY: writes-locked: .* held by \w+ from localhost \(connection \d+, idle for \d+s\) \(began [1-9]`}},
	"metadata-lock": {needsRepair: true, want: []string{`critical +PRIMARY: table-locked: .* held by \w+ from localhost \(connection \d+, idle`}},
	"connections":   {isExternal: true, want: []string{`critical +PRIMARY: connections-exhausted`}},
	"store-loss":    {isExternal: true, want: []string{`critical +store-silent`}},
	"agents-apart":  {isExternal: true, want: []string{`\A\w+: unknown whether`}},
}

var statusIncidents = []statusCase{
	{name: "pause", begin: (*incident).pause, needsRepair: true, want: []string{`\A\w+: clients can write to PRIMARY \(degraded`, `warning +paused: by \S+ \(began`}},
	{name: "crash in a pause", needsRepair: true, want: []string{`\A\w+: clients cannot write`, `critical +PRIMARY: primary-down`, `repair .* start PRIMARY`},
		begin: func(c *incident) { c.pause(); mustInjectFault(c.t, c.lab, "crash", c.primary) }},
	{name: "scheduled switchover", want: []string{`scheduled +switchover REPLICA at .*; baton planned cancel switchover-`},
		begin: func(c *incident) {
			mustRunBaton(c.t, c.lab, c.primary, "switchover", "--to", c.replica, "--at", time.Now().Add(12*time.Hour).Format(time.RFC3339))
		}},
	{name: "maintenance", needsRepair: true, want: []string{`REPLICA: in-maintenance`},
		begin: func(c *incident) { mustRunBaton(c.t, c.lab, c.primary, "maintenance", c.replica, "on") }},
	{name: "stopped applier", needsRepair: true, want: []string{`warning +REPLICA: replication-stopped`},
		begin: func(c *incident) { pauseForManualChanges(c.t, c.lab); c.stopReplication(c.replica, "SQL_THREAD") }},
	{name: "no acknowledgement", lab: "waiting primary", needsRepair: true, want: []string{`\A\w+: clients cannot write`, `effect +PRIMARY: commits-blocked`},
		begin: func(c *incident) {
			pauseForManualChanges(c.t, c.lab)
			for _, n := range replicaNames(c.lab, c.primary) {
				c.stopReplication(n, "IO_THREAD")
			}
		}},
	{name: "errant transaction", needsRepair: true, want: []string{`REPLICA: errant-transactions`, `baton rejoin REPLICA --rewind`},
		begin: func(c *incident) { c.writeOnReplica("INSERT INTO app.writes VALUES (-2, 1, 0, 0)") }},
	{name: "duplicate key", needsRepair: true, want: []string{`REPLICA: replication-broken: .*1062`, `baton rejoin REPLICA --reclone`},
		begin: func(c *incident) {
			const insert = "INSERT INTO app.writes VALUES (-3, 1, 0, 0)"
			c.writeOnReplica("SET sql_log_bin = 0", insert)
			execOn(c.t, c.lab, c.primary, insert)
		}},
	{name: "row lock", begin: (*incident).lockRows, needsRepair: true,
		want: []string{`\A\w+: some clients cannot write`, `warning +PRIMARY: rows-locked: .*; held by root from localhost \(connection \d+, idle`}},
	{name: "damaged data", needsRepair: true, want: []string{`REPLICA: server-down`, `baton rejoin REPLICA --reclone`},
		begin: func(c *incident) {
			dir, err := c.lab.Servers.QueryValue(testContext(c.t), c.replica, "SELECT @@datadir")
			noError(c.t, err)
			noError(c.t, errors.Join(os.Remove(dir+"/ibdata1"), os.WriteFile(dir+"/ibdata1", []byte("damaged"), 0o666), killServer(c.lab, c.replica)))
		}},
	{name: "damaged replication table", needsRepair: true, want: []string{`PRIMARY: repair-failing`, `baton rejoin PRIMARY --reclone`},
		begin: func(c *incident) {
			execOn(c.t, c.lab, c.primary, "SET sql_log_bin = 0", "DROP TABLE IF EXISTS mysql.gtid_slave_pos, mysql.slave_master_info")
			mustRunBaton(c.t, c.lab, c.primary, "switchover", "--to", c.replica)
		}},
	{name: "primary on the host of the witness", lab: "two hosts", needsRepair: true, want: []string{`\(degraded`, `votes-share-host`},
		begin: func(c *incident) { mustRunBaton(c.t, c.lab, c.primary, "switchover") }},
	{name: "recovery", lab: "two sites", begin: (*incident).loseSiteAndRecover, isExternal: true, needsRepair: true, want: []string{`(?s)baton node readmit db2.*baton node readmit db1`}},
	{name: "GTID reset", needsRepair: true,
		want: []string{`\(degraded, 1 problem\)`, `critical +PRIMARY: history-changed`, `repair +baton rejoin REPLICA --reclone`},
		begin: func(c *incident) {
			execOn(c.t, c.lab, c.primary, gtidHistoryLab{Lab: c.lab, t: c.t, primary: c.primary}.resetGTIDStatement())
		}},
}

// everyCommitStatusCases run on MySQL in every run. All other cases rotate.
var everyCommitStatusCases = []string{"backup-lock", "crash in a pause", "errant transaction"}

func allStatusCases() (all []statusCase) {
	for _, f := range lab.AllFaults() {
		c, isListed := statusOfFaults[f.Name]
		c.name, c.lab, c.isExternal = f.Name, pageTestLabOf(f), c.isExternal || !isListed
		c.begin = func(c *incident) { c.inject(f) }
		all = append(all, c)
	}
	return append(all, statusIncidents...)
}

func TestStatus_IsTrueAndItsCommandsRepairOnMySQL(t *testing.T) {
	t.Parallel()
	testStatusCases(t, flavor.MySQL, func(i int, c statusCase) bool {
		return slices.Contains(everyCommitStatusCases, c.name) || c.lab == "database" && testsuite.IsInShare(t, i) || testsuite.RunsAllCases()
	})
}

func TestStatus_IsTrueAndItsCommandsRepairOnMariaDB(t *testing.T) {
	t.Parallel()
	testStatusCases(t, flavor.MariaDB, func(_ int, c statusCase) bool { return c.needsRepair || testsuite.RunsAllCases() })
}

func testStatusCases(t *testing.T, server string, isSelected func(int, statusCase) bool) {
	cases := map[string][]statusCase{}
	for i, c := range allStatusCases() {
		if c.lab = cmp.Or(c.lab, "database"); isSelected(i, c) {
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
}

func (s statusCase) run(t *testing.T, l *lab.Lab) {
	waitSteady(t, l)
	c := &incident{t: t, lab: l, primary: currentPrimary(t, l)}
	replicas := replicaNames(l, c.primary)
	c.replica, c.asked = replicas[0], replicas[len(replicas)-1]
	s.begin(c)
	c.waitForTrueStatus(s.want...)
	if s.isExternal {
		c.endFaults()
	}
	if c.repair() == 0 && s.needsRepair {
		t.Error("the status showed no repair")
	}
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

// lockRows leaves a transaction open that locks the clients' rows, and starts a write that waits for it.
func (c *incident) lockRows() {
	server := c.lab.Servers.OpenWithTimeout(c.primary, 3*waitLimit)
	var waiter sync.WaitGroup
	c.t.Cleanup(func() { waiter.Wait(); server.Close() })
	holder, err := server.BeginTx(c.t.Context(), nil)
	noError(c.t, err)
	_, err = holder.ExecContext(c.t.Context(), "SELECT COUNT(*) FROM app.writes FOR UPDATE")
	noError(c.t, err)
	waiter.Go(func() {
		if _, err := server.ExecContext(c.t.Context(), "SET innodb_lock_wait_timeout = 600; INSERT INTO app.writes VALUES (-4, 1, 0, 0)"); err != nil {
			c.t.Errorf("the waiting write has failed: %v", err)
		}
	})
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
	names, began := strings.NewReplacer("PRIMARY", c.primary, "REPLICA", c.replica), time.Now()
	var shownAfter time.Duration
	defer func() { c.t.Logf("after %s:\n%s", shownAfter.Round(100*time.Millisecond), status) }()
	waitForCondition(c.t, "the status is true", func(ctx context.Context) (err error) {
		if status, err = c.readStatus(ctx); err != nil {
			return err
		}
		for _, pattern := range patterns {
			if !regexp.MustCompile(names.Replace(pattern)).MatchString(status) {
				return fmt.Errorf("the status does not match %s", pattern)
			}
		}
		shownAfter = time.Since(began)
		return c.checkFirstLine(ctx, status)
	})
	return status
}

func (c *incident) readStatus(ctx context.Context) (string, error) {
	select {
	case <-ctx.Done():
	case <-time.After(250 * time.Millisecond): // each poll starts a process
	}
	return runBaton(c.t, c.lab, c.asked, "status")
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
		return c.lab.Service.Identify(ctx, "cl", c.lab.ServiceAddresses()[0])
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

// repair runs the printed repairs until the cluster is healthy, and returns their number. Like a
// person, it acts only on advice that stays on the screen for a moment, and runs each command once.
func (c *incident) repair() int {
	const readingTime = 2 * time.Second
	ctx, cancel := context.WithTimeout(testContext(c.t), 3*waitLimit)
	defer cancel()
	var done []operator.Step
	var next operator.Step
	var shownSince time.Time
	noError(c.t, lab.WaitUntil(ctx, "the printed commands have repaired the cluster", func(context.Context) error {
		status, err := c.readStatus(ctx)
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
	return len(done)
}
