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
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestGTIDHistory changes GTID histories and server identities as operators do. One lab for each
// flavor serves all steps, and each step leaves it steady.
func TestGTIDHistory(t *testing.T) {
	t.Parallel()
	type step struct {
		name string
		run  func(historyLab)
	}
	for flavor, steps := range map[string][]step{
		config.MariaDB: {
			{"duplicate server_id", historyLab.duplicateServerID},
			{"errant hold after an upgrade", historyLab.errantHoldAfterUpgrade},
			{"gtid_slave_pos set", historyLab.slavePosSet},
			{"primary reset", historyLab.primaryReset},
			{"manual repair", historyLab.manualRepair},
			{"logs purged", historyLab.logsPurged},
			{"old position passed, primary lost", historyLab.resetThenPrimaryLost},
		},
		config.MySQL: {
			{"duplicate server_id", historyLab.duplicateServerID},
			{"primary reset", historyLab.primaryReset},
			{"manual repair", historyLab.manualRepair},
			{"replica reset", historyLab.replicaReset},
		},
	} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			needCopies(t, flavor)
			l := up(t, lab.Options{Flavor: flavor, Defaults: true})
			for _, s := range steps {
				if !t.Run(s.name, func(t *testing.T) { s.run(newHistoryLab(t, l)) }) {
					return
				}
			}
		})
	}
}

// historyLab is a steady lab with its primary and its replicas a and b.
type historyLab struct {
	*lab.Lab
	t             *testing.T
	primary, a, b string
}

func newHistoryLab(t *testing.T, l *lab.Lab) historyLab {
	h := historyLab{Lab: l, t: t}
	h.must(l.WaitSteady(inTime(t)))
	h.must(l.Agents.PassTime(time.Hour))
	h.primary = primaryOf(t, l)
	h.a, h.b = replicas(l, h.primary)[0], replicas(l, h.primary)[1]
	return h
}

func (h historyLab) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h historyLab) do(node string, statements ...string) {
	h.t.Helper()
	h.must(h.Servers.Do(inTime(h.t), node, statements...))
}

func (h historyLab) ask(node, query string) string {
	h.t.Helper()
	value, err := h.Servers.Ask(inTime(h.t), node, query)
	h.must(err)
	return value
}

func (h historyLab) inject(fault, node string) {
	h.t.Helper()
	f, err := lab.FaultByName(fault)
	h.must(err)
	h.must(h.Faults.Inject(inTime(h.t), f, node))
}

func (h historyLab) heal() {
	h.t.Helper()
	_, err := h.Faults.Heal(inTime(h.t))
	h.must(err)
}

// waitRow waits until the status on one node shows a row of another as wanted.
func (h historyLab) waitRow(at, node, what string, wanted func(api.NodeStatus) bool) {
	h.t.Helper()
	h.must(waitStatus(inTime(h.t), h.Lab, node+" "+what, []string{at}, func(st api.Status) error {
		i := slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return string(r.Name) == node })
		if i < 0 || !wanted(st.Nodes[i]) {
			return fmt.Errorf("the nodes are %+v", st.Nodes)
		}
		return nil
	}))
}

func (h historyLab) waitDetail(node string, reason cluster.Reason, text string) {
	h.t.Helper()
	h.waitRow(node, node, fmt.Sprintf("reports %s with %q", reason, text), func(r api.NodeStatus) bool {
		return slices.ContainsFunc(r.Conditions, func(c cluster.Condition) bool {
			return c.Reason == reason && strings.Contains(c.Detail, text)
		})
	})
}

func (h historyLab) waitCleared(node string, reason cluster.Reason) {
	h.t.Helper()
	_, err := waitCondition(inTime(h.t), h.Lab, node, reason, false)
	h.must(err)
}

func (h historyLab) resetStatement() string {
	if version := h.ask(h.primary, "SELECT @@version"); h.Flavor == config.MySQL && !strings.HasPrefix(version, "8.0.") {
		return "RESET BINARY LOGS AND GTIDS"
	}
	return "RESET MASTER"
}

