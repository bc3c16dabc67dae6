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

// TestPrometheusWatchesACluster: a real one, with the alerts and the dashboard that people
// get. Nothing is alerted of while the cluster is steady. In the rarer runs every alert has
// its fault, which sets it off, and every query of the dashboard finds something.
func TestPrometheusWatchesACluster(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("NOT TESTED: no prometheus on this machine (Debian: apt-get install prometheus)")
	}
	l := withEndpoints(t, "dns")
	w := watch(t, l)
	w.lint()
	w.silent()
	w.look()
	if !often() {
		return
	}

	primary := primaryOf(t, l)
	rest := replicas(l, primary)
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
			w.breaks(f.fault, h)
		}
		if err := l.Servers.Do(inTime(t), primary, "CREATE DATABASE "+strings.ReplaceAll(f.fault, "-", "_")); err != nil {
			t.Fatal(err)
		}
		w.fires(f.alerts...)
		w.heals()
	}

	baton(t, l, primary, "pause", "--why", "a test")
	w.breaks("crash", primary)
	w.fires("BatonPaused", "BatonNoPrimary")
	baton(t, l, rest[0], "resume")
	w.heals()

	w.second.Store(true)
	w.fires("BatonTwoPrimaries")
	w.second.Store(false)
	w.silent()

	if err := l.Network.SetPort(inTime(t), "cl", false); err != nil {
		t.Fatal(err)
	}
	w.fires("BatonUnwatched")
	if err := l.Network.SetPort(inTime(t), "cl", true); err != nil {
		t.Fatal(err)
	}
	w.silent()
	for query, title := range w.queries {
		t.Errorf("the dashboard's %s never found anything: %s", title, query)
	}
}

// A watcher is a Prometheus on the clients' host of a lab.
type watcher struct {
	t       *testing.T
	l       *lab.Lab
	client  http.Client
	queries map[string]string // of the dashboard, with the panel's title; without those that have found something
	second  atomic.Bool       // somebody else says that he is the primary
}

// The files that people get.
const (
	alertsFile    = "../../docs/examples/prometheus/alerts.yaml"
	dashboardFile = "../../docs/examples/prometheus/dashboard.json"
)

func watch(t *testing.T, l *lab.Lab) *watcher {
	t.Helper()
	w := &watcher{t: t, l: l, queries: queriesOf(t, dashboardFile)}
	w.client.Transport = &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.Network.DialContext(ctx, "cl", network, address)
		}}

	dir := t.TempDir()
	rules, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	soon := regexp.MustCompile(`( for:) \w+`).ReplaceAll(rules, []byte("$1 2s")) // nobody waits here for an hour
	targets, err := json.Marshal(w.targets())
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

	w.pretend()
	if _, err := process.Start(process.Spec{Lab: l.Dir, Name: "prometheus", Namespace: l.Network.Namespace("cl"),
		Log: filepath.Join(l.Dir, "prometheus.log"),
		Args: []string{"prometheus", "--config.file=" + filepath.Join(dir, "prometheus.yml"),
			"--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=127.0.0.1:9090"}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p, ok := process.Recorded(l.Dir, "prometheus"); ok {
			if err := p.Kill(context.Background()); err != nil {
				t.Error(err)
			}
		}
	})
	return w
}

// targets are where the agents answer Prometheus.
func (w *watcher) targets() (all []string) {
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

// pretend has somebody else be scraped, who is of the same cluster, or says so.
func (w *watcher) pretend() {
	l, err := w.l.Network.Listen("cl", "127.0.0.1:9091")
	if err != nil {
		w.t.Fatal(err)
	}
	server := http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		if w.second.Load() {
			_, _ = io.WriteString(out, "baton_primary{cluster=\"shop\"} 1\n") // Prometheus asks again
		}
	})}
	go server.Serve(l) //nolint:errcheck // until it is closed
	w.t.Cleanup(func() { _ = server.Close() })
}

// get asks Prometheus.
func (w *watcher) get(ctx context.Context, path string, answer any) error {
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

// found is what a query finds: the labels of each series, and its value.
func (w *watcher) found(ctx context.Context, query string) ([]map[string]string, error) {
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

func (w *watcher) until(what string, check func(context.Context) error) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(inTime(w.t), 2*waitLimit)
	defer cancel()
	if err := lab.Until(ctx, what, check); err != nil {
		w.t.Fatal(err)
	}
}

// lint holds what agents serve against the conventions.
func (w *watcher) lint() {
	w.t.Helper()
	for _, at := range w.targets() {
		answer, err := w.client.Get("http://" + at + "/metrics")
		if err != nil {
			w.t.Fatal(err)
		}
		tool := exec.CommandContext(inTime(w.t), "promtool", "check", "metrics")
		tool.Stdin = answer.Body
		if out, err := tool.CombinedOutput(); err != nil || len(out) > 0 {
			w.t.Errorf("promtool says of %s: %v\n%s", at, err, out)
		}
		_ = answer.Body.Close()
	}
}

// silent waits until all nodes have been scraped ten times since the last alert.
func (w *watcher) silent() {
	w.t.Helper()
	w.until("Prometheus reaches all nodes, and nothing is alerted of", func(ctx context.Context) error {
		alerts, err := w.found(ctx, `max by (alertname, node, reason) (max_over_time(ALERTS{alertstate="firing"}[10s]))`)
		if err == nil && len(alerts) > 0 {
			err = fmt.Errorf("it alerts of %v", alerts)
		}
		if err != nil {
			return err
		}
		well, err := w.found(ctx, `sum_over_time(up{job="baton"}[11s]) >= 10`)
		if err == nil && len(well) < len(w.l.Nodes()) {
			err = fmt.Errorf("it has reached only %v", well)
		}
		return err
	})
}

// fires waits for alerts, and meanwhile looks at the dashboard.
func (w *watcher) fires(names ...string) {
	w.t.Helper()
	w.until("there are alerts "+strings.Join(names, " and "), func(ctx context.Context) error {
		alerts, err := w.found(ctx, `ALERTS{alertstate="firing"}`)
		for _, n := range names {
			if !slices.ContainsFunc(alerts, func(a map[string]string) bool { return a["alertname"] == n }) {
				return fmt.Errorf("no %s in %v (%w)", n, alerts, err)
			}
		}
		return err
	})
	w.look()
}

// look asks what the dashboard asks, and strikes out what finds something.
func (w *watcher) look() {
	w.t.Helper()
	for query := range w.queries {
		found, err := w.found(inTime(w.t), strings.NewReplacer("$cluster", "shop", "$__rate_interval", "10s").Replace(query))
		if err != nil {
			w.t.Errorf("%s: %v", query, err)
		}
		if len(found) > 0 {
			delete(w.queries, query)
		}
	}
}

func (w *watcher) breaks(fault, host string) {
	w.t.Helper()
	f, err := lab.FaultByName(fault)
	if err == nil {
		err = w.l.Faults.Inject(inTime(w.t), f, host)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *watcher) heals() {
	w.t.Helper()
	if _, err := w.l.Faults.Heal(inTime(w.t)); err != nil {
		w.t.Fatal(err)
	}
	if err := w.l.Settle(inTime(w.t)); err != nil {
		w.t.Fatal(err)
	}
	w.silent()
}

// queriesOf are those of a dashboard, with the titles of their panels.
func queriesOf(t *testing.T, file string) map[string]string {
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
		t.Fatalf("%s asks only %v", file, all)
	}
	return all
}
