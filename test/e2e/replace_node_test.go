//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
	"github.com/baton-db/baton/test/lab/network"
)

const movedAddress = "10.77.0.62"

// replacementLab is a pair in which db1 is the primary, with a writing client.
type replacementLab struct {
	*joiningHosts
	clients *load.Client
}

func TestReplaceNode_KeepsWritesOnMySQL(t *testing.T) {
	t.Parallel()
	testReplaceNode(t, flavor.MySQL)
}

func TestReplaceNode_KeepsWritesOnMariaDB(t *testing.T) {
	t.Parallel()
	testReplaceNode(t, flavor.MariaDB)
}

// testReplaceNode replaces every node of a pair with a witness. Each step needs the ones before it.
// The hosts db3 and spare are not part of the cluster at first.
func testReplaceNode(t *testing.T, server string) {
	l := startLab(t, lab.Options{Flavor: server, Servers: 3, Witness: true, Manager: lab.ManagerNone, Defaults: true,
		ExtraHosts: []network.Host{{Name: "spare", Number: 63}}})
	noError(t, l.DataDirs.RestoreInitialData(testContext(t), "db3"))
	r := startReplacementLab(t, l, "w1", "--witness", "w1="+hostIP(l, "w1"))
	r.refuseMistakes(t)
	r.changeAddress(t)
	r.rename(t)
	r.moveWitness(t)
	r.rebuild(t)
	r.replaceFailedPrimary(t)
	r.verifyWrites(t)
}

// TestReplaceNode_KeepsHostedWitnessOnMySQL replaces the node on whose host the witness runs.
func TestReplaceNode_KeepsHostedWitnessOnMySQL(t *testing.T) {
	t.Parallel()
	r := startReplacementLab(t, startLabWithoutAgents(t), "witness", "--witness-on", "db2")
	r.mustFail(t, "db1", r.addCommand("db2="+movedAddress+" --replace db2"), "its certificate has their current addresses")
	r.mustFail(t, "db1", r.addCommand("w1="+movedAddress+" --replace witness"), "runs on the host of a data node")
	r.mustRun(t, "db2", r.invite(t, "db1", "db9="+hostIP(r.Lab, "db2")+" --replace db2"))
	r.waitForNodes(t, "db1", "db1", "db9", "witness")
	r.mustRun(t, "db1", "baton switchover --to db9")
	r.mustRun(t, "db1", "until baton switchover --to db1 --dry-run; do sleep 0.2; done; baton switchover --to db1") // the witness stays on its host
	r.waitForNodes(t, "db2", "db1", "db9", "witness")
	r.verifyWrites(t)
}

func startReplacementLab(t *testing.T, l *lab.Lab, witness cluster.NodeName, flags ...string) *replacementLab {
	r := &replacementLab{joiningHosts: startJoiningHosts(t, l, flags...)}
	t.Cleanup(func() {
		if t.Failed() {
			for _, host := range []string{"db1", "db2"} {
				st, err := l.Agents.Status(context.Background(), host)
				t.Logf("the problems according to %s (%v): %+v", host, err, st.Health.Problems)
			}
		}
	})
	r.waitForNodes(t, "db1", "db1", "db2", witness)
	r.clients = startClients(t, l, load.Options{Addresses: []string{"10.77.0.77:3306"}, Workers: 2, WriteInterval: 50 * time.Millisecond,
		PlainClients: -1, IdleConns: -1})
	t.Cleanup(func() { r.clients.Stop() })
	return r
}

func (r *replacementLab) addCommand(args string) string {
	return "baton node add " + args + " --authority " + r.files
}

// invite returns the command that `baton node add` prints.
func (r *replacementLab) invite(t *testing.T, on, args string) string {
	t.Helper()
	return regexp.MustCompile(`baton join \S+@\S+`).FindString(r.mustRun(t, on, r.addCommand(args)))
}

// waitForNodes waits until the agent on a host reports exactly these nodes, all of which vote, and a
// failover from primary to replica is ready. Clients must then be able to write.
func (r *replacementLab) waitForNodes(t *testing.T, host string, primary, replica, witness cluster.NodeName) {
	t.Helper()
	all := slices.Sorted(slices.Values([]cluster.NodeName{primary, replica, witness}))
	waitForCondition(t, fmt.Sprint("the nodes are ", all), func(ctx context.Context) error {
		st, err := r.Agents.Status(ctx, host)
		if err == nil && (st.Primary != primary || !slices.Equal(slices.Sorted(slices.Values(st.Lease.Voters)), all) || len(st.Nodes) != 3 || st.Store.Healthy != 3 ||
			!st.IsSettled() || st.Readiness.Winner != replica || !slices.Contains(st.Acks.Members, replica) || len(st.Maintenance) > 0) {
			err = fmt.Errorf("primary %s, voters %v, store %+v, readiness %+v, problems %+v", st.Primary, st.Lease.Voters, st.Store, st.Readiness, st.Health.Problems)
		}
		return err
	})
	if r.clients != nil {
		noError(t, r.clients.WaitForAckOnEachHost(testContext(t), r.clients.Now()))
		j := r.clients.Journal()
		t.Logf("the longest outage so far is %v", load.LongestGap(j, 0, j.Length).Length())
	}
}

