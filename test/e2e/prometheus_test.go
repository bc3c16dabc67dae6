//go:build lab

package e2e_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/monitor/hoststat"
)

// TestPrometheusHealthCheck_QueriesRealServer runs the queries of the resource health checks
// against the installed Prometheus server.
func TestPrometheusHealthCheck_QueriesRealServer(t *testing.T) {
	program, err := exec.LookPath("prometheus")
	if err != nil {
		t.Skip("NOT TESTED: prometheus is not installed (Debian: apt-get install prometheus)")
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(config, []byte("global: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(testContext(t), time.Minute)
	defer cancel()
	server := exec.CommandContext(ctx, program, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address=127.0.0.1:0")
	logs, err := server.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = server.Process.Kill()
		_ = server.Wait() // the error only reports the kill
	}()
	url := ""
	listens := regexp.MustCompile(`(?:address=|Listening on.*)(127\.0\.0\.1:[1-9]\d*)`)
	for lines := bufio.NewScanner(logs); url == "" && lines.Scan(); {
		if m := listens.FindStringSubmatch(lines.Text()); m != nil {
			url = "http://" + m[1]
		}
	}

	go io.Copy(io.Discard, logs) // nolint:errcheck // returns when Prometheus exits
	if url == "" {
		t.Fatal("prometheus did not log its listen address")
	}
	runQuery := func(query string) []float64 {
		t.Helper()
		for {
			values, err := hoststat.QueryPrometheus(ctx, url, query)
			if err == nil || ctx.Err() != nil {
				if err != nil {
					t.Fatalf("%s: %v", query, err)
				}
				return values
			}
			select { // Prometheus is still starting
			case <-time.After(50 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	}

	if got := runQuery("scalar(vector(1.5))"); !slices.Equal(got, []float64{1.5}) {
		t.Errorf("scalar query returned %v, want [1.5]", got)
	}
	if got := runQuery(`label_replace(vector(2), "a", "b", "", "") or vector(7)`); !slices.Equal(got, []float64{2, 7}) {
		t.Errorf("vector query returned %v, want [2 7]", got)
	}
	if got, err := hoststat.QueryPrometheus(ctx, url, `nobody_measures_this{instance="db1:9100"}`); !errors.Is(err, hoststat.ErrNoData) {
		t.Errorf("query of an unknown metric returned %v, %v, want ErrNoData", got, err)
	}
	for _, wrong := range []string{"sum(", "up[5m]"} {
		if got, err := hoststat.QueryPrometheus(ctx, url, wrong); err == nil {
			t.Errorf("invalid query %s returned %v, want an error", wrong, got)
		}
	}
}
