//go:build lab

package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/load"
)

// TestFailoverReadiness_IsSameInCLIAPIAndWebUI degrades a three-node cluster in several ways. Every node
// must report the same readiness verdict in the CLI, the API, the metrics and the web UI.
func TestFailoverReadiness_IsSameInCLIAPIAndWebUI(t *testing.T) {
	t.Parallel()
	l, ctx := startLab(t, lab.Options{Flavor: flavor.MariaDB}), testContext(t)
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(t, l.WaitSteady(ctx))
	all, primary := l.Nodes(), currentPrimary(t, l)
	first, second := replicaNames(l, primary)[0], replicaNames(l, primary)[1]
	ready := expectedReadiness{state: cluster.FailoverReady, winner: first}
	step := func(name string, run func(t *testing.T)) {
		if !t.Run(name, run) {
			t.FailNow()
		}
	}

	step("healthy under load", func(t *testing.T) {
		clients, err := l.Load.Start(ctx, load.Options{})
		must(t, err)
		defer clients.Stop()
		_, err = clients.WaitForAck(ctx, 200, func(load.Ack) bool { return true })
		must(t, err)
		ready.await(t, l, all...)
	})
	step("paused", func(t *testing.T) {
		mustRunBaton(t, l, primary, "pause")
		expectedReadiness{state: cluster.FailoverNotPossible, reason: cluster.ClusterPaused}.await(t, l, all...)
		mustRunBaton(t, l, primary, "resume")
	})
	step("filter and lag", func(t *testing.T) {
		filter := func(tables string) {
			must(t, l.Servers.Exec(ctx, first, "STOP SLAVE SQL_THREAD", "SET GLOBAL replicate_wild_ignore_table = '"+tables+"'",
				"START SLAVE SQL_THREAD"))
		}
		filter("billing.%")
		expectedReadiness{state: cluster.FailoverAtRisk, winner: second, lossy: true, reason: cluster.ReplicationFilter}.await(t, l, all...)
		filter("")
		mustRunBaton(t, l, primary, "verify", first) // shows that the filter omitted nothing
		ready.await(t, l, all...)

		release, err := holdSessionLock(ctx, l, first, "FLUSH TABLES WITH READ LOCK")
		must(t, err)
		defer release()
		must(t, l.Servers.Exec(ctx, primary, "CREATE DATABASE lagging"))
		expectedReadiness{state: cluster.FailoverAtRisk, winner: second, reason: cluster.ReplicaLag}.await(t, l, all...)
	})
	step("purged binary logs", func(t *testing.T) {
		setMaintenance(t, l, primary, second, "on")
		must(t, l.Servers.Exec(ctx, second, "STOP SLAVE IO_THREAD"))
		must(t, l.Servers.Exec(ctx, primary, "CREATE DATABASE purged"))
		must(t, lab.WaitUntil(ctx, first+" has applied the transaction", func(ctx context.Context) error { return l.Servers.Exec(ctx, first, "SHOW TABLES IN purged") }))
		purgeBinaryLogs(t, l, first)
		expectedReadiness{state: cluster.FailoverAtRisk, winner: first, reason: cluster.BinlogPurged}.await(t, l, all...)
		setMaintenance(t, l, primary, second, "off")
		must(t, l.WaitSteady(ctx))
		ready.await(t, l, all...)
	})
	step("one of three hosts partitioned", func(t *testing.T) {
		mustInjectFault(t, l, "partition-nodes", second)
		expectedReadiness{state: cluster.FailoverNotPossible, reason: cluster.NoStoreQuorum}.await(t, l, primary, first)
		expectedReadiness{state: cluster.FailoverNotPossible, lossy: true, reason: cluster.StoreUnavailable}.await(t, l, second)
		_, err := l.Faults.Heal(ctx)
		must(t, err)
		must(t, l.RestoreSteadyState(ctx))
	})
	step("blocked election", func(t *testing.T) {
		mustRunBaton(t, l, primary, "pause")
		for _, n := range []string{first, second} {
			must(t, waitStatus(ctx, l, n+" reports the pause", []string{n}, func(st api.Status) error {
				if st.Paused == nil {
					return errors.New("the status does not show the pause")
				}
				return nil
			}))
		}
		// The write probe can put either replica ahead, so one more transaction decides the election.
		must(t, l.Servers.Exec(ctx, second, "STOP SLAVE IO_THREAD"))
		must(t, l.Servers.Exec(ctx, primary, "CREATE DATABASE ahead"))
		must(t, lab.WaitUntil(ctx, first+" has applied the transaction", func(ctx context.Context) error { return l.Servers.Exec(ctx, first, "SHOW TABLES IN ahead") }))
		must(t, l.Servers.Exec(ctx, first, "STOP SLAVE IO_THREAD"))
		expectedReadiness{state: cluster.FailoverNotPossible, lossy: true, reason: cluster.AckSetEmpty}.await(t, l, all...)
		mustInjectFault(t, l, "power", primary)
		retryBatonUntilSuccess(t, l, first, "resume")

		const outage = 5 * time.Second
		must(t, waitStatus(ctx, l, "the reported outage keeps growing", []string{first, second}, func(st api.Status) error {
			if last := st.LastSwitch; st.Phase != cluster.PhaseElecting || last == nil || !last.Ongoing || last.Took.Duration() < outage {
				return fmt.Errorf("phase %s, last primary change %+v", st.Phase, last)
			}
			return nil
		}))
		if out, err := runBaton(t, l, first, "failover", "--dry-run"); err == nil {
			t.Errorf("a failover without --force would be accepted:\n%s", out)
		}
		out := mustRunBaton(t, l, first, "failover", "--force", "--dry-run")
		if !strings.Contains(out, "would promote "+first) || !strings.Contains(out, "acknowledged writes could be lost") {
			t.Errorf("unexpected output of failover --force --dry-run:\n%s", out)
		}
		mustRunBaton(t, l, first, "failover", "--force", "--yes")
		waitUntilPrimary(t, l, first)
	})
	step("one of three hosts down", func(t *testing.T) {
		expectedReadiness{state: cluster.FailoverNotPossible, reason: cluster.NoStoreQuorum}.await(t, l, first, second)
	})
}

