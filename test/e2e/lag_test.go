//go:build lab

package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

func TestLoad_ReplicationLagIsReportedForThrottling(t *testing.T) {
	for _, flavorName := range []string{flavor.MariaDB, flavor.MySQL} {
		t.Run(flavorName, func(t *testing.T) {
			t.Parallel()
			runSubtestsInOneLab(t, lab.Options{Flavor: flavorName, Servers: 3, Witness: true, Defaults: isFullSizeRun()},
				labSubtest{"blocked applier", testLagWithBlockedApplier},
				labSubtest{"partitioned receiver", testLagWithPartitionedReceiver})
		})
	}
}

// lagTolerance is the allowed error of a reported lag: one heartbeat interval for the documented
// accuracy, and one for the age of the measurement.
const lagTolerance = 2 * time.Second

// commitWindow is the period in which a transaction was committed. It is long on a busy machine.
type commitWindow struct{ earliest, latest time.Time }

// insertRows commits count transactions of one row each, and returns the commit time of the first
// one.
func insertRows(t *testing.T, l *lab.Lab, primary string, from, count int) commitWindow {
	t.Helper()
	var statements []string
	for id := range count {
		statements = append(statements, fmt.Sprintf("INSERT INTO app.promised VALUES (%d)", from+id))
	}
	began := time.Now()
	execOn(t, l, primary, statements[0])
	first := commitWindow{began, time.Now()}
	for chunk := range slices.Chunk(statements[1:], 200) {
		execOn(t, l, primary, chunk...)
	}
	return first
}

// awaitLag waits until the nodes report that a replica lacks the given number of transactions and
// lags by at least twice lagTolerance. oldest is the commit time of the oldest missing transaction.
func awaitLag(t *testing.T, l *lab.Lab, nodes []string, replica string, transactions int, oldest commitWindow) {
	t.Helper()
	reports := map[string]string{}
	noError(t, waitStatus(testContext(t), l, "the lag of "+replica+" is reported", nodes, func(st api.Status) error {
		row := st.Nodes[slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return string(r.Name) == replica })]
		if row.Lag == nil || row.LagAtLeast {
			return fmt.Errorf("the lag is unknown: %q", row.LagText())
		}
		actual, atMost := time.Since(oldest.latest), time.Since(oldest.earliest)
		report := fmt.Sprintf("%d transactions, %s (actual: %d plus the write probes, %s)", *row.Behind, row.LagText(), transactions, api.FormatLag(actual, false))
		reports[string(st.Node)] = report
		probes := uint64(4 * (atMost + lagTolerance).Seconds()) // the agent's write probes are transactions, too
		if *row.Behind < uint64(transactions) || *row.Behind > uint64(transactions)+probes ||
			row.Lag.Duration() < 2*lagTolerance || row.Lag.Duration() < actual-lagTolerance || row.Lag.Duration() > atMost+lagTolerance {
			return errors.New(report)
		}
		return nil
	}))
	t.Logf("lag of %s: %v", replica, reports)
}

// waitForThrottleStatus waits until /throttle on each node returns the wanted HTTP status. It sends
// an anonymous HEAD request, as gh-ost does.
func waitForThrottleStatus(t *testing.T, l *lab.Lab, nodes []string, query string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	caller := anonymousCaller(t, l)
	for _, n := range nodes {
		noError(t, lab.WaitUntil(ctx, fmt.Sprintf("/throttle%s on %s returns HTTP status %d", query, n, want), func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodHead, agentURL(l, "http", n)+"/throttle"+query, nil)
			if err != nil {
				return err
			}
			resp, err := caller.Do(request)
			if err != nil {
				return err
			}
			if resp.StatusCode != want {
				err = errors.New(resp.Status)
			}
			return errors.Join(err, resp.Body.Close())
		}))
	}
}

// awaitLagMetric waits until a node's metrics show that a replica lags by at least lagTolerance.
func awaitLagMetric(t *testing.T, caller httpCaller, address, replica string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, address+" shows the lag of "+replica, func(context.Context) error {
		_, page := caller.fetch(t, address, "")
		_, value, _ := strings.Cut(page, fmt.Sprintf("baton_node_lag_seconds{cluster=\"shop\",node=%q} ", replica))
		var seconds float64
		if _, err := fmt.Sscan(value, &seconds); err != nil || seconds < lagTolerance.Seconds() {
			return fmt.Errorf("the lag metric is missing or too low: %g s", seconds)
		}
		return nil
	}))
}