// repair runs the one command, and checks that it recloned exactly these nodes.
func (h historyLab) repair(at string, nodes ...string) {
	h.t.Helper()
	var plans []api.RejoinPlan
	h.must(json.Unmarshal([]byte(baton(h.t, h.Lab, at, "rejoin", "--all", "--dry-run", "-o", "json")), &plans))
	var planned []string
	for _, p := range plans {
		planned = append(planned, string(p.Node))
	}
	if !slices.Equal(planned, nodes) {
		h.t.Fatalf("the dry run plans %+v, want %v", plans, nodes)
	}
	h.t.Log(baton(h.t, h.Lab, at, "rejoin", "--all", "--yes"))
	for _, n := range nodes {
		if kept, err := h.Data.Old(n); err != nil || len(kept) != 1 {
			h.t.Errorf("the old data of %s is in %v (%v), want one directory", n, kept, err)
		}
		oldData(h.t, h.Lab, n)
		alike(h.t, h.Lab, primaryOf(h.t, h.Lab), n)
	}
	h.waitCleared(primaryOf(h.t, h.Lab), cluster.HistoryChanged)
}

func (h historyLab) duplicateServerID() {
	own := h.ask(h.b, "SELECT @@global.server_id")
	taken := h.ask(h.primary, "SELECT @@global.server_id")
	h.do(h.b, "SET GLOBAL server_id = "+taken)
	h.waitDetail(h.b, cluster.ClonedServer, "Baton set")
	alike(h.t, h.Lab, h.primary, h.b)
	if got := h.ask(h.primary, "SELECT @@global.server_id"); got != taken {
		h.t.Errorf("the primary's server_id changed from %s to %s", taken, got)
	}
	h.do(h.b, "SET GLOBAL server_id = "+own)
	h.waitCleared(h.b, cluster.ClonedServer)
}

// errantHoldAfterUpgrade restarts an agent with its own state file, and with one as the first
// release wrote it. Its first status must show the hold.
func (h historyLab) errantHoldAfterUpgrade() {
	ctx := inTime(h.t)
	h.do(h.b, "INSERT INTO app.writes VALUES (900, 1, 1, 1)")
	waitHeld(h.t, h.Lab, h.b)
	files, err := filepath.Glob(filepath.Join(h.Dir, h.b, "state", "*", "state", "agent.json"))
	if err != nil || len(files) != 1 {
		h.t.Fatalf("the agent's state files: %v, %v", files, err)
	}
	for _, upgrade := range []bool{false, true} {
		before := h.factOf(h.b).Agent
		h.must(h.Agents.Stop(ctx, h.b))
		if upgrade {
			h.must(os.WriteFile(files[0], []byte(`{"epoch":1}`), 0o600))
		}
		h.must(h.Agents.Start(ctx, h.b))
		var first cluster.Fact
		h.must(waitStatus(ctx, h.Lab, "the new agent reports", []string{h.primary}, func(api.Status) error {
			if first = h.factOf(h.b); first.Agent == before {
				return errors.New("the fact is that of the previous agent")
			}
			return nil
		}))
		if first.HoldReason == "" || first.Errant.IsZero() {
			h.t.Errorf("upgrade %t: the new agent has forgotten the hold", upgrade)
		}
	}
	h.waitRow(h.primary, h.b, "has its audit", func(r api.NodeStatus) bool { return strings.Contains(r.Lost, "1 row") })
	baton(h.t, h.Lab, h.primary, "rejoin", h.b, "--rewind", "--yes")
}

func (h historyLab) factOf(node string) cluster.Fact {
	c := api.NewClient(h.ControlSocket(h.primary))
	defer c.Close()
	raw, err := c.Facts(inTime(h.t))
	h.must(err)
	return raw.Facts[cluster.NodeName(node)]
}

// slavePosSet ends with a switchover, so that the next primary has a replica position.
func (h historyLab) slavePosSet() {
	const remedy = "SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos"
	h.do(h.primary, "SET GLOBAL gtid_slave_pos = '0-77-848902'")
	h.waitDetail(h.primary, cluster.HistoryChanged, remedy)
	h.do(h.primary, "INSERT INTO app.writes VALUES (901, 1, 1, 1)")
	h.must(waitStatus(inTime(h.t), h.Lab, "the statement is accepted", []string{h.primary}, func(api.Status) error {
		return h.Servers.Do(inTime(h.t), h.primary, remedy) // refused if a probe commits meanwhile
	}))
	h.waitCleared(h.primary, cluster.HistoryChanged)
	h.must(h.Agents.Switchover(inTime(h.t), h.a))
}