// TestReadiness_FailoverStaysPossibleWithoutWitnessIfStoreIsExternal checks that an external store
// keeps a failover possible while the witness is down, and that the failover then happens.
func TestReadiness_FailoverStaysPossibleWithoutWitnessIfStoreIsExternal(t *testing.T) {
	t.Parallel()
	l, ctx := startLab(t, lab.Options{Flavor: flavor.MariaDB, Servers: 2, Witness: true, Store: lab.StoreExternal}), testContext(t)
	waitSteady(t, l)
	primary, replica := "db1", "db2"
	if currentPrimary(t, l) != primary {
		primary, replica = replica, primary
	}
	ready := expectedReadiness{state: cluster.FailoverReady, winner: replica}
	ready.await(t, l, primary, replica, "w1")

	mustInjectFault(t, l, "power", "w1")
	err := waitStatus(ctx, l, "the witness is reported as offline", []string{primary, replica}, func(st api.Status) error {
		if st.Online != 2 {
			return fmt.Errorf("%d nodes are online", st.Online)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	ready.await(t, l, primary, replica)
	mustInjectFault(t, l, "power", primary)
	waitUntilPrimary(t, l, replica)
}

// expectedReadiness is an expected readiness verdict. If reason is set, the verdict must include it
// among its reasons.
type expectedReadiness struct {
	state  cluster.ReadinessState
	winner string
	lossy  bool
	reason cluster.Reason
}

// await waits until all given nodes report the expected verdict, and report it identically in every
// interface.
func (want expectedReadiness) await(t *testing.T, l *lab.Lab, nodes ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	err := lab.WaitUntil(ctx, fmt.Sprintf("%v give the verdict %+v", nodes, want), func(ctx context.Context) error {
		var common *cluster.Readiness
		for _, n := range nodes {
			st, err := l.Agents.Status(ctx, n)
			if err != nil {
				return err
			}
			r := st.Readiness
			if r == nil || !want.matches(*r) || common != nil && !cmp.Equal(common, r) {
				return fmt.Errorf("%s reports %+v, the previous node reports %+v", n, r, common)
			}
			common = r
		}
		for _, n := range nodes {
			if err := errors.Join(checkVerdictInCLI(t, l, n, *common), checkVerdictInHTTP(ctx, l, n, *common)); err != nil {
				return fmt.Errorf("%s: %w", n, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func (want expectedReadiness) matches(r cluster.Readiness) bool {
	return r.State == want.state && string(r.Winner) == want.winner && r.MayLoseWrites == want.lossy && (want.reason == "" ||
		slices.ContainsFunc(r.Reasons, func(why cluster.ReadinessReason) bool { return why.Reason == want.reason }))
}

// checkVerdictInCLI checks the readiness verdict in the output of baton commands on a node.
func checkVerdictInCLI(t *testing.T, l *lab.Lab, node string, r cluster.Readiness) error {
	commands := [][]string{{"status"}, {"explain"}}
	if len(r.Reasons) == 0 || len(r.Reasons) == 1 && r.Reasons[0].Reason == cluster.ClusterPaused { // in other states the dry runs may be rejected
		commands = append(commands, []string{"switchover", "--dry-run"}, []string{"failover", "--dry-run"})
	}
	for _, command := range commands {
		out, err := runBaton(t, l, node, command...)
		if err != nil {
			return err
		}
		if words := strings.ReplaceAll(string(r.State), "-", " "); !strings.Contains(out, "  "+words+": "+string(r.Winner)) {
			return fmt.Errorf("the output of baton %v does not contain %q:\n%s", command, words, out)
		}
	}

	out, err := runBaton(t, l, node, "explain", "-o", "json")
	if err != nil {
		return err
	}
	var x api.Explanation
	if err := json.Unmarshal([]byte(out), &x); err != nil {
		return err
	}
	g := x.Forecast
	if !cmp.Equal(x.Readiness, &r) || g == nil || r.Winner != "" && g.Promoted != r.Winner ||
		r.Winner == "" && g.Blocked == nil && g.Held == nil {
		return fmt.Errorf("the explanation contradicts %+v:\n%s", r, out)
	}
	return nil
}

// checkVerdictInHTTP checks the readiness verdict in a node's metrics, public status and web UI
// main page.
func checkVerdictInHTTP(ctx context.Context, l *lab.Lab, node string, r cluster.Readiness) error {
	c, findings := config.Load(l.ConfigFile(node))
	if c == nil {
		return fmt.Errorf("load the configuration: %v", findings)
	}
	texts := map[string][]string{
		"/metrics": {fmt.Sprintf("baton_failover_readiness{cluster=%q,state=%q} 1", c.Cluster, r.State)},
		"/cluster": {fmt.Sprintf("%q", r.State)},
		"/":        {fmt.Sprintf("data-readiness=%q", r.State)},
	}
	for _, why := range r.Reasons {
		texts["/metrics"] = append(texts["/metrics"],
			fmt.Sprintf("baton_failover_readiness_reason{cluster=%q,reason=%q} 1", c.Cluster, why.Reason))
		texts["/"] = append(texts["/"], fmt.Sprintf("<code>%s</code>", why.Reason))
	}
	return checkHTTPTexts(ctx, l, node, texts)
}

// checkHTTPTexts checks that a node's response for each path contains the given texts.
func checkHTTPTexts(ctx context.Context, l *lab.Lab, node string, texts map[string][]string) error {
	c, findings := config.Load(l.ConfigFile(node))
	if c == nil {
		return fmt.Errorf("load the configuration: %v", findings)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.Network.DialContext(ctx, "cl", network, address)
		}}}
	for path, wanted := range texts {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.HTTP.Listen[0]+path, nil)
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return err
		}
		for _, text := range wanted {
			if !strings.Contains(string(body), text) {
				return fmt.Errorf("%s lacks %s", path, text)
			}
		}
	}
	return nil
}
