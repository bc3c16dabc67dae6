package cli

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/fleettest"
)

// markup is text that HTML, SQL, CSV and a terminal would each interpret.
const markup = "=1+1,\"<script>x</script>\"'); DROP TABLE t; -- \\\x1b[2J\n库"

// fleetResult is the result of a `baton fleet` command.
type fleetResult struct {
	code           exitCode
	stdout, stderr string
}

// execFleet runs `baton fleet` with a timeout that a busy machine does not reach.
func execFleet(t *testing.T, args ...string) fleetResult {
	t.Helper()
	return execBaton(t, append([]string{"fleet", "--agent-timeout", "1m"}, args...)...)
}

func execBaton(t *testing.T, args ...string) fleetResult {
	t.Helper()
	var stdout, stderr strings.Builder
	e := &Env{Out: &stdout, Err: &stderr}
	code := executeCommand(t.Context(), newRootCommand(e), args, e)
	return fleetResult{exitCode(code), stdout.String(), stderr.String()}
}

// readFleetStatus returns the result of `baton fleet status -o json`.
func readFleetStatus(t *testing.T, args ...string) (r fleet.StatusReport) {
	t.Helper()
	result := execFleet(t, append([]string{"status", "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(result.stdout), &r); err != nil {
		t.Fatalf("fleet status %v: %v: %+v", args, err, result)
	}
	return r
}

// healthList returns NAME=HEALTH for every cluster, in the order of the report.
func healthList(r fleet.StatusReport) string {
	var all []string
	for _, c := range r.Clusters {
		all = append(all, c.Name+"="+string(c.Health))
	}
	return strings.Join(all, " ")
}

func wantContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func writeFleetTestFile(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// dropConnections makes an agent close every connection without a response. Unlike a hanging agent,
// it needs no short timeout, which the healthy agents could miss on a busy machine.
func dropConnections(a *fleettest.Agent) {
	a.Intercept(func(http.Handler) http.Handler {
		return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	})
}

// simulateEarlierVersion removes the fields that released agents lack from an agent's status.
func simulateEarlierVersion(a *fleettest.Agent) {
	a.Intercept(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			recorded := httptest.NewRecorder()
			next.ServeHTTP(recorded, r)
			maps.Copy(w.Header(), recorded.Header())
			w.WriteHeader(recorded.Code)
			var st api.Status
			if json.Unmarshal(recorded.Body.Bytes(), &st) != nil || st.Schema == 0 {
				_, _ = recorded.Body.WriteTo(w)
				return
			}
			st.WriterVIPs, st.ReaderVIPs, st.Readiness = nil, nil, nil
			for i := range st.Nodes {
				st.Nodes[i].Address, st.Nodes[i].Port, st.Nodes[i].AgentURL = "", 0, ""
			}
			_ = json.NewEncoder(w).Encode(st)
		})
	})
}

// withAgentURLs returns a snapshot in which the first nodes publish the given URLs.
func withAgentURLs(s api.Snapshot, urls ...string) api.Snapshot {
	s.Facts = maps.Clone(s.Facts)
	for i, url := range urls {
		f := s.Facts[s.Settings.Nodes[i].Name]
		f.Value.AgentURL = url
		s.Facts[s.Settings.Nodes[i].Name] = f
	}
	return s
}