// primaryReset resets the primary under load, and crashes it before and after the repair.
func (h historyLab) primaryReset() {
	ctx := inTime(h.t)
	c, err := h.Load.Start(ctx, load.Options{Workers: 2, Pace: 20 * time.Millisecond})
	h.must(err)
	defer c.Stop()
	h.must(c.UntilEach(ctx, c.Now()))
	h.do(h.primary, "INSERT INTO app.writes VALUES (902, 1, 1, 1)", h.resetStatement())
	h.waitDetail(h.primary, cluster.HistoryChanged, "baton rejoin --all")
	h.must(c.UntilEach(ctx, c.Now()))
	if h.Flavor == config.MySQL {
		h.do(h.primary, "SET GLOBAL gtid_purged = '+dddddddd-0000-0000-0000-000000000001:1-500'")
		h.waitDetail(h.primary, cluster.HistoryChanged, "gtid_purged")
		h.cloneUUID()
	}

	h.must(h.Agents.Stop(ctx, h.b))
	h.must(h.Agents.Start(ctx, h.b))
	h.waitDetail(h.b, cluster.HistoryChanged, "baton rejoin --all")
	refused(h.t, h.Lab, h.primary, "--reclone", "rejoin", h.a, "--rewind", "--yes")
	refused(h.t, h.Lab, h.primary, "GTID history", "switchover", "--to", h.a)

	h.crashPrimary(func(now string) bool { return now == h.primary })
	h.must(c.UntilEach(ctx, c.Now()))
	for _, n := range []string{h.a, h.b} {
		if got := h.ask(n, "SELECT COUNT(*) FROM app.writes WHERE run = 902"); got != "1" {
			h.t.Errorf("%s has lost a row from before the reset", n)
		}
	}

	h.repair(h.b, h.a, h.b)
	h.waitCleared(h.b, cluster.ClonedServer)
	h.crashPrimary(func(now string) bool { return now != h.primary })
	h.must(c.UntilEach(ctx, c.Now()))
	v, err := h.Load.Judge(ctx, c.Stop(), lab.WholeRun(), lab.ShortestTerm)
	h.must(err)
	sound(h.t, v)
	h.must(h.Settle(ctx))
	oldData(h.t, h.Lab, h.primary)
}

// crashPrimary kills the primary's server, and checks who serves in the next epoch.
func (h historyLab) crashPrimary(expected func(primary string) bool) {
	h.t.Helper()
	before, err := h.Agents.Status(inTime(h.t), h.a)
	h.must(err)
	h.inject("crash", h.primary)
	h.heal()
	var primary string
	h.must(waitStatus(inTime(h.t), h.Lab, "the next epoch is steady", []string{h.a}, func(st api.Status) error {
		if primary = string(st.Primary); st.Epoch == before.Epoch || st.Phase != cluster.PhaseSteady {
			return fmt.Errorf("epoch %d is %s: %+v", st.Epoch, st.Phase, st.Verdict)
		}
		return nil
	}))
	if !expected(primary) {
		h.t.Fatalf("after the crash of %s, %s is primary", h.primary, primary)
	}
}

// cloneUUID restarts replica b with the server_uuid of replica a.
func (h historyLab) cloneUUID() {
	uuid := h.ask(h.a, "SELECT @@server_uuid")
	h.must(os.WriteFile(filepath.Join(h.ask(h.b, "SELECT @@datadir"), "auto.cnf"), []byte("[auto]\nserver-uuid="+uuid+"\n"), 0o640))
	h.inject("crash", h.b)
	h.heal()
	h.waitDetail(h.a, cluster.ClonedServer, uuid+" is also that of "+h.b)
}