func (r *replacementLab) refuseMistakes(t *testing.T) {
	for args, want := range map[string]string{
		"db2=" + movedAddress:                                   "use --replace db2",
		"db2=" + movedAddress + " --replace db7":                `"db7" is not a node`,
		"db1=" + movedAddress + " --replace db1":                "run the command on another node",
		"w1=" + movedAddress + " --replace db2":                 "is already a node",
		"db2=" + hostIP(r.Lab, "w1") + " --replace db2":         hostIP(r.Lab, "w1"),
		"db2=" + movedAddress + " --replace db2 --role witness": "db2 has the role data",
	} {
		r.mustFail(t, "db1", r.addCommand(args), want)
	}
	r.mustFail(t, "db2", r.addCommand("db1="+movedAddress+" --replace db1"), "db1 is the primary")
	r.invite(t, "db1", "db8="+hostIP(r.Lab, "db2")+" --replace db2")
	if printed := r.mustRun(t, "db1", "baton node remove db8 --yes"); !strings.Contains(printed, "revoked") || strings.Contains(printed, "purge") {
		t.Error("the revocation of an invitation advises to uninstall a member")
	}
}

// watchServer returns a check that the server on db2 keeps running, which rules out a reclone.
func (r *replacementLab) watchServer(t *testing.T) (assertDataKept func()) {
	server, err := r.Servers.Process("db2")
	noError(t, err)
	return func() {
		t.Helper()
		if !server.IsAlive() {
			t.Fatal("the replacement has stopped the server")
		}
	}
}

func (r *replacementLab) changeAddress(t *testing.T) {
	assertDataKept := r.watchServer(t)
	join := r.invite(t, "db1", "db2="+movedAddress+" --replace db2")
	for _, wrongHost := range []string{"db1", "db2"} {
		r.mustFail(t, wrongHost, join, "does not have the address "+movedAddress)
	}
	r.waitForNodes(t, "db1", "db1", "db2", "w1")

	noError(t, r.Network.RunIP(testContext(t), "db2", "addr del "+hostIP(r.Lab, "db2")+"/24 dev eth0", "addr add "+movedAddress+"/24 dev eth0"))
	r.mustRun(t, "db2", join+" --dry-run")
	r.mustRun(t, "db2", join)
	r.waitForNodes(t, "db1", "db1", "db2", "w1")
	r.mustRun(t, "db2", join)
	assertDataKept()
	for _, host := range []string{"db1", "db2"} {
		waitForCondition(t, host+" has dropped the accounts of the former address", func(ctx context.Context) error {
			count, err := r.Servers.QueryValue(ctx, host, "SELECT COUNT(*) FROM mysql.user WHERE host = '"+hostIP(r.Lab, "db2")+"'")
			if count != "0" {
				err = errors.Join(err, errors.New(count+" accounts are left"))
			}
			return err
		})
	}
}

// rename interrupts the replacement at each step. In between, it follows the status's advice.
func (r *replacementLab) rename(t *testing.T) {
	assertDataKept := r.watchServer(t)
	join := r.invite(t, "db1", "db9="+movedAddress+" --replace db2")
	r.interrupt(t, "db2", join, "putting db2 in maintenance mode")
	join = r.followAdvice(t)
	r.interrupt(t, "db2", join, "stopping the agent of db2")
	r.interrupt(t, "db2", join, "notifying the other nodes")
	r.interrupt(t, "db2", join, "stop the former agent")
	join = r.followAdvice(t)
	r.interrupt(t, "db2", join, "install .invitation")
	r.interrupt(t, "db2", join, "join the cluster")
	r.mustRun(t, "db2", join)
	r.waitForNodes(t, "db1", "db1", "db9", "w1")
	assertDataKept()
}

