//go:build lab

package e2e_test

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/test/lab"
)

// hostScriptCheck is a check command that runs the file "behaviour" in its host's directory, or
// passes if there is none.
const hostScriptCheck = `#!/bin/sh
namespace=$(ip netns identify)
cd {{.LabDir}}/"${namespace##*-}" || exit 1
[ ! -e behaviour ] || . ./behaviour
`

// TestService_FailoverFollowsHealthChecksAndPriorities runs three nginx hosts. The subtests that expect a failover
// come first, because repeated failures make a node count as flapping, which delays a failover.
func TestService_FailoverFollowsHealthChecksAndPriorities(t *testing.T) {
	t.Parallel()
	l := startServiceLab(t, lab.Options{Servers: 3, Endpoints: []string{"dns"}, Service: &lab.ServiceOptions{
		Program: lab.Nginx, Prefer: map[string]int{"lb3": 100, "lb2": 50},
		Files: map[string]string{"check.sh": hostScriptCheck},
		Block: "ports: [80]\nchecks: [{name: script, command: [{{.LabDir}}/check.sh], every: 100ms, timeout: 1s}]",
	}})
	var all []subtest
	for _, s := range []labSubtest{
		{"prefer", testPreferredNodeTakesOver},
		{"a check hangs", testHangingCheckMovesVIP},
		{"a check prints megabytes", testLargeCheckOutputIsBounded},
		{"a check flaps", testFlappingCheckMovesNothing},
		{"checks fail everywhere, standby nodes first", testSharedFailureOnStandbyFirst},
		{"checks fail everywhere, active node first", testSharedFailureOnActiveFirst},
		{"reloads move nothing", testReloadsMoveNothing},
		{"HTTPS, TCP and Prometheus checks", testNetworkChecks},
		{"two clusters on one port", testTwoServiceClustersAreIndependent},
	} {
		all = append(all, subtest{s.name, func(t *testing.T) { s.run(t, l) }})
	}
	runSubtestsInOrder(t, func(t *testing.T) { waitEndpointsFollowActiveNode(t, l) }, all)
}

// setCheckBehaviour sets the shell commands that hostScriptCheck runs on the nodes.
func setCheckBehaviour(t *testing.T, l *lab.Lab, commands string, nodes ...string) {
	t.Helper()
	for _, n := range nodes {
		file := filepath.Join(l.HostDir(n), "behaviour")
		noError(t, errors.Join(os.WriteFile(file+".new", []byte(commands+"\n"), 0o600), os.Rename(file+".new", file)))
	}
}

// repairChecks makes the check pass on all nodes and waits until the lab is steady. It begins with
// the active node, which would otherwise be replaced.
func repairChecks(t *testing.T, l *lab.Lab) {
	t.Helper()
	active := currentPrimary(t, l)
	setCheckBehaviour(t, l, "true", active)
	waitForCheckState(t, l, active, "script", cluster.CheckPassing)
	setCheckBehaviour(t, l, "true", l.DataNodes()...)
	waitSteady(t, l)
}