func testLagWithBlockedApplier(t *testing.T, l *lab.Lab) {
	ctx, primary, caller := testContext(t), currentPrimary(t, l), anonymousCaller(t, l)
	late, transactions := replicaNames(l, primary)[1], 50
	if isFullSizeRun() {
		transactions = 5000
	}
	awaitValue(t, l, late, "SELECT COUNT(*) FROM app.promised", "0")
	waitForThrottleStatus(t, l, l.Nodes(), "?lag=1ms", http.StatusOK) // up-to-date replicas have no lag
	caller.awaitStatus(t, agentURL(l, "http", late)+"/replica?lag=1ms", http.StatusOK)

	noError(t, l.Agents.JumpClock(late, time.Hour))
	release, err := holdSessionLock(ctx, l, late, "LOCK TABLES app.promised READ")
	noError(t, err)
	defer release()
	oldest := insertRows(t, l, primary, 0, transactions)
	awaitLag(t, l, l.Nodes(), late, transactions, oldest)
	waitForThrottleStatus(t, l, l.Nodes(), "", http.StatusTooManyRequests)
	waitForThrottleStatus(t, l, l.Nodes(), "?lag=1h", http.StatusOK)
	caller.awaitStatus(t, agentURL(l, "http", late)+"/replica?lag=2s", http.StatusServiceUnavailable)
	for _, n := range l.Nodes() {
		awaitLagMetric(t, caller, agentURL(l, "http", n)+"/metrics", late)
	}

	// The restarted agent must report the lag although it never saw the primary commit these
	// transactions.
	noError(t, l.Agents.Stop(ctx, "w1"))
	noError(t, l.Agents.Start(ctx, "w1"))
	awaitLag(t, l, []string{"w1"}, late, transactions, oldest)

	waitForThrottleStatus(t, l, []string{primary}, "?lag=12s", http.StatusTooManyRequests)
	requireBatonFails(t, l, primary, 5, late+": the replication lag is", "status", "--wait=1s")
	mustRunBaton(t, l, primary, "status", "--wait", "--max-lag", "1h")

	retryBatonUntilSuccess(t, l, primary, "maintenance", late, "on")
	waitForThrottleStatus(t, l, l.Nodes(), "", http.StatusOK)
	caller.expectResponse(t, agentURL(l, "http", "w1")+"/throttle", "", http.StatusOK, "ignored: "+late+" (maintenance)")
	retryBatonUntilSuccess(t, l, primary, "maintenance", late, "off")
	waitForThrottleStatus(t, l, l.Nodes(), "", http.StatusTooManyRequests)
	release()
	waitForThrottleStatus(t, l, l.Nodes(), "?lag=1ms", http.StatusOK)
}

// testLagWithPartitionedReceiver checks the lag of a replica that cannot reach the primary.
// Seconds_Behind_Master would be 0 there, because the replica has applied everything that it
// received.
func testLagWithPartitionedReceiver(t *testing.T, l *lab.Lab) {
	primary, data := currentPrimary(t, l), l.DataNodes()
	late := data[(slices.Index(data, primary)+1)%len(data)]
	others := slices.DeleteFunc(slices.Clone(l.Nodes()), func(n string) bool { return n == late || n == primary })
	beforePartition := time.Now()
	mustInjectFault(t, l, "partition-pair", primary)
	oldest := insertRows(t, l, primary, 10_000, 10)
	oldest.earliest = beforePartition // the oldest missing transaction may be a write probe
	awaitLag(t, l, others, late, 10, oldest)
	waitForThrottleStatus(t, l, others, "", http.StatusTooManyRequests)

	mustInjectFault(t, l, "power", late)
	waitForThrottleStatus(t, l, append(others, primary), "", http.StatusOK)
	anonymousCaller(t, l).expectResponse(t, agentURL(l, "http", primary)+"/throttle", "", http.StatusOK, "ignored: "+late+" (down)")
}