// manualRepair repairs a reset of an idle primary without a copy, as the manual describes it.
func (h historyLab) manualRepair() {
	h.do(h.primary, h.resetStatement())
	h.waitDetail(h.primary, cluster.HistoryChanged, "baton rejoin --all")
	for _, n := range []string{h.a, h.b} {
		h.waitDetail(n, cluster.HistoryChanged, "baton rejoin --all")
		refused(h.t, h.Lab, n, "correct its GTID state", "rejoin", n, "--as-is", "--yes")
		h.do(n, "STOP REPLICA", "RESET REPLICA ALL", h.resetStatement())
		if h.Flavor == config.MariaDB {
			h.do(n, "SET GLOBAL gtid_slave_pos = ''")
		}
		h.must(waitStatus(inTime(h.t), h.Lab, "the position is accepted", []string{n}, func(api.Status) error {
			_, err := say(h.t, h.Lab, n, "rejoin", n, "--as-is", "--dry-run")
			return err
		}))
	}
	baton(h.t, h.Lab, h.b, "rejoin", "--all", "--as-is", "--yes")
	alike(h.t, h.Lab, h.primary, h.b)
	h.waitCleared(h.primary, cluster.HistoryChanged)
}

// replicaReset empties a MySQL replica's GTID state.
func (h historyLab) replicaReset() {
	h.do(h.b, "STOP REPLICA", h.resetStatement())
	h.waitDetail(h.b, cluster.HistoryChanged, "baton rejoin --all")
	refused(h.t, h.Lab, h.primary, "GTID history", "switchover", "--to", h.b)
	if st, err := h.Agents.Status(inTime(h.t), h.primary); err != nil || !slices.Contains(st.Acks.Members, cluster.NodeName(h.a)) {
		h.t.Errorf("%s has left the ack set: %v, %v", h.a, st.Acks.Members, err)
	}
	h.repair(h.primary, h.b)
}

func (h historyLab) logsPurged() {
	ctx := inTime(h.t)
	baton(h.t, h.Lab, h.primary, "maintenance", h.b, "on")
	h.do(h.b, "STOP SLAVE")
	h.do(h.primary, "INSERT INTO app.writes VALUES (903, 1, 1, 1)", "FLUSH BINARY LOGS")
	h.must(waitStatus(ctx, h.Lab, "the purge is reported", []string{h.primary}, func(st api.Status) error {
		h.do(h.primary, "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY") // has no effect before the checkpoint
		if text := fmt.Sprint(st.Nodes); !strings.Contains(text, h.b+" still needs") {
			return errors.New(text)
		}
		return nil
	}))
	baton(h.t, h.Lab, h.primary, "maintenance", h.b, "off")
	h.repair(h.primary, h.b)
	h.waitCleared(h.primary, cluster.LogsPurged)
}

// resetThenPrimaryLost resets the primary and passes its old position before the agent's next
// reading, so that all GTID sets look consistent. Then the primary's host is lost.
func (h historyLab) resetThenPrimaryLost() {
	ctx := inTime(h.t)
	h.do(h.primary, "RESET MASTER", "SET gtid_seq_no = 90000000000", "INSERT INTO app.writes VALUES (904, 1, 1, 1)")
	h.waitDetail(h.b, cluster.HistoryChanged, "baton rejoin --all")

	h.inject("power", h.primary)
	h.must(waitStatus(ctx, h.Lab, "the election waits", []string{h.a, h.b}, func(st api.Status) error {
		if st.Primary != "" && string(st.Primary) != h.primary {
			h.t.Fatalf("%s was promoted without the writes since the reset", st.Primary)
		}
		if st.Verdict == nil || st.Verdict.Reason != cluster.AwaitingPromises {
			return fmt.Errorf("the phase is %s: %+v", st.Phase, st.Verdict)
		}
		return nil
	}))
	baton(h.t, h.Lab, h.a, "failover", "--force", "--yes")
	h.heal()
	h.waitDetail(h.primary, cluster.HistoryChanged, "baton rejoin --all")
	if got := h.ask(h.primary, "SELECT COUNT(*) FROM app.writes WHERE run = 904"); got != "1" {
		h.t.Errorf("the write after the reset is gone from %s", h.primary)
	}
	// The restarted agent reports its own condition before the other nodes have heard from it.
	insist(h.t, h.Lab, h.a, "rejoin", h.primary, "--dry-run")
	h.repair(h.a, h.primary)
}
