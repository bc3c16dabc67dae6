//go:build lab

package e2e_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestManualGTIDAndServerIDChanges_AreHandled changes GTID histories and server identities in the ways that operators do. All
// steps of a flavor share one lab, and each step leaves it steady.
func TestManualGTIDAndServerIDChanges_AreHandled(t *testing.T) {
	t.Parallel()
	type step struct {
		name string
		run  func(gtidHistoryLab)
	}
	for flavorName, steps := range map[string][]step{
		flavor.MariaDB: {
			{"duplicate server_id", gtidHistoryLab.testDuplicateServerID},
			{"errant replica stays held after an upgrade", gtidHistoryLab.testErrantHoldSurvivesUpgrade},
			{"gtid_slave_pos changed manually", gtidHistoryLab.testGTIDSlavePosChanged},
			{"GTID reset on the primary", gtidHistoryLab.testPrimaryGTIDReset},
			{"manual repair", gtidHistoryLab.testManualRepair},
			{"binary logs purged", gtidHistoryLab.testBinlogsPurged},
			{"undetected GTID reset, then primary lost", gtidHistoryLab.testGTIDResetThenPrimaryLost},
		},
		flavor.MySQL: {
			{"duplicate server_id", gtidHistoryLab.testDuplicateServerID},
			// This step needs a primary that writes nothing, so it precedes every crash. After a rewind
			// and a reset, the primary would write empty transactions for the rewound GTIDs.
			{"manual repair", gtidHistoryLab.testManualRepair},
			{"GTID reset on the primary", gtidHistoryLab.testPrimaryGTIDReset},
			{"GTID reset on a replica", gtidHistoryLab.testReplicaGTIDReset},
		},
	} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			skipUnlessRecloneAvailable(t, flavorName)
			l := startLab(t, lab.Options{Flavor: flavorName, Defaults: true})
			for _, s := range steps {
				if !t.Run(s.name, func(t *testing.T) { s.run(newGTIDHistoryLab(t, l)) }) {
					return
				}
			}
		})
	}
}

// gtidHistoryLab is a steady lab together with the names of its primary and its two replicas.
type gtidHistoryLab struct {
	*lab.Lab
	t                           *testing.T
	primary, replicaA, replicaB string
}

func newGTIDHistoryLab(t *testing.T, l *lab.Lab) gtidHistoryLab {
	h := gtidHistoryLab{Lab: l, t: t}
	h.must(l.WaitSteady(testContext(t)))
	h.must(l.Agents.AdvanceClocks(time.Hour))
	h.primary = currentPrimary(t, l)
	h.replicaA, h.replicaB = replicaNames(l, h.primary)[0], replicaNames(l, h.primary)[1]
	return h
}

func (h gtidHistoryLab) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h gtidHistoryLab) execSQL(node string, statements ...string) {
	h.t.Helper()
	h.must(h.Servers.Exec(testContext(h.t), node, statements...))
}

func (h gtidHistoryLab) queryValue(node, query string) string {
	h.t.Helper()
	value, err := h.Servers.QueryValue(testContext(h.t), node, query)
	h.must(err)
	return value
}

func (h gtidHistoryLab) injectFault(fault, node string) {
	h.t.Helper()
	f, err := lab.FaultByName(fault)
	h.must(err)
	h.must(h.Faults.Inject(testContext(h.t), f, node))
}

func (h gtidHistoryLab) healFaults() {
	h.t.Helper()
	_, err := h.Faults.Heal(testContext(h.t))
	h.must(err)
}

// waitNodeStatus waits until wanted accepts the status row of node, as reported by the agent of at.
func (h gtidHistoryLab) waitNodeStatus(at, node, what string, wanted func(api.NodeStatus) bool) {
	h.t.Helper()
	h.must(waitStatus(testContext(h.t), h.Lab, node+" "+what, []string{at}, func(st api.Status) error {
		i := slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return string(r.Name) == node })
		if i < 0 || !wanted(st.Nodes[i]) {
			return fmt.Errorf("the node statuses are %+v", st.Nodes)
		}
		return nil
	}))
}

