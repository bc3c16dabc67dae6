package serviceprobe

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/proc"
	"github.com/baton-db/baton/internal/platform/runcmd"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const password = "hunter2"

// shortTimeout is the timeout of the checks that never answer.
const shortTimeout = 100 * time.Millisecond

// wantResult runs a check and verifies its outcome, a part of its detail, and that the detail is
// short, printable and without the password.
func wantResult(t *testing.T, check config.ServiceCheck, outcome cluster.CheckState, detail string) {
	t.Helper()
	check.Timeout = cmp.Or(check.Timeout, time.Minute)
	ctx := runcmd.WithSecrets(t.Context(), func() []string { return []string{password} })
	got := Run(ctx, check, "lb1", config.NewSecret(password))
	if got.Outcome != outcome || !strings.Contains(got.Detail, detail) || (got.Detail == "") != (outcome == Passed) {
		t.Errorf("got %s %q, want %s with %q", got.Outcome, got.Detail, outcome, detail)
	}
	if len(got.Detail) > 210 || strings.ContainsFunc(got.Detail, unicode.IsControl) || strings.Contains(got.Detail, password) {
		t.Errorf("the detail is too long, or has a control character or the password: %q", got.Detail)
	}
}

func startServer(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s
}

// closedAddress returns a local address on which nothing listens.
func closedAddress() string {
	s := httptest.NewServer(nil)
	s.Close()
	return s.Listener.Addr().String()
}

func TestHTTPCheck_EvaluatesResponse(t *testing.T) {
	s := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/health", http.StatusFound)
		case "/hang":
			<-r.Context().Done()
		case "/stall":
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		case "/endless":
			for _, err := io.WriteString(w, `["`); err == nil; {
				_, err = io.WriteString(w, strings.Repeat("x", 1<<16))
			}
		case "/page":
			io.WriteString(w, "<html>")
		case "/down":
			w.WriteHeader(http.StatusServiceUnavailable)
			fallthrough
		default:
			fmt.Fprintf(w, `{"status": "healthy", "host": %q, "a/b": [true, 1], "noise": "\u001b[2J\n%s%s"}`, r.Host, password, strings.Repeat("é", 5000))
		}
	})
	for name, tt := range map[string]struct {
		check   config.ServiceCheck
		outcome cluster.CheckState
		detail  string
	}{
		"2xx":                    {config.ServiceCheck{HTTP: "/health"}, Passed, ""},
		"503":                    {config.ServiceCheck{HTTP: "/down", JSON: "/status", Equals: "healthy"}, Failed, "status 503"},
		"required 503":           {config.ServiceCheck{HTTP: "/down", Status: 503, JSON: "/status", Equals: "healthy"}, Passed, ""},
		"another 2xx":            {config.ServiceCheck{HTTP: "/health", Status: 204}, Failed, "status 200, expected 204"},
		"redirect":               {config.ServiceCheck{HTTP: "/moved"}, Failed, "status 302: redirects are not followed"},
		"required redirect":      {config.ServiceCheck{HTTP: "/moved", Status: 302}, Passed, ""},
		"string field":           {config.ServiceCheck{HTTP: "/health", JSON: "/status", Equals: "healthy"}, Passed, ""},
		"boolean field":          {config.ServiceCheck{HTTP: "/health", JSON: "/a~1b/0", Equals: "true"}, Passed, ""},
		"capitalized boolean":    {config.ServiceCheck{HTTP: "/health", JSON: "/a~1b/0", Equals: "True"}, Passed, ""},
		"number field":           {config.ServiceCheck{HTTP: "/health", JSON: "/a~1b/1", Equals: "1.0"}, Passed, ""},
		"Host header":            {config.ServiceCheck{HTTP: "/health", Host: "www.example.com", JSON: "/host", Equals: "www.example.com"}, Passed, ""},
		"another value":          {config.ServiceCheck{HTTP: "/health", JSON: "/status", Equals: "up"}, Failed, "/status is healthy, expected up"},
		"long value with secret": {config.ServiceCheck{HTTP: "/health", JSON: "/noise", Equals: "x"}, Failed, "/noise is [2J (secret)é"},
		"missing field":          {config.ServiceCheck{HTTP: "/health", JSON: "/state", Equals: "up"}, Failed, `"state" of JSON pointer /state not found`},
		"not JSON":               {config.ServiceCheck{HTTP: "/page", JSON: "/status", Equals: "up"}, Failed, "the response is not JSON"},
		"endless body":           {config.ServiceCheck{HTTP: "/endless"}, Passed, ""},
		"endless JSON":           {config.ServiceCheck{HTTP: "/endless", JSON: "/0", Equals: "x"}, Failed, "larger than 1048576 bytes"},
		"no response":            {config.ServiceCheck{HTTP: "/hang", Timeout: shortTimeout}, Failed, "timed out after 100ms"},
		"stalled body":           {config.ServiceCheck{HTTP: "/stall", Timeout: shortTimeout}, Failed, "timed out after 100ms"},
	} {
		t.Run(name, func(t *testing.T) {
			tt.check.HTTP = s.URL + tt.check.HTTP
			wantResult(t, tt.check, tt.outcome, tt.detail)
		})
	}
	wantResult(t, config.ServiceCheck{HTTP: "http://user:" + password + "@" + closedAddress() + "/?key=" + password}, Failed, "connection refused by 127.0.0.1:")
}

