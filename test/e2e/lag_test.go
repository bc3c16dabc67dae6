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
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
)

func TestLoad_LagAndThrottle(t *testing.T) {
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			inOneLab(t, lab.Options{Flavor: flavor, Servers: 3, Witness: true, Defaults: fullSize()},
				labCheck{"blocked applier", blockedApplierLag},
				labCheck{"receiver cut off", cutOffReceiverLag})
		})
	}
}

// lagTolerance is the documented accuracy of one beat, and one beat for the age of the reading.
const lagTolerance = 2 * time.Second

// insertRows commits transactions of one row each, and returns when the first was committed.
func insertRows(t *testing.T, l *lab.Lab, primary string, from, count int) time.Time {
	t.Helper()
	var statements []string
	for id := range count {
		statements = append(statements, fmt.Sprintf("INSERT INTO app.promised VALUES (%d)", from+id))
	}
	execOn(t, l, primary, statements[0])
	first := time.Now()
	for chunk := range slices.Chunk(statements[1:], 200) {
		execOn(t, l, primary, chunk...)
	}
	return first
}

// awaitLag waits until the nodes report that a replica lacks these transactions, the oldest of
// which was committed at oldest, and a lag of at least twice the tolerance.
func awaitLag(t *testing.T, l *lab.Lab, nodes []string, replica string, transactions int, oldest time.Time) {
	t.Helper()
	reports := map[string]string{}
	noError(t, waitStatus(inTime(t), l, "the lag of "+replica+" is reported", nodes, func(st api.Status) error {
		row := st.Nodes[slices.IndexFunc(st.Nodes, func(r api.NodeStatus) bool { return string(r.Name) == replica })]
		if row.Lag == nil || row.LagAtLeast {
			return fmt.Errorf("the lag is unknown: %q", row.LagText())
		}
		actual := time.Since(oldest)
		report := fmt.Sprintf("%d transactions, %s (actual: %d and the write probes, %s)", *row.Behind, row.LagText(), transactions, api.FormatLag(actual, false))
		reports[string(st.Node)] = report
		probes := uint64(4 * (actual + lagTolerance).Seconds()) // the agent's write probes are transactions, too
		if *row.Behind < uint64(transactions) || *row.Behind > uint64(transactions)+probes ||
			row.Lag.Duration() < 2*lagTolerance || (actual-row.Lag.Duration()).Abs() > lagTolerance {
			return errors.New(report)
		}
		return nil
	}))
	t.Logf("lag of %s: %v", replica, reports)
}

// awaitThrottle waits until the nodes answer an anonymous HEAD request, as gh-ost sends it, with a status.
func awaitThrottle(t *testing.T, l *lab.Lab, nodes []string, query string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(inTime(t), waitLimit)
	defer cancel()
	caller := anonymousCaller(t, l)
	for _, n := range nodes {
		noError(t, lab.Until(ctx, fmt.Sprintf("/throttle%s on %s answers %d", query, n, want), func(ctx context.Context) error {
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

// awaitLagMetric waits until a node's metric shows a replica's lag of at least the tolerance.
func awaitLagMetric(t *testing.T, caller httpCaller, address, replica string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(inTime(t), waitLimit)
	defer cancel()
	noError(t, lab.Until(ctx, address+" shows the lag of "+replica, func(context.Context) error {
		_, page := caller.fetch(t, address, "")
		_, value, _ := strings.Cut(page, fmt.Sprintf("baton_node_lag_seconds{cluster=\"shop\",node=%q} ", replica))
		var seconds float64
		if _, err := fmt.Sscan(value, &seconds); err != nil || seconds < lagTolerance.Seconds() {
			return fmt.Errorf("it is missing or too low: %g s", seconds)
		}
		return nil
	}))
}

func blockedApplierLag(t *testing.T, l *lab.Lab) {
	ctx, primary, caller := inTime(t), primaryOf(t, l), anonymousCaller(t, l)
	late, transactions := replicas(l, primary)[1], 50
	if fullSize() {
		transactions = 5000
	}
	awaitValue(t, l, late, "SELECT COUNT(*) FROM app.promised", "0")
	awaitThrottle(t, l, l.Nodes(), "?lag=1ms", http.StatusOK) // current replicas have no lag
	caller.awaitStatus(t, agentURL(l, "http", late)+"/replica?lag=1ms", http.StatusOK)

	noError(t, l.Agents.JumpClock(late, time.Hour))
	release, err := keep(ctx, l, late, "LOCK TABLES app.promised READ")
	noError(t, err)
	defer release()
	oldest := insertRows(t, l, primary, 0, transactions)
	awaitLag(t, l, l.Nodes(), late, transactions, oldest)
	awaitThrottle(t, l, l.Nodes(), "", http.StatusTooManyRequests)
	awaitThrottle(t, l, l.Nodes(), "?lag=1h", http.StatusOK)
	caller.awaitStatus(t, agentURL(l, "http", late)+"/replica?lag=2s", http.StatusServiceUnavailable)
	for _, n := range l.Nodes() {
		awaitLagMetric(t, caller, agentURL(l, "http", n)+"/metrics", late)
	}

	// The new agent never saw the primary commit these transactions.
	noError(t, l.Agents.Stop(ctx, "w1"))
	noError(t, l.Agents.Start(ctx, "w1"))
	awaitLag(t, l, []string{"w1"}, late, transactions, oldest)

	insist(t, l, primary, "maintenance", late, "on")
	awaitThrottle(t, l, l.Nodes(), "", http.StatusOK)
	caller.expect(t, agentURL(l, "http", "w1")+"/throttle", "", http.StatusOK, "ignored: "+late+" (maintenance)")
	insist(t, l, primary, "maintenance", late, "off")
	awaitThrottle(t, l, l.Nodes(), "", http.StatusTooManyRequests)
	release()
	awaitThrottle(t, l, l.Nodes(), "?lag=1ms", http.StatusOK)
}

// Seconds_Behind_Master is 0 on a replica that has applied everything it received.
func cutOffReceiverLag(t *testing.T, l *lab.Lab) {
	primary, data := primaryOf(t, l), l.DataNodes()
	late := data[(slices.Index(data, primary)+1)%len(data)]
	others := slices.DeleteFunc(slices.Clone(l.Nodes()), func(n string) bool { return n == late || n == primary })
	inject(t, l, "partition-pair", primary)
	awaitLag(t, l, others, late, 10, insertRows(t, l, primary, 10_000, 10))
	awaitThrottle(t, l, others, "", http.StatusTooManyRequests)

	inject(t, l, "power", late)
	awaitThrottle(t, l, append(others, primary), "", http.StatusOK)
	anonymousCaller(t, l).expect(t, agentURL(l, "http", primary)+"/throttle", "", http.StatusOK, "ignored: "+late+" (down)")
}