func (h gtidHistoryLab) waitConditionDetail(node string, reason cluster.Reason, text string) {
	h.t.Helper()
	h.waitNodeStatus(node, node, fmt.Sprintf("reports %s with %q", reason, text), func(r api.NodeStatus) bool {
		return slices.ContainsFunc(r.Conditions, func(c cluster.Condition) bool {
			return c.Reason == reason && strings.Contains(c.Detail, text)
		})
	})
}

func (h gtidHistoryLab) waitConditionCleared(node string, reason cluster.Reason) {
	h.t.Helper()
	_, err := waitCondition(testContext(h.t), h.Lab, node, reason, false)
	h.must(err)
}

func (h gtidHistoryLab) resetGTIDStatement() string {
	if version := h.queryValue(h.primary, "SELECT @@version"); h.Flavor == flavor.MySQL && !strings.HasPrefix(version, "8.0.") {
		return "RESET BINARY LOGS AND GTIDS"
	}
	return "RESET MASTER"
}

// recloneHeldNodes runs `baton rejoin --all` and checks that it recloned exactly the given nodes.
func (h gtidHistoryLab) recloneHeldNodes(at string, nodes ...string) {
	h.t.Helper()
	for _, n := range nodes { // the caller may have seen the state on another node
		waitForBatonOutput(h.t, h.Lab, at, []string{"rejoin", n, "--dry-run"}, "reclone from")
	}
	var plans []api.RejoinPlan
	h.must(json.Unmarshal([]byte(mustRunBaton(h.t, h.Lab, at, "rejoin", "--all", "--dry-run", "-o", "json")), &plans))
	var planned []string
	for _, p := range plans {
		planned = append(planned, string(p.Node))
	}
	if !slices.Equal(planned, nodes) {
		h.t.Fatalf("the dry run plans %+v, want %v", plans, nodes)
	}
	h.t.Log(mustRunBaton(h.t, h.Lab, at, "rejoin", "--all", "--yes"))
	for _, n := range nodes {
		if kept, err := h.DataDirs.LeftoverDirs(n); err != nil || len(kept) != 1 {
			h.t.Errorf("the old data of %s is in %v (%v), want one directory", n, kept, err)
		}
		removeOldData(h.t, h.Lab, n)
		assertReplicaMatchesPrimary(h.t, h.Lab, currentPrimary(h.t, h.Lab), n)
	}
	h.waitConditionCleared(currentPrimary(h.t, h.Lab), cluster.HistoryChanged)
}

func (h gtidHistoryLab) testDuplicateServerID() {
	own := h.queryValue(h.replicaB, "SELECT @@global.server_id")
	taken := h.queryValue(h.primary, "SELECT @@global.server_id")
	h.execSQL(h.replicaB, "SET GLOBAL server_id = "+taken)
	h.waitConditionDetail(h.replicaB, cluster.ClonedServer, "Baton set")
	assertReplicaMatchesPrimary(h.t, h.Lab, h.primary, h.replicaB)
	if got := h.queryValue(h.primary, "SELECT @@global.server_id"); got != taken {
		h.t.Errorf("the primary's server_id changed from %s to %s", taken, got)
	}
	h.execSQL(h.replicaB, "SET GLOBAL server_id = "+own)
	h.waitConditionCleared(h.replicaB, cluster.ClonedServer)
}