// A connection that an old process of the service still serves must not hide a broken new process.
func TestRun_HTTPUsesNewConnection(t *testing.T) {
	var connections atomic.Int32
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	s.Start()
	defer s.Close()
	for range 3 {
		wantResult(t, config.ServiceCheck{HTTP: s.URL}, Passed, "")
	}
	if n := connections.Load(); n != 3 {
		t.Errorf("3 runs used %d connections", n)
	}
}

func TestHTTPSCheck_AppliesTLSSettings(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	ca := config.TLS{CA: filepath.Join(testsuite.ShortTempDir(t), "ca.crt")}
	if err := os.WriteFile(ca.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	wantResult(t, config.ServiceCheck{HTTP: s.URL}, Failed, "unknown authority")
	wantResult(t, config.ServiceCheck{HTTP: s.URL, Insecure: true}, Passed, "")
	wantResult(t, config.ServiceCheck{HTTP: s.URL, TLS: ca}, Passed, "")
	wantResult(t, config.ServiceCheck{HTTP: s.URL, TLS: ca, Host: "example.com"}, Passed, "")
	wantResult(t, config.ServiceCheck{HTTP: s.URL, TLS: ca, Host: "other.test"}, Failed, "not other.test")
	wantResult(t, config.ServiceCheck{HTTP: s.URL, TLS: config.TLS{CA: ca.CA + ".missing"}}, Failed, "no such file")
}

func TestTCPCheck_PassesIfPortIsOpen(t *testing.T) {
	wantResult(t, config.ServiceCheck{TCP: startServer(t, nil).Listener.Addr().String()}, Passed, "")
	wantResult(t, config.ServiceCheck{TCP: closedAddress()}, Failed, "connection refused")
}

func shellCheck(script string) config.ServiceCheck {
	return config.ServiceCheck{Command: []string{"sh", "-c", script}}
}

func TestCommandCheck_EvaluatesExitStatus(t *testing.T) {
	wantResult(t, shellCheck("echo fine"), Passed, "")
	wantResult(t, shellCheck(`printf 'login with hunter2\033[2J\nfailed' >&2; exit 3`), Failed, "exit status 3: output: login with (secret) [2J failed")
	wantResult(t, shellCheck("yes | head -c 20000000; exit 1"), Failed, "exit status 1: output: y y y")
	wantResult(t, config.ServiceCheck{Command: []string{"/no/such/check"}}, Failed, "no such file")
}

func TestRun_CommandTimeoutKillsProcessGroup(t *testing.T) {
	pidFile := filepath.Join(testsuite.ShortTempDir(t), "pid")
	check := shellCheck("sleep 600 & echo $! >" + pidFile + "; yes")
	var pid int
	for check.Timeout = shortTimeout; pid == 0 && !t.Failed(); check.Timeout *= 2 { // a busy host may not start the shell in time
		wantResult(t, check, Failed, "timed out after")
		text, _ := os.ReadFile(pidFile)
		pid, _ = strconv.Atoi(strings.TrimSpace(string(text)))
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if _, err := proc.Identify(pid); err != nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the child process %d survived the timeout", pid)
		}
	}
}

func TestPrometheusCheck_EvaluatesQueryResult(t *testing.T) {
	s := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		_, sent, _ := r.BasicAuth()
		switch query := r.FormValue("query"); {
		case sent != password:
			w.WriteHeader(http.StatusUnauthorized)
		case query == `load{node="lb1"}`:
			io.WriteString(w, `{"status": "success", "data": {"resultType": "vector", "result": [{"value": [1, "2"]}, {"value": [1, "6"]}]}}`)
		case query == "hang":
			<-r.Context().Done()
		case query == "(":
			io.WriteString(w, `{"status": "error", "error": "parse error"}`)
		default:
			io.WriteString(w, `{"status": "success", "data": {"resultType": "vector", "result": []}}`)
		}
	})
	check := func(url, query, above, below string) config.ServiceCheck {
		return config.ServiceCheck{Prometheus: config.ServicePrometheus{URL: url, Query: query, Above: above, Below: below, User: "baton"}}
	}
	const load = `load{node="$node"}`
	wantResult(t, check(s.URL, load, "6", ""), Passed, "")
	wantResult(t, check(s.URL, load, "5", ""), Failed, "the value 6 is above 5")
	wantResult(t, check(s.URL, load, "", "2"), Passed, "")
	wantResult(t, check(s.URL, load, "", "3"), Failed, "the value 2 is below 3")

	// A problem of Prometheus is no evidence about the service.
	wantResult(t, check(s.URL, "absent", "1", ""), Unknown, "no data")
	wantResult(t, check(s.URL, "(", "1", ""), Unknown, "parse error")
	wantResult(t, check("http://"+closedAddress(), strings.Repeat("x", 300), "1", ""), Unknown, "connection refused")
	hanging := check(s.URL, "hang", "1", "")
	hanging.Timeout = shortTimeout
	wantResult(t, hanging, Unknown, "no response from Prometheus within 100ms")
}