// followAdvice runs the first step that the status shows for an interrupted replacement.
func (r *replacementLab) followAdvice(t *testing.T) (join string) {
	t.Helper()
	var args string
	waitForCondition(t, "the first advice continues the replacement", func(ctx context.Context) error {
		st, err := r.Agents.Status(ctx, "db1")
		if causes := st.Health.RootCauses(); err == nil && len(causes) > 0 && len(causes[0].Next) > 0 {
			var isAdvised bool
			if args, isAdvised = strings.CutPrefix(causes[0].Next[0].Command, "baton node add "); isAdvised {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the problems are %+v", st.Health.Problems))
	})
	r.run(t, "db1", "baton status")
	return r.invite(t, "db1", args)
}

// moveWitness replaces a witness that is cut off and keeps running. It must not vote when it returns.
func (r *replacementLab) moveWitness(t *testing.T) {
	noError(t, r.Network.SetPort(testContext(t), "w1", false))
	r.mustRun(t, "db1", r.addCommand("w1="+hostIP(r.Lab, "spare")+" --replace w1 --file "+filepath.Join(r.Dir, "w1.join")))
	for range 2 {
		r.mustRun(t, "spare", "baton join ../w1.join")
	}
	noError(t, r.Network.SetPort(testContext(t), "w1", true))
	r.waitUntilRejected(t, "w1")
	r.waitForNodes(t, "db1", "db1", "db9", "w1")
}

// waitUntilRejected waits until the agent on a replaced host knows that it is no member.
func (r *replacementLab) waitUntilRejected(t *testing.T, host string) {
	t.Helper()
	waitForCondition(t, "the store rejects "+host, func(ctx context.Context) error {
		_, err := r.Agents.Status(ctx, host)
		if refusal, ok := errors.AsType[*api.Error](err); ok && strings.Contains(refusal.Message, "does not vote") {
			return nil
		}
		return errors.Join(errors.New("its agent does not wait"), err)
	})
}

// rebuild gives the host db2 a new disk.
func (r *replacementLab) rebuild(t *testing.T) {
	ctx := testContext(t)
	mustInjectFault(t, r.Lab, "power", "db2")
	noError(t, errors.Join(os.RemoveAll(filepath.Join(r.Dir, "db2", "etc")), os.RemoveAll(filepath.Join(r.Dir, "db2", "agent-data")),
		r.DataDirs.RestoreInitialData(ctx, "db2")))
	r.powerOn(t)
	noError(t, r.Network.RunIP(ctx, "db2", "addr del "+hostIP(r.Lab, "db2")+"/24 dev eth0", "addr add "+movedAddress+"/24 dev eth0"))
	join := r.invite(t, "db1", "db9="+movedAddress+" --replace db9")
	r.mustFail(t, "db2", join, "it has its own data")
	if r.Flavor == flavor.MariaDB { // the initial data can replicate, so the node acknowledges before its reclone
		if printed := r.mustRun(t, "db2", join+" --replace-data --wait=false"); !strings.Contains(printed, "data was not replaced") {
			t.Error("the output does not say that the reclone is missing")
		}
		r.waitForNodes(t, "db1", "db1", "db9", "w1")
	}
	printed := r.mustRun(t, "db2", join+" --replace-data --timeout 3m")
	if !strings.Contains(printed, "reclone of the server was requested") && !strings.Contains(printed, "receiving the cluster's data") {
		t.Error("the server's data was not replaced")
	}
	r.waitForNodes(t, "db1", "db1", "db9", "w1")
}

// powerOn boots the host that is off, and starts its server.
func (r *replacementLab) powerOn(t *testing.T) {
	t.Helper()
	_, err := r.Faults.Heal(testContext(t))
	noError(t, err)
}

// replaceFailedPrimary fails over to the replaced node, and gives the name db1 to another host. The
// former primary then returns, while the cluster record names db1 as the primary again.
func (r *replacementLab) replaceFailedPrimary(t *testing.T) {
	ctx := testContext(t)
	mustInjectFault(t, r.Lab, "power", "db1")
	noError(t, r.clients.WaitForAckOnEachHost(ctx, r.clients.Now()))
	noError(t, r.Servers.Start(ctx, "db3"))
	waitForCondition(t, "db9 is the primary", func(ctx context.Context) error {
		st, err := r.Agents.Status(ctx, "db2")
		if st.Primary != "db9" || st.Phase != cluster.PhaseSteady {
			err = errors.Join(err, fmt.Errorf("%q is the primary in phase %s", st.Primary, st.Phase))
		}
		return err
	})
	r.mustRun(t, "db3", r.invite(t, "db2", "db1="+hostIP(r.Lab, "db3")+" --replace db1")+" --replace-data")
	r.waitForNodes(t, "db2", "db9", "db1", "w1")
	r.mustRun(t, "db2", "baton switchover --to db1")

	r.powerOn(t)
	r.startAgent(t, "db1")
	r.waitUntilRejected(t, "db1")
	r.waitForNodes(t, "db3", "db1", "db9", "w1")
	if writable := r.Servers.WritableNodes(ctx); !slices.Equal(writable, []string{"db3"}) {
		t.Errorf("the servers on the hosts %v are writable, want only db3", writable)
	}
}

func (r *replacementLab) verifyWrites(t *testing.T) {
	t.Helper()
	j := r.clients.Stop()
	v, err := r.Load.Evaluate(testContext(t), j, lab.FaultSpan{HealedAt: j.Length}, lab.MinEpochDuration)
	noError(t, err)
	if t.Logf("%d writes by %v, longest outage %v ms", v.Acknowledged, v.Servers, v.OutageMS); v.Lost > 0 || v.DoubleWriters > 0 {
		t.Errorf("lost writes: %+v; writes of a second primary: %+v", v.LostSample, v.DoubleSample)
	}
}