// testErrantHoldSurvivesUpgrade restarts the agent of a held replica twice: with its own state
// file, and with a state file in the format of the first release. The agent's first fact must show
// the hold both times.
func (h gtidHistoryLab) testErrantHoldSurvivesUpgrade() {
	ctx := testContext(h.t)
	h.execSQL(h.replicaB, "INSERT INTO app.writes VALUES (900, 1, 1, 1)")
	waitUntilNodeHeld(h.t, h.Lab, h.replicaB)
	files, err := filepath.Glob(filepath.Join(h.Dir, h.replicaB, "state", "*", "state", "agent.json"))
	if err != nil || len(files) != 1 {
		h.t.Fatalf("want exactly one agent state file, got %v (error: %v)", files, err)
	}
	for _, upgrade := range []bool{false, true} {
		before := h.fetchNodeFact(h.replicaB).Agent
		h.must(h.Agents.Stop(ctx, h.replicaB))
		if upgrade {
			h.must(os.WriteFile(files[0], []byte(`{"epoch":1}`), 0o600))
		}
		h.must(h.Agents.Start(ctx, h.replicaB))
		var first cluster.Fact
		h.must(waitStatus(ctx, h.Lab, "the restarted agent publishes a fact", []string{h.primary}, func(api.Status) error {
			if first = h.fetchNodeFact(h.replicaB); first.Agent == before {
				return errors.New("the latest fact is still from the previous agent")
			}
			return nil
		}))
		if first.HoldReason == "" || first.Errant.IsZero() {
			h.t.Errorf("upgrade=%t: the restarted agent does not report the hold", upgrade)
		}
	}
	h.waitNodeStatus(h.primary, h.replicaB, "has a report of its errant transactions", func(r api.NodeStatus) bool { return strings.Contains(r.Lost, "1 row") })
	mustRunBaton(h.t, h.Lab, h.primary, "rejoin", h.replicaB, "--rewind", "--yes")
}

func (h gtidHistoryLab) fetchNodeFact(node string) cluster.Fact {
	c := api.NewClient(h.ControlSocket(h.primary))
	defer c.Close()
	raw, err := c.RawFacts(testContext(h.t))
	h.must(err)
	return raw.Facts[cluster.NodeName(node)]
}

// testGTIDSlavePosChanged sets gtid_slave_pos on the primary manually. It ends with a switchover,
// so that the next primary has a replica position.
func (h gtidHistoryLab) testGTIDSlavePosChanged() {
	const remedy = "SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos"
	h.execSQL(h.primary, "SET GLOBAL gtid_slave_pos = '0-77-848902'")
	h.waitConditionDetail(h.primary, cluster.HistoryChanged, remedy)
	waitForBatonOutput(h.t, h.Lab, h.replicaA, []string{"status"}, remedy+";  # SQL on "+h.primary)
	h.execSQL(h.primary, "INSERT INTO app.writes VALUES (901, 1, 1, 1)")
	h.must(waitStatus(testContext(h.t), h.Lab, "the statement is accepted", []string{h.primary}, func(api.Status) error {
		return h.Servers.Exec(testContext(h.t), h.primary, remedy) // fails if a write probe commits at the same time
	}))
	h.waitConditionCleared(h.primary, cluster.HistoryChanged)
	h.must(h.Agents.Switchover(testContext(h.t), h.replicaA))
}

