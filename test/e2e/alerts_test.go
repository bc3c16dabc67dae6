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
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// TestPrometheus_AlertsFireOnlyOnFaults runs a real Prometheus with the alert rules and the
// dashboard that Baton ships. No alert may fire while the cluster is steady. Extended runs also
// trigger every alert with a fault, and check that every dashboard query returns data.
func TestPrometheus_AlertsFireOnlyOnFaults(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("NOT TESTED: prometheus is not installed (Debian: apt-get install prometheus)")
	}
	l := startLabWithEndpoints(t, "dns")
	w := startLabPrometheus(t, l)
	w.lintMetrics()
	w.waitForNoAlerts()
	w.runDashboardQueries()
	if !isExtendedRun() {
		return
	}

	primary := currentPrimary(t, l)
	rest := replicaNames(l, primary)
	for _, f := range []struct {
		fault  string
		hosts  []string
		alerts []string
	}{
		{"partition-nodes", rest[:1], []string{"BatonStoreSilent"}},
		{"agent-kill", rest[:1], []string{"BatonAgentSilent"}},
		{"freeze", rest, []string{"BatonWarning", "BatonCritical"}},
		{"backup-lock", rest[:1], []string{"BatonReplicaBehind"}},
	} {
		for _, h := range f.hosts {
			w.injectFault(f.fault, h)
		}
		if err := l.Servers.Exec(testContext(t), primary, "CREATE DATABASE "+strings.ReplaceAll(f.fault, "-", "_")); err != nil {
			t.Fatal(err)
		}
		w.waitForAlerts(f.alerts...)
		w.healFaults()
	}

	mustRunBaton(t, l, primary, "pause", "--why", "a test")
	w.injectFault("crash", primary)
	w.waitForAlerts("BatonPaused", "BatonNoPrimary")
	mustRunBaton(t, l, rest[0], "resume")
	w.healFaults()

	w.fakePrimary.Store(true)
	w.waitForAlerts("BatonTwoPrimaries")
	w.fakePrimary.Store(false)
	w.waitForNoAlerts()

	if err := l.Network.SetPort(testContext(t), "cl", false); err != nil {
		t.Fatal(err)
	}
	w.waitForAlerts("BatonUnwatched")
	if err := l.Network.SetPort(testContext(t), "cl", true); err != nil {
		t.Fatal(err)
	}
	w.waitForNoAlerts()
	for query, title := range w.unmatchedQueries {
		t.Errorf("the query of dashboard panel %s never returned data: %s", title, query)
	}
}

// labPrometheus is a Prometheus server that runs on the client host of a lab.
type labPrometheus struct {
	t                *testing.T
	l                *lab.Lab
	client           http.Client
	unmatchedQueries map[string]string // dashboard queries that have returned no data yet, mapped to panel titles
	fakePrimary      atomic.Bool       // if set, a fake scrape target reports a second primary
}

// The example files that Baton ships to users.
const (
	alertsFile    = "../../docs/examples/prometheus/alerts.yaml"
	dashboardFile = "../../docs/examples/prometheus/dashboard.json"
)

func startLabPrometheus(t *testing.T, l *lab.Lab) *labPrometheus {
	t.Helper()
	w := &labPrometheus{t: t, l: l, unmatchedQueries: loadDashboardQueries(t, dashboardFile)}
	w.client.Transport = &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.Network.DialContext(ctx, "cl", network, address)
		}}

	dir := t.TempDir()
	rules, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	soon := regexp.MustCompile(`( for:) \w+`).ReplaceAll(rules, []byte("$1 2s")) // shorten the pending periods of the alerts to 2 s
	targets, err := json.Marshal(w.scrapeTargets())
	if err != nil {
		t.Fatal(err)
	}
	scraped := fmt.Sprintf(`global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: baton, static_configs: [{targets: %s}]}, {job_name: other, static_configs: [{targets: ["127.0.0.1:9091"]}]}]
`, targets)
	for file, text := range map[string]string{"alerts.yaml": string(soon), "prometheus.yml": scraped} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	w.serveFakePrimary()
	if _, err := process.Start(process.Spec{LabDir: l.Dir, Name: "prometheus", Namespace: l.Network.Namespace("cl"),
		Log: filepath.Join(l.Dir, "prometheus.log"),
		Args: []string{"prometheus", "--config.file=" + filepath.Join(dir, "prometheus.yml"),
			"--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=127.0.0.1:9090"}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p, ok := process.Lookup(l.Dir, "prometheus"); ok {
			if err := p.Kill(context.Background()); err != nil {
				t.Error(err)
			}
		}
	})
	return w
}

// scrapeTargets returns the addresses at which the agents serve metrics.
func (w *labPrometheus) scrapeTargets() (all []string) {
	w.t.Helper()
	for _, n := range w.l.Nodes() {
		c, found := config.Load(w.l.ConfigFile(n))
		if c == nil {
			w.t.Fatal(found)
		}
		all = append(all, c.HTTP.Listen...)
	}
	return all
}

