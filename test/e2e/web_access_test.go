//go:build lab

package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/process"
)

// TestWebAccessAndCertificateRenewal_WorkInLab creates a lab with `baton lab up`, uses its web UI
// from outside the lab as a browser does, and renews its certificates, also while a node is down.
func TestWebAccessAndCertificateRenewal_WorkInLab(t *testing.T) {
	t.Parallel()
	var printed struct{ UI lab.WebUI }
	var proxy process.Process
	t.Cleanup(func() { // runs after the lab is removed
		if proxy.PID != 0 && proxy.IsAlive() {
			t.Error("the web proxy is still running after the lab was removed")
		}
	})
	l := startLabWith(t, lab.Options{}, func(o lab.Options) (*lab.Lab, error) {
		up := exec.CommandContext(testContext(t), o.Binary, "lab", "up", "--name", o.Name, "--dir", o.Dir, "--profile", o.Profile, "-o", "json")
		up.Stderr = t.Output()
		out, err := up.Output()
		if err != nil {
			return nil, err
		}
		l, err := lab.Open(o)
		return l, errors.Join(err, json.Unmarshal(out, &printed))
	})
	ui := printed.UI
	proxy, _ = process.Lookup(l.Dir, lab.WebProxyCommand)
	if !strings.HasPrefix(ui.LoginLink, ui.URL+"/login-link#") || !strings.HasPrefix(ui.URL, "http://localhost:") || !proxy.IsAlive() {
		t.Fatalf("baton lab up printed %+v", ui)
	}
	browser := newBrowser(t)
	t.Run("a login link works once in the cluster", func(t *testing.T) { testLoginLinkWorksOnce(t, l, ui, browser) })
	t.Run("certificates are renewed under load", func(t *testing.T) { testRenewalUnderLoad(t, l) })

	down, up, authority := l.Nodes()[0], l.Nodes()[1], copyAuthority(t, l)
	noError(t, l.Agents.Stop(testContext(t), down))
	browser.awaitStatus(t, ui.URL+"/v1/status", http.StatusOK)
	browser.awaitStatus(t, ui.Nodes[down]+"/v1/status", http.StatusBadGateway)
	if _, err := runBaton(t, l, up, "certificate", "renew", "--authority", authority); err == nil || !strings.Contains(err.Error(), "not renewed: "+down) {
		t.Errorf("want an error that names %s, got %v", down, err)
	}
	noError(t, l.Agents.Start(testContext(t), down))
	browser.awaitStatus(t, ui.Nodes[down]+"/v1/status", http.StatusOK) // the node with the old certificate reads the session from the store
	renewCertificates(t, l, up, authority)
}

// newBrowser returns an HTTP client outside the lab that keeps cookies and follows no redirects.
func newBrowser(t *testing.T) httpCaller {
	t.Helper()
	jar, err := cookiejar.New(nil)
	noError(t, err)
	return httpCaller{Client: &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
}

func testLoginLinkWorksOnce(t *testing.T, l *lab.Lab, ui lab.WebUI, browser httpCaller) {
	_, secret, _ := strings.Cut(ui.LoginLink, "#")
	submit := func(c httpCaller, node string, want int) {
		c.header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Origin": {ui.Nodes[node]}}
		c.expectResponse(t, ui.Nodes[node]+"/login-link", "secret="+secret, want, "")
	}
	browser.awaitStatus(t, ui.LoginLink, http.StatusOK) // a link preview
	browser.awaitStatus(t, ui.URL+"/v1/status", http.StatusUnauthorized)
	submit(browser, "db2", http.StatusSeeOther)
	submit(newBrowser(t), "db3", http.StatusUnauthorized)

	for _, n := range l.Nodes() {
		browser.awaitStatus(t, ui.Nodes[n]+"/v1/tokens", http.StatusOK)
		browser.expectResponse(t, ui.Nodes[n]+"/v1/ui", "", http.StatusOK, `"url": "`+agentURL(l, "https", n))
		log, err := os.ReadFile(filepath.Join(l.Dir, n, "agent.log"))
		noError(t, err)
		if strings.Contains(string(log), secret) {
			t.Errorf("the log of %s contains the secret of the login link", n)
		}
	}
	noError(t, lab.WaitUntil(testContext(t), "the audit log has the creation and the use of the link", func(context.Context) error {
		out, err := runBaton(t, l, "db1", "actions")
		if !strings.Contains(out, "create a login link") || !strings.Contains(out, "log in with a login link") || strings.Contains(out, secret) {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	}))
	// All of 127.0.0.0/8 is local, so a listener on all addresses would accept this connection.
	if conn, err := net.Dial("tcp", strings.Replace(ui.URL, "http://localhost", "127.0.0.2", 1)); err == nil {
		conn.Close()
		t.Error("the web proxy listens on other addresses than 127.0.0.1")
	}
}