// testPrimaryGTIDReset resets the primary's GTID history under load, and crashes the primary before
// and after the repair.
func (h gtidHistoryLab) testPrimaryGTIDReset() {
	ctx := testContext(h.t)
	c, err := h.Load.Start(ctx, load.Options{Workers: 2, WriteInterval: 20 * time.Millisecond})
	h.must(err)
	defer c.Stop()
	h.must(c.WaitForAckOnEachHost(ctx, c.Now()))
	h.execSQL(h.primary, "INSERT INTO app.writes VALUES (902, 1, 1, 1)", h.resetGTIDStatement())
	h.waitConditionDetail(h.primary, cluster.HistoryChanged, "baton rejoin --all")
	h.must(c.WaitForAckOnEachHost(ctx, c.Now()))
	if h.Flavor == flavor.MySQL {
		h.execSQL(h.primary, "SET GLOBAL gtid_purged = '+dddddddd-0000-0000-0000-000000000001:1-500'")
		h.waitConditionDetail(h.primary, cluster.HistoryChanged, "gtid_purged")
		h.duplicateServerUUID()
	}

	h.must(h.Agents.Stop(ctx, h.replicaB))
	h.must(h.Agents.Start(ctx, h.replicaB))
	h.waitConditionDetail(h.replicaB, cluster.HistoryChanged, "baton rejoin --all")
	assertCommandRejected(h.t, h.Lab, h.primary, "--reclone", "rejoin", h.replicaA, "--rewind", "--yes")
	assertCommandRejected(h.t, h.Lab, h.primary, "GTID history", "switchover", "--to", h.replicaA)

	h.crashPrimary(func(now string) bool { return now == h.primary })
	h.must(c.WaitForAckOnEachHost(ctx, c.Now()))
	for _, n := range []string{h.replicaA, h.replicaB} {
		if got := h.queryValue(n, "SELECT COUNT(*) FROM app.writes WHERE run = 902"); got != "1" {
			h.t.Errorf("%s has lost a row from before the reset", n)
		}
	}

	h.recloneHeldNodes(h.replicaB, h.replicaA, h.replicaB)
	h.waitConditionCleared(h.replicaB, cluster.ClonedServer)
	h.crashPrimary(func(now string) bool { return now != h.primary })
	h.must(c.WaitForAckOnEachHost(ctx, c.Now()))
	v, err := h.Load.Evaluate(ctx, c.Stop(), lab.WholeRun(), lab.MinEpochDuration)
	h.must(err)
	assertSafetyGuarantees(h.t, v)
	h.must(h.RestoreSteadyState(ctx))
	removeOldData(h.t, h.Lab, h.primary)
}

// crashPrimary kills the primary's server and checks which node is primary in the next epoch.
func (h gtidHistoryLab) crashPrimary(expected func(primary string) bool) {
	h.t.Helper()
	before, err := h.Agents.Status(testContext(h.t), h.replicaA)
	h.must(err)
	h.injectFault("crash", h.primary)
	h.healFaults()
	var primary string
	h.must(waitStatus(testContext(h.t), h.Lab, "the next epoch is steady", []string{h.replicaA}, func(st api.Status) error {
		if primary = string(st.Primary); st.Epoch == before.Epoch || st.Phase != cluster.PhaseSteady {
			return fmt.Errorf("epoch %d is in phase %s: %+v", st.Epoch, st.Phase, st.Verdict)
		}
		return nil
	}))
	if !expected(primary) {
		h.t.Fatalf("after the crash of %s, the wrong node %s is primary", h.primary, primary)
	}
}

// duplicateServerUUID restarts replicaB with the server_uuid of replicaA.
func (h gtidHistoryLab) duplicateServerUUID() {
	uuid := h.queryValue(h.replicaA, "SELECT @@server_uuid")
	h.must(os.WriteFile(filepath.Join(h.queryValue(h.replicaB, "SELECT @@datadir"), "auto.cnf"), []byte("[auto]\nserver-uuid="+uuid+"\n"), 0o640))
	h.injectFault("crash", h.replicaB)
	h.healFaults()
	h.waitConditionDetail(h.replicaA, cluster.ClonedServer, uuid+" is used by "+min(h.replicaA, h.replicaB)+", "+max(h.replicaA, h.replicaB))
}