// serveFakePrimary starts an extra scrape target. While fakePrimary is set, the target claims to be
// a primary of the same cluster.
func (w *labPrometheus) serveFakePrimary() {
	l, err := w.l.Network.Listen("cl", "127.0.0.1:9091")
	if err != nil {
		w.t.Fatal(err)
	}
	server := http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		if w.fakePrimary.Load() {
			_, _ = io.WriteString(out, "baton_primary{cluster=\"shop\"} 1\n") // Prometheus retries at the next scrape
		}
	})}
	go server.Serve(l) // nolint:errcheck // returns when the server is closed
	w.t.Cleanup(func() { _ = server.Close() })
}

// get sends a request to the Prometheus HTTP API and decodes the JSON response.
func (w *labPrometheus) get(ctx context.Context, path string, answer any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:9090/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	response, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(answer)
}

// runQuery runs a PromQL query and returns the labels of each series in the result.
func (w *labPrometheus) runQuery(ctx context.Context, query string) ([]map[string]string, error) {
	var answer struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	err := w.get(ctx, "query?query="+url.QueryEscape(query), &answer)
	if err == nil && answer.Error != "" {
		err = errors.New(answer.Error)
	}
	var all []map[string]string
	for _, r := range answer.Data.Result {
		all = append(all, r.Metric)
	}
	return all, err
}

func (w *labPrometheus) waitUntil(what string, check func(context.Context) error) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(testContext(w.t), 2*waitLimit)
	defer cancel()
	if err := lab.WaitUntil(ctx, what, check); err != nil {
		w.t.Fatal(err)
	}
}

// lintMetrics checks the agents' metrics against the Prometheus conventions with promtool.
func (w *labPrometheus) lintMetrics() {
	w.t.Helper()
	for _, at := range w.scrapeTargets() {
		answer, err := w.client.Get("http://" + at + "/metrics")
		if err != nil {
			w.t.Fatal(err)
		}
		tool := exec.CommandContext(testContext(w.t), "promtool", "check", "metrics")
		tool.Stdin = answer.Body
		if out, err := tool.CombinedOutput(); err != nil || len(out) > 0 {
			w.t.Errorf("promtool check metrics failed for %s: %v\n%s", at, err, out)
		}
		_ = answer.Body.Close()
	}
}

// waitForNoAlerts waits until Prometheus has scraped all nodes ten times since the last alert
// fired.
func (w *labPrometheus) waitForNoAlerts() {
	w.t.Helper()
	w.waitUntil("Prometheus scrapes all nodes and no alert is firing", func(ctx context.Context) error {
		alerts, err := w.runQuery(ctx, `max by (alertname, node, reason) (max_over_time(ALERTS{alertstate="firing"}[10s]))`)
		if err == nil && len(alerts) > 0 {
			err = fmt.Errorf("alerts are still firing: %v", alerts)
		}
		if err != nil {
			return err
		}
		well, err := w.runQuery(ctx, `sum_over_time(up{job="baton"}[11s]) >= 10`)
		if err == nil && len(well) < len(w.l.Nodes()) {
			err = fmt.Errorf("Prometheus has scraped only these targets: %v", well)
		}
		return err
	})
}

// waitForAlerts waits until the named alerts fire, and then runs the dashboard queries.
func (w *labPrometheus) waitForAlerts(names ...string) {
	w.t.Helper()
	w.waitUntil("these alerts fire: "+strings.Join(names, " and "), func(ctx context.Context) error {
		alerts, err := w.runQuery(ctx, `ALERTS{alertstate="firing"}`)
		for _, n := range names {
			if !slices.ContainsFunc(alerts, func(a map[string]string) bool { return a["alertname"] == n }) {
				return fmt.Errorf("alert %s is not among the firing alerts %v (%w)", n, alerts, err)
			}
		}
		return err
	})
	w.runDashboardQueries()
}

// runDashboardQueries runs the dashboard queries in unmatchedQueries and removes those that return
// data.
func (w *labPrometheus) runDashboardQueries() {
	w.t.Helper()
	for query := range w.unmatchedQueries {
		found, err := w.runQuery(testContext(w.t), strings.NewReplacer("$cluster", "shop", "$__rate_interval", "10s").Replace(query))
		if err != nil {
			w.t.Errorf("%s: %v", query, err)
		}
		if len(found) > 0 {
			delete(w.unmatchedQueries, query)
		}
	}
}

func (w *labPrometheus) injectFault(fault, host string) {
	w.t.Helper()
	f, err := lab.FaultByName(fault)
	if err == nil {
		err = w.l.Faults.Inject(testContext(w.t), f, host)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *labPrometheus) healFaults() {
	w.t.Helper()
	if _, err := w.l.Faults.Heal(testContext(w.t)); err != nil {
		w.t.Fatal(err)
	}
	if err := w.l.RestoreSteadyState(testContext(w.t)); err != nil {
		w.t.Fatal(err)
	}
	w.waitForNoAlerts()
}

// loadDashboardQueries returns the queries of a dashboard file, mapped to the titles of their
// panels.
func loadDashboardQueries(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Annotations struct{ List []struct{ Name, Expr string } }
		Panels      []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	all := map[string]string{}
	for _, a := range board.Annotations.List {
		all[a.Expr] = a.Name
	}
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			all[target.Expr] = p.Title
		}
	}
	if len(all) < 20 {
		t.Fatalf("dashboard %s has too few queries: %v", file, all)
	}
	return all
}