// waitForCheckState waits until every agent knows that a node's check is in the given state.
func waitForCheckState(t *testing.T, l *lab.Lab, node, check string, state cluster.CheckState) (found cluster.CheckResult) {
	t.Helper()
	for _, asked := range l.Nodes() {
		what := fmt.Sprintf("%s knows that the check %s on %s is %s", asked, check, node, state)
		noError(t, lab.WaitUntil(oneMinuteContext(t), what, func(ctx context.Context) error {
			facts, err := l.Agents.Facts(ctx, asked)
			service := facts[cluster.NodeName(node)].Service
			for _, found = range service.ChecksInStates(state) {
				if found.Name == check {
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("the checks are %+v", service.Checks))
		}))
	}
	return found
}

// waitUntilNodeAnswers waits until the node is active and answers on every VIP.
func waitUntilNodeAnswers(t *testing.T, l *lab.Lab, node string) {
	t.Helper()
	waitUntilPrimary(t, l, node)
	for _, address := range l.ServiceAddresses() {
		noError(t, lab.WaitUntil(oneMinuteContext(t), node+" answers on "+address, func(ctx context.Context) error {
			got, err := l.Service.Identify(ctx, "cl", address)
			if err == nil && got != node {
				err = fmt.Errorf("%s answers", got)
			}
			return err
		}))
	}
}

func testPreferredNodeTakesOver(t *testing.T, l *lab.Lab) {
	if active := currentPrimary(t, l); active != "lb3" {
		t.Fatalf("the first active node is %s, want lb3, which has the highest priority", active)
	}
	mustInjectFault(t, l, "crash", "lb3")
	if active := waitForNewPrimary(t, l, "lb3"); active != "lb2" {
		t.Fatalf("%s took over, want lb2, which has the higher priority", active)
	}
	waitUntilNodeAnswers(t, l, "lb2")

	assertNoFailback := rememberActiveNode(t, l)
	_, err := l.Faults.Heal(testContext(t))
	noError(t, err)
	waitSteady(t, l)
	noError(t, waitForSwitchoverCandidate(testContext(t), l, "lb2", "lb3"))
	assertNoFailback()
}

// failCheckOnActiveNode sets the behaviour of the active node's check, and expects a failover to
// the given node because of that check. It returns the check's result.
func failCheckOnActiveNode(t *testing.T, l *lab.Lab, commands, wantActive string) cluster.CheckResult {
	t.Helper()
	old := currentPrimary(t, l)
	c := l.Requests.Start(testContext(t))
	defer c.Stop()
	setCheckBehaviour(t, l, commands, old)
	result := waitForCheckState(t, l, old, "script", cluster.CheckFailing)
	waitUntilNodeAnswers(t, l, wantActive)
	noError(t, l.Requests.WaitForEachHost(oneMinuteContext(t), c, c.Now()))
	assertOneNodeAnswered(t, l.Requests.Evaluate(c.Stop(), lab.WholeRun()))

	var last timeline.Switch
	var text string
	// The agents save the history shortly after a failover.
	noError(t, lab.WaitUntil(oneMinuteContext(t), "the history has the failover from "+old, func(context.Context) error {
		last, text = timeline.Switch{}, mustRunBaton(t, l, wantActive, "history", "last", "-o", "json")
		if err := json.Unmarshal([]byte(text), &last); err != nil || string(last.From) == old && string(last.To) == wantActive {
			return err
		}
		return fmt.Errorf("its last entry is from %s to %s", last.From, last.To)
	}))
	if last.Reason != cluster.CheckFailed {
		t.Errorf("the reason of the failover is not %s:\n%s", cluster.CheckFailed, text)
	}
	return result
}

func testHangingCheckMovesVIP(t *testing.T, l *lab.Lab) {
	old := currentPrimary(t, l)
	result := failCheckOnActiveNode(t, l, "sleep 3600 & echo $! >>children; wait", "lb3")
	if !strings.Contains(result.Detail, "1s") {
		t.Errorf("the detail %q does not name the timeout", result.Detail)
	}
	repairChecks(t, l)

	children, err := os.ReadFile(filepath.Join(l.HostDir(old), "children"))
	noError(t, err)
	for pid := range strings.FieldsSeq(string(children)) {
		if args, _ := os.ReadFile("/proc/" + pid + "/cmdline"); string(args) == "sleep\x003600\x00" {
			t.Errorf("process %s of a check that timed out is still running", pid)
		}
	}
}

func testLargeCheckOutputIsBounded(t *testing.T, l *lab.Lab) {
	old := currentPrimary(t, l)
	result := failCheckOnActiveNode(t, l, "yes backend is down | head -c 8000000; exit 1", "lb2")
	if !strings.Contains(result.Detail, "backend is down") || len(result.Detail) > 256 {
		t.Errorf("want a short part of the output as the detail, got %d bytes: %.300q", len(result.Detail), result.Detail)
	}
	for what, text := range map[string]string{"status": mustRunBaton(t, l, old, "status", "-o", "json"), "log": readAgentLog(t, l, old)} {
		if n := strings.Count(text, "backend is down"); n > 2000 {
			t.Errorf("the %s contains %d lines of the check's output", what, n)
		}
	}
	repairChecks(t, l)
}

// testFlappingCheckMovesNothing fails every second run on the active node, which is less than fall
// runs in a row. On a standby node the check alternates between the states failing and passing.
func testFlappingCheckMovesNothing(t *testing.T, l *lab.Lab) {
	const standby, countRun = "lb1", "echo >>runs; runs=$(wc -l <runs); "
	assertUnchanged, active := rememberActiveNode(t, l), currentPrimary(t, l)
	requireNoCondition(t, l, standby, cluster.CheckFlapping)
	setCheckBehaviour(t, l, countRun+"[ $((runs % 2)) = 0 ]", active)
	setCheckBehaviour(t, l, countRun+"[ $((runs % 8)) -ge 4 ]", standby)
	requireCondition(t, l, standby, cluster.CheckFlapping)
	requireCondition(t, l, active, cluster.CheckFlapping)
	noError(t, lab.WaitUntil(oneMinuteContext(t), "the check has run 20 times on "+active, func(context.Context) error {
		if runs, err := os.ReadFile(filepath.Join(l.HostDir(active), "runs")); len(runs) < 20 {
			return errors.Join(err, fmt.Errorf("it has run %d times", len(runs)))
		}
		return nil
	}))
	repairChecks(t, l)
	assertUnchanged()
}

func testSharedFailureOnStandbyFirst(t *testing.T, l *lab.Lab) {
	testSharedFailureRaisesAlert(t, l, func(active string, standby []string) {
		setCheckBehaviour(t, l, "exit 1", standby...)
		for _, n := range standby {
			waitForCheckState(t, l, n, "script", cluster.CheckFailing)
		}
		setCheckBehaviour(t, l, "exit 1", active)
	})
}

// testSharedFailureOnActiveFirst starts the failure during a run on the active node, so the standby
// nodes see it only in their next runs.
func testSharedFailureOnActiveFirst(t *testing.T, l *lab.Lab) {
	testSharedFailureRaisesAlert(t, l, func(active string, standby []string) {
		setCheckBehaviour(t, l, "[ ! -e ../backend-down ]", standby...)
		setCheckBehaviour(t, l, "touch ../backend-down; exit 1", active)
	})
}

func testSharedFailureRaisesAlert(t *testing.T, l *lab.Lab, failEverywhere func(active string, standby []string)) {
	assertUnchanged, active := rememberActiveNode(t, l), currentPrimary(t, l)
	failEverywhere(active, replicaNames(l, active))
	for _, n := range l.DataNodes() {
		waitForCheckState(t, l, n, "script", cluster.CheckFailing)
	}
	requireCondition(t, l, active, cluster.NoHealthyNode)
	noError(t, waitForAgentPolls(testContext(t), l, 2))
	assertUnchanged()

	repairChecks(t, l)
	requireNoCondition(t, l, active, cluster.NoHealthyNode)
	assertUnchanged()
}

// checkTargets are the servers on one host that the network checks query.
type checkTargets struct {
	https        *httptest.Server
	tcp          net.Listener
	status, load atomic.Value // the field in the health page, and the result of the Prometheus query
}

func startCheckTargets(t *testing.T, l *lab.Lab, node string) *checkTargets {
	t.Helper()
	c := new(checkTargets)
	c.status.Store("healthy")
	c.load.Store("0.1")
	newServer := func(address string, handler http.HandlerFunc) *httptest.Server {
		listener, err := l.Network.Listen(node, address)
		noError(t, err)
		s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
		t.Cleanup(s.Close)
		return s
	}

	c.https = newServer("127.0.0.1:8443", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"status": %q}`, c.status.Load())
	})
	c.https.StartTLS()
	backend := newServer(l.HostAddress(node)+":9000", http.NotFound)
	backend.Start()
	c.tcp = backend.Listener
	newServer("127.0.0.1:9090", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("query") != "error_ratio" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintf(w, `{"status":"success","data":{"resultType":"vector","result":[{"metric":{},"value":[1,%q]}]}}`, c.load.Load())
	}).Start()
	return c
}

// setServiceChecks replaces the checks in the configuration of all nodes and reloads the agents.
func setServiceChecks(t *testing.T, l *lab.Lab, checksYAML string) {
	t.Helper()
	noError(t, l.Agents.Reconfigure(func(text string) string {
		var config map[string]any
		var checks []any
		noError(t, errors.Join(yaml.Unmarshal([]byte(text), &config), yaml.Unmarshal([]byte(checksYAML), &checks)))
		config["service"].(map[string]any)["checks"] = checks
		edited, err := yaml.Marshal(config)
		noError(t, err)
		return string(edited)
	}))
}

// testNetworkChecks adds one check of each remaining kind by a reload of the agents, and breaks their
// targets one after another on a standby node.
func testNetworkChecks(t *testing.T, l *lab.Lab) {
	const standby = "lb1"
	assertUnchanged, targets := rememberActiveNode(t, l), map[string]*checkTargets{}
	for _, n := range l.DataNodes() {
		targets[n] = startCheckTargets(t, l, n)
	}
	broken, ca := targets[standby], filepath.Join(l.Dir, "page-ca.crt")
	noError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: broken.https.Certificate().Raw}), 0o600))
	setServiceChecks(t, l, `
- {name: page, http: "https://127.0.0.1:8443/health", tls: {ca: `+ca+`}, json: /status, equals: healthy, every: 100ms}
- {name: backend, tcp: "$address:9000", every: 100ms}
- {name: errors, prometheus: {url: "http://127.0.0.1:9090", query: error_ratio, above: 0.5}, every: 100ms}`)

	for _, tt := range []struct {
		check, wantDetail string
		fail              func()
	}{
		{"page", "draining", func() { broken.status.Store("draining") }},
		{"backend", "refused", func() { broken.tcp.Close() }},
		{"errors", "0.9", func() { broken.load.Store("0.9") }},
	} {
		for _, n := range l.DataNodes() {
			waitForCheckState(t, l, n, tt.check, cluster.CheckPassing)
		}
		tt.fail()
		if r := waitForCheckState(t, l, standby, tt.check, cluster.CheckFailing); !strings.Contains(r.Detail, tt.wantDetail) {
			t.Errorf("the detail of the check %s is %q, want it to contain %q", tt.check, r.Detail, tt.wantDetail)
		}
	}
	if _, err := runBaton(t, l, standby, "switchover", "--to", standby); err == nil || !strings.Contains(err.Error(), "draining") {
		t.Errorf("a switchover to a node that fails its checks returned %v, want a refusal with the evidence", err)
	}

	setServiceChecks(t, l, "[]")
	waitSteady(t, l)
	assertUnchanged()
}

// testTwoServiceClustersAreIndependent protects the same port of the same program with a second
// cluster. Both start on the same node. Each then moves its VIPs, which must not affect a connection
// to the other cluster's VIPs.
func testTwoServiceClustersAreIndependent(t *testing.T, first *lab.Lab) {
	shared := currentPrimary(t, first)
	second, err := first.AddService(testContext(t), lab.ServiceOptions{Prefer: map[string]int{shared: 100}}, t.Output())
	noError(t, err)
	assertUndisturbed := func(l *lab.Lab, during func()) {
		t.Helper()
		assertUnchanged := rememberActiveNode(t, l)
		var conns []net.Conn
		for _, address := range l.ServiceAddresses() {
			conns = append(conns, openIdleConnection(t, l, address, shared))
		}
		during()
		for _, conn := range conns {
			requireAnswerFrom(t, conn, shared)
		}
		assertUnchanged()
	}

	assertUndisturbed(first, func() {
		runServiceDrill(t, second, "agent-kill")
		switchOver(t, second, shared)
	})
	assertUndisturbed(second, func() { runServiceDrill(t, first, "switchover") })
}