// testManualRepair resets the GTID history of an idle primary and repairs the cluster without a
// reclone, as described in the manual. The receiver of one replica stops before the primary has
// written its first transaction.
func (h gtidHistoryLab) testManualRepair() {
	unblockProbes := h.blockWriteProbes()
	h.execSQL(h.primary, h.resetGTIDStatement())
	h.waitConditionDetail(h.primary, cluster.HistoryChanged, "baton rejoin --all")
	for _, n := range []string{h.replicaA, h.replicaB} {
		h.waitConditionDetail(n, cluster.HistoryChanged, "baton rejoin --all")
		assertCommandRejected(h.t, h.Lab, n, "correct its GTID state", "rejoin", n, "--as-is", "--yes")
		h.execSQL(n, "STOP REPLICA", "RESET REPLICA ALL", h.resetGTIDStatement())
		if h.Flavor == flavor.MariaDB {
			h.execSQL(n, "SET GLOBAL gtid_slave_pos = ''")
		}
		h.must(waitStatus(testContext(h.t), h.Lab, "the position is accepted", []string{n}, func(api.Status) error {
			_, err := runBaton(h.t, h.Lab, n, "rejoin", n, "--as-is", "--dry-run")
			return err
		}))
	}
	retryBatonUntilSuccess(h.t, h.Lab, h.replicaB, "rejoin", h.replicaA, "--as-is", "--dry-run")
	mustRunBaton(h.t, h.Lab, h.replicaB, "rejoin", h.replicaA, "--as-is", "--yes", "--wait=false")
	h.waitSemiSyncReceiver(h.replicaA)
	h.execSQL(h.replicaA, "STOP REPLICA IO_THREAD")
	h.waitSemiSyncReceiver(h.replicaA)
	if executed := h.fetchNodeFact(h.replicaA).Server.Executed; !executed.IsZero() {
		h.t.Fatalf("%s has applied %s, but the test needs an empty GTID state", h.replicaA, executed)
	}
	unblockProbes()
	retryBatonUntilSuccess(h.t, h.Lab, h.replicaB, "rejoin", h.replicaB, "--as-is", "--dry-run")
	mustRunBaton(h.t, h.Lab, h.replicaB, "rejoin", "--all", "--as-is", "--yes")
	assertReplicaMatchesPrimary(h.t, h.Lab, h.primary, h.replicaB)
	h.waitConditionCleared(h.primary, cluster.HistoryChanged)
}

// blockWriteProbes keeps the primary's agent from writing, and waits until the replicas have all
// earlier transactions.
func (h gtidHistoryLab) blockWriteProbes() (unblock func()) {
	// A lock would also block the reset. Error 1142 (access denied) causes no failover.
	h.execSQL(h.primary, "SET sql_log_bin = 0",
		"CREATE TRIGGER baton.deny_probe BEFORE INSERT ON baton.probe FOR EACH ROW SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1142")
	const writes = "SELECT COALESCE(SUM(writes), 0) FROM baton.probe"
	for _, n := range []string{h.replicaA, h.replicaB} {
		h.waitNodeStatus(n, n, "has all write probes", func(api.NodeStatus) bool { return h.queryValue(n, writes) == h.queryValue(h.primary, writes) })
	}
	return func() { h.execSQL(h.primary, "SET sql_log_bin = 0", "DROP TRIGGER baton.deny_probe") }
}

// waitSemiSyncReceiver waits until the server itself reports that its receiver runs with semi-sync.
func (h gtidHistoryLab) waitSemiSyncReceiver(node string) {
	h.t.Helper()
	schema := "information_schema"
	if h.Flavor == flavor.MySQL {
		schema = "performance_schema"
	}
	h.waitNodeStatus(node, node, "receives with semi-sync", func(r api.NodeStatus) bool {
		return r.RuntimeRole == api.RoleReplica && h.queryValue(node, "SELECT variable_value FROM "+schema+".global_status "+
			"WHERE variable_name IN ('Rpl_semi_sync_replica_status', 'Rpl_semi_sync_slave_status')") == "ON"
	})
}

