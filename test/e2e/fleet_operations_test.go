//go:build lab

package e2e_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fleet/operation"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// labFleet is a set of lab clusters, and the files with which `baton fleet` works on them.
type labFleet struct {
	clusters []*lab.Lab
	dir      string
}

func newLabFleet(t *testing.T, clusters ...*lab.Lab) labFleet {
	t.Helper()
	f := labFleet{clusters: clusters, dir: t.TempDir()}
	text := "clusters:\n"
	for _, l := range clusters {
		var sockets []string
		for _, n := range l.Nodes() {
			sockets = append(sockets, l.ControlSocket(n))
		}
		text += fmt.Sprintf("  - {name: %s, agents: [%s]}\n", l.ClusterName(), strings.Join(sockets, ", "))
	}
	noError(t, os.WriteFile(filepath.Join(f.dir, "fleet.yaml"), []byte(text), 0o600))
	return f
}

// run runs a fleet command, and returns its standard output and exit code.
func (f labFleet) run(t *testing.T, args ...string) (output string, exitCode int) {
	t.Helper()
	cmd := exec.CommandContext(testContext(t), testEnv.binary,
		append([]string{"fleet", "--fleet", filepath.Join(f.dir, "fleet.yaml"), "--agent-timeout", "30s"}, args...)...)
	cmd.Dir, cmd.Env, cmd.Stderr = f.dir, append(os.Environ(), "XDG_STATE_HOME="+f.dir), t.Output()
	out, err := cmd.Output()
	if _, hasExited := errors.AsType[*exec.ExitError](err); err != nil && !hasExited {
		t.Fatal(err)
	}
	if !slices.Contains(args, "json") {
		t.Logf("baton fleet %s\n%s", args[0], out)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// mustRun runs an operation that must end with the given exit code, and returns its results by cluster.
func (f labFleet) mustRun(t *testing.T, wantCode int, args ...string) map[string]operation.Result {
	t.Helper()
	output, code := f.run(t, append(args, "-o", "json")...)
	var report struct{ Clusters []operation.Result }
	if err := json.Unmarshal([]byte(output), &report); err != nil || code != wantCode {
		t.Fatalf("baton fleet %v: exit code %d, want %d; %v in:\n%s", args, code, wantCode, err, output)
	}
	results := map[string]operation.Result{}
	for _, r := range report.Clusters {
		results[r.Cluster] = r
	}
	return results
}

// waitForPlan waits until the plan of an operation accepts all clusters, and returns the arguments
// that execute it. The limits in them suit an overloaded machine.
func (f labFleet) waitForPlan(t *testing.T, args ...string) []string {
	t.Helper()
	args = append(args, "--yes", "--pause", "0s", "--max-lag", "1m", "--timeout", "2m")
	waitForCondition(t, "the plan accepts all clusters", func(context.Context) error {
		if output, code := f.run(t, append(slices.Clone(args), "--dry-run")...); code != 0 {
			return errors.New(output)
		}
		return nil
	})
	return slices.Clip(args)
}

// underLoad calls do while clients write to every cluster. It checks that no acknowledged write is
// lost, and that no cluster ever had two writers.
func (f labFleet) underLoad(t *testing.T, do func()) {
	t.Helper()
	ctx := testContext(t)
	var clients []*load.Client
	for _, l := range f.clusters {
		c, err := l.Load.Start(ctx, load.Options{Workers: 2, WriteInterval: 25 * time.Millisecond, PlainClients: -1, IdleConns: -1})
		noError(t, err)
		defer c.Stop()
		noError(t, c.WaitForAckOnEachHost(ctx, 0))
		clients = append(clients, c)
	}
	do()
	for i, l := range f.clusters {
		end := clients[i].Now()
		noError(t, clients[i].WaitForAckOnEachHost(ctx, end))
		v, err := l.Load.Evaluate(ctx, clients[i].Stop(), lab.FaultSpan{HealedAt: end}, time.Second)
		noError(t, err)
		assertSafetyGuarantees(t, v)
		t.Logf("%s: %d writes on %v, %d lost, %d by a second writer, longest gap %.0f ms",
			l.ClusterName(), v.Acknowledged, v.Servers, v.Lost, v.DoubleWriters, v.OutageMS)
	}
}

// waitForAllStatuses waits until check accepts the status of the given nodes in every cluster.
func (f labFleet) waitForAllStatuses(t *testing.T, what string, nodes []string, check func(api.Status) error) {
	t.Helper()
	for _, l := range f.clusters {
		noError(t, waitStatus(testContext(t), l, l.ClusterName()+": "+what, nodes, check))
	}
}

// waitForMaintenance waits until all agents report that exactly the given nodes are in maintenance.
func (f labFleet) waitForMaintenance(t *testing.T, nodes ...string) {
	t.Helper()
	f.waitForAllStatuses(t, fmt.Sprintf("%q are in maintenance", nodes), f.clusters[0].Nodes(), func(st api.Status) error {
		if !slices.EqualFunc(st.Maintenance, nodes, func(m cluster.Maintenance, n string) bool { return string(m.Node) == n }) {
			return fmt.Errorf("in maintenance: %v", st.Maintenance)
		}
		return nil
	})
}

func (f labFleet) primaries(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, l := range f.clusters {
		all[l.ClusterName()] = currentPrimary(t, l)
	}
	return all
}

// serverCommand returns a shell command for `baton fleet roll` that stops or starts a node's server.
func (f labFleet) serverCommand(action string) string {
	text := "case {cluster} in"
	for _, l := range f.clusters {
		text += fmt.Sprintf(" %s) %s lab server %s {node} --name %s --dir %s;;", l.ClusterName(), testEnv.binary, action, l.Name, l.Dir)
	}
	return text + " esac"
}

// commandLog returns the lines that the commands of a roll have appended to the file "log".
func (f labFleet) commandLog(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(f.dir, "log"))
	noError(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// assertOneSwitchover checks that a cluster's report has exactly one outage, a measured switchover.
func assertOneSwitchover(t *testing.T, r operation.Result, from string) {
	t.Helper()
	if len(r.Outages) != 1 {
		t.Fatalf("%s: want one outage, got %+v", r.Cluster, r)
	}
	if o := r.Outages[0]; r.State != operation.StateDone || o.Kind != timeline.KindSwitchover || string(o.From) != from || o.To != r.Primary || o.Took <= 0 {
		t.Errorf("%s: want a switchover from %s, got %+v", r.Cluster, from, r)
	}
}

// fleetSizeVar is the environment variable with which make bench-evacuation sets the number of clusters.
const fleetSizeVar = "BATON_E2E_CLUSTERS"

// TestFleetOperations_LoseNoWrites operates at least four database clusters that share three hosts.
// It does not run in parallel with other labs, because twelve servers and agents occupy a small machine.
func TestFleetOperations_LoseNoWrites(t *testing.T) {
	size, err := strconv.Atoi(cmp.Or(os.Getenv(fleetSizeVar), "4"))
	if err != nil || size < 4 {
		t.Fatalf("%s=%q is not a number of at least 4", fleetSizeVar, os.Getenv(fleetSizeVar))
	}
	clusters := make([]*lab.Lab, size)
	clusters[0] = startLab(t, lab.Options{})
	var starting errgroup.Group
	for i := 1; i < len(clusters); i++ {
		starting.Go(func() (err error) {
			clusters[i], err = clusters[0].AddDatabase(testContext(t), i, t.Output())
			return err
		})
	}
	noError(t, starting.Wait())
	t.Cleanup(func() {
		for _, l := range clusters[1:] {
			if t.Failed() {
				saveFailureLogs(t, l)
			}
		}
	})
	f := newLabFleet(t, clusters...)
	_ = t.Run("pause", func(t *testing.T) { testFleetPause(t, f) }) &&
		t.Run("two operators", func(t *testing.T) { testSimultaneousEvacuations(t, newLabFleet(t, clusters[0])) }) &&
		t.Run("rolling restart", func(t *testing.T) { testRollingRestart(t, newLabFleet(t, clusters[:2]...)) }) &&
		t.Run("evacuation of a host", func(t *testing.T) { testHostEvacuation(t, f) }) &&
		t.Run("loss of a host", func(t *testing.T) { testHostLossIsReported(t, f) })
}

func testFleetPause(t *testing.T, f labFleet) {
	manual := f.clusters[0]
	mustRunBaton(t, manual, "db1", "pause", "--why", "disk work")
	waitForPauses := func(ofOthers string) {
		f.waitForAllStatuses(t, "the pause is known", manual.Nodes(), func(st api.Status) error {
			got, want := "", ofOthers
			if st.Paused != nil {
				got = st.Paused.Why
			}
			if st.Cluster == manual.ClusterName() {
				want = "disk work"
			}
			if got != want {
				return fmt.Errorf("paused for %q, want %q", got, want)
			}
			return nil
		})
	}
	waitForPauses("")
	f.mustRun(t, 0, "pause", "--why", "core switch")
	waitForPauses("baton fleet pause: core switch")
	f.mustRun(t, 0, "resume")
	waitForPauses("")
	mustRunBaton(t, manual, "db1", "resume")
}

// testSimultaneousEvacuations evacuates two hosts of three at the same moment. At most one evacuation
// may succeed, and one that does not must leave no node in maintenance.
func testSimultaneousEvacuations(t *testing.T, f labFleet) {
	l := f.clusters[0]
	hosts := replicaNames(l, currentPrimary(t, l))
	args, exitCodes := make([][]string, len(hosts)), make([]int, len(hosts))
	for i, host := range hosts {
		args[i] = f.waitForPlan(t, "evacuate", "--host", l.HostAddress(host))
	}
	var operators sync.WaitGroup
	for i := range hosts {
		operators.Go(func() { _, exitCodes[i] = f.run(t, args[i]...) })
	}
	operators.Wait()
	if exitCodes[0] == 0 && exitCodes[1] == 0 {
		t.Fatal("both evacuations succeeded")
	}
	if i := slices.Index(exitCodes, 0); i >= 0 {
		f.waitForMaintenance(t, hosts[i])
		f.mustRun(t, 0, f.waitForPlan(t, "return", "--host", l.HostAddress(hosts[i]))...)
	}
	f.waitForMaintenance(t)
}

// testRollingRestart kills the first run while a server is stopped. The same command line must
// be refused while the command of that run continues, and finish the work afterwards.
func testRollingRestart(t *testing.T, f labFleet) {
	before, canary := f.primaries(t), f.clusters[1]
	interruptAt := replicaNames(canary, before[canary.ClusterName()])[1]
	command := fmt.Sprintf(`echo {cluster} {node} >> log && %s &&
		if [ {node} = %s ] && mkdir killed 2> /dev/null; then kill -KILL $PPID; while [ -e hold ]; do sleep 0.1; done; exit; fi && %s`,
		f.serverCommand("stop"), interruptAt, f.serverCommand("start"))
	roll := []string{"roll", "--run", command, "--canary", canary.ClusterName()}
	args := f.waitForPlan(t, roll...)
	hold := filepath.Join(f.dir, "hold")
	noError(t, os.WriteFile(hold, nil, 0o600))
	f.underLoad(t, func() {
		if _, code := f.run(t, args...); code != -1 {
			t.Fatalf("the first run was not killed: exit code %d", code)
		}
		newLabFleet(t, canary).waitForMaintenance(t, interruptAt)
		if r := f.mustRun(t, 3, args...)[canary.ClusterName()]; !strings.Contains(r.Problem, "another roll is working on "+interruptAt) {
			t.Fatalf("a second copy of the command was not refused: %+v", r)
		}
		noError(t, os.Remove(hold))
		f.waitForPlan(t, roll...)
		for name, r := range f.mustRun(t, 0, args...) {
			assertOneSwitchover(t, r, before[name])
		}
	})

	var want []string
	for _, l := range slices.Backward(f.clusters) {
		primary := before[l.ClusterName()]
		for _, n := range append(replicaNames(l, primary), primary) {
			if want = append(want, l.ClusterName()+" "+n); l == canary && n == interruptAt {
				want = append(want, l.ClusterName()+" "+n)
			}
		}
		noError(t, l.WaitSteady(testContext(t)))
	}
	if got := f.commandLog(t); !slices.Equal(got, want) {
		t.Errorf("the command ran for %q, want %q", got, want)
	}
}

// testHostEvacuation evacuates a host that has some of the primaries, cuts its power, and returns it.
func testHostEvacuation(t *testing.T, f labFleet) {
	hosts, before := f.clusters[0], f.primaries(t)
	host := before[f.clusters[3].ClusterName()]
	others := replicaNames(hosts, host)
	args := f.waitForPlan(t, "evacuate", "--host", hosts.HostAddress(host), "--parallel", "2")
	f.underLoad(t, func() {
		results := f.mustRun(t, 0, args...)
		for name, primary := range before {
			r := results[name]
			if primary == host {
				assertOneSwitchover(t, r, host)
			} else if len(r.Outages) > 0 {
				t.Errorf("%s had no primary on %s, but has outages: %+v", name, host, r)
			}
			if r.State != operation.StateDone || !slices.Equal(r.Maintenance, []cluster.NodeName{cluster.NodeName(host)}) {
				t.Errorf("%s is not evacuated: %+v", name, r)
			}
		}
		f.waitForMaintenance(t, host)
		for _, r := range f.mustRun(t, 3, "evacuate", "--host", hosts.HostAddress(others[0]), "--yes") {
			if r.State != operation.StateRefused || r.Changed || !strings.Contains(r.Problem, "would not survive") {
				t.Errorf("the evacuation of a second host of three was not refused: %+v", r)
			}
		}

		mustInjectFault(t, hosts, "power", host)
		f.waitForAllStatuses(t, host+" is off", others, func(st api.Status) error {
			if st.Online != len(others) {
				return fmt.Errorf("%d agents are online", st.Online)
			}
			return nil
		})
		_, err := hosts.Faults.Heal(testContext(t))
		noError(t, err)
		for name, r := range f.mustRun(t, 0, f.waitForPlan(t, "return", "--host", hosts.HostAddress(host), "--parallel", "3")...) {
			if r.State != operation.StateDone || len(r.Maintenance) > 0 || r.Primary != results[name].Primary {
				t.Errorf("%s has not returned with its primary %s: %+v", name, results[name].Primary, r)
			}
		}
	})
}

// testHostLossIsReported cuts the power of a host without warning. All clusters with a primary
// there fail over at once, and the history of the fleet lists each outage.
func testHostLossIsReported(t *testing.T, f labFleet) {
	for _, l := range f.clusters {
		noError(t, l.WaitSteady(testContext(t)))
	}
	before := f.primaries(t)
	host := before[f.clusters[3].ClusterName()]
	f.underLoad(t, func() {
		mustInjectFault(t, f.clusters[0], "power", host)
		f.waitForAllStatuses(t, "another node serves", replicaNames(f.clusters[0], host), func(st api.Status) error {
			if st.Phase != cluster.PhaseSteady || string(st.Primary) == host {
				return errors.New(st.Headline())
			}
			return nil
		})
	})
	waitForCondition(t, "the history has every failover", func(context.Context) error {
		output, _ := f.run(t, "history", "-o", "json")
		type outage struct {
			Cluster string
			operation.Outage
		}
		var history struct{ Outages []outage }
		noError(t, json.Unmarshal([]byte(output), &history))
		for name, primary := range before {
			if found := slices.ContainsFunc(history.Outages, func(o outage) bool {
				return o.Cluster == name && o.Kind == timeline.KindFailover && string(o.From) == host && o.Took > 0 && strings.HasPrefix(o.DataLoss, "none")
			}); found != (primary == host) {
				return fmt.Errorf("%s had its primary on %s, and the history is: %s", name, primary, output)
			}
		}
		return nil
	})
	f.run(t, "history")
}