// testReplicaGTIDReset clears the GTID state of a MySQL replica.
func (h gtidHistoryLab) testReplicaGTIDReset() {
	h.execSQL(h.replicaB, "STOP REPLICA", h.resetGTIDStatement())
	h.waitConditionDetail(h.replicaB, cluster.HistoryChanged, "baton rejoin --all")
	for _, at := range []string{h.primary, h.replicaA} { // an agent shows its own state before it has published it
		h.waitNodeStatus(at, h.replicaB, "has published the reset", func(r api.NodeStatus) bool {
			return slices.ContainsFunc(r.Conditions, func(c cluster.Condition) bool { return c.Reason == cluster.HistoryChanged })
		})
	}
	assertCommandRejected(h.t, h.Lab, h.primary, "GTID history", "switchover", "--to", h.replicaB)
	if st, err := h.Agents.Status(testContext(h.t), h.primary); err != nil || !slices.Contains(st.Acks.Members, cluster.NodeName(h.replicaA)) {
		h.t.Errorf("%s has left the ack set: %v, %v", h.replicaA, st.Acks.Members, err)
	}
	h.recloneHeldNodes(h.primary, h.replicaB)
}

func (h gtidHistoryLab) testBinlogsPurged() {
	ctx := testContext(h.t)
	mustRunBaton(h.t, h.Lab, h.primary, "maintenance", h.replicaB, "on")
	h.execSQL(h.replicaB, "STOP SLAVE")
	h.execSQL(h.primary, "INSERT INTO app.writes VALUES (903, 1, 1, 1)", "FLUSH BINARY LOGS")
	h.must(waitStatus(ctx, h.Lab, "the purge is reported", []string{h.primary}, func(st api.Status) error {
		h.execSQL(h.primary, "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY") // has no effect before the checkpoint
		if text := fmt.Sprint(st.Nodes); !strings.Contains(text, h.replicaB+" still needs") {
			return errors.New(text)
		}
		return nil
	}))
	mustRunBaton(h.t, h.Lab, h.primary, "maintenance", h.replicaB, "off")
	// The agent now restarts replication. The replica looks healthy until the primary has refused it.
	h.waitNodeStatus(h.primary, h.replicaB, "needs a reclone", func(r api.NodeStatus) bool {
		return strings.Contains(fmt.Sprint(r.Conditions), "has purged binary logs that this server needs")
	})
	h.recloneHeldNodes(h.primary, h.replicaB)
	h.waitConditionCleared(h.primary, cluster.LogsPurged)
}

// testGTIDResetThenPrimaryLost resets the primary's GTID history and advances it past the old
// position before the agent polls again, so all GTID sets look consistent. Then the primary's host
// loses power.
func (h gtidHistoryLab) testGTIDResetThenPrimaryLost() {
	ctx := testContext(h.t)
	h.execSQL(h.primary, "RESET MASTER", "SET gtid_seq_no = 90000000000", "INSERT INTO app.writes VALUES (904, 1, 1, 1)")
	h.waitConditionDetail(h.replicaB, cluster.HistoryChanged, "baton rejoin --all")

	h.injectFault("power", h.primary)
	h.must(waitStatus(ctx, h.Lab, "the election waits for promises", []string{h.replicaA, h.replicaB}, func(st api.Status) error {
		if st.Primary != "" && string(st.Primary) != h.primary {
			h.t.Fatalf("%s was promoted without the writes since the reset", st.Primary)
		}
		if st.Verdict == nil || st.Verdict.Reason != cluster.AwaitingPromises {
			return fmt.Errorf("the phase is %s: %+v", st.Phase, st.Verdict)
		}
		return nil
	}))
	mustRunBaton(h.t, h.Lab, h.replicaA, "failover", "--force", "--yes")
	h.healFaults()
	h.waitConditionDetail(h.primary, cluster.HistoryChanged, "baton rejoin --all")
	if got := h.queryValue(h.primary, "SELECT COUNT(*) FROM app.writes WHERE run = 904"); got != "1" {
		h.t.Errorf("the row written after the reset is missing on %s", h.primary)
	}
	h.recloneHeldNodes(h.replicaA, h.primary)
}
