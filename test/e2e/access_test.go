//go:build lab

package e2e_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/test/lab"
)

// httpCaller sends HTTP requests from one host of a lab.
type httpCaller struct {
	*http.Client
	token  string
	header http.Header
}

// newHTTPCaller returns an HTTP client on a lab host. The client trusts the CA in caFile and
// presents the given client certificates, if any.
func newHTTPCaller(t *testing.T, l *lab.Lab, host, caFile string, certificates ...tls.Certificate) httpCaller {
	t.Helper()
	pem, err := os.ReadFile(caFile)
	noError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return httpCaller{Client: &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: certificates},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.Network.DialContext(ctx, host, network, address)
		},
	}}}
}

func (c httpCaller) withToken(token string) httpCaller { c.token = token; return c }

// send sends a GET request, or a POST request if body is not empty.
func (c httpCaller) send(ctx context.Context, address, body string) (*http.Response, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.header != nil {
		r.Header = c.header.Clone()
	}
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	return c.Do(r)
}

func (c httpCaller) fetch(t *testing.T, address, body string) (status int, text string) {
	t.Helper()
	resp, err := c.send(testContext(t), address, body)
	noError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	noError(t, err)
	return resp.StatusCode, string(b)
}

func (c httpCaller) expectResponse(t *testing.T, address, body string, wantStatus int, wantText string) {
	t.Helper()
	if status, text := c.fetch(t, address, body); status != wantStatus || !strings.Contains(text, wantText) {
		t.Errorf("%s %s: got %d, want %d with %q:\n%s", address, body, status, wantStatus, wantText, text)
	}
}

// awaitStatus repeats a request until it returns the wanted HTTP status. Retries are needed because
// each node caches the tokens.
func (c httpCaller) awaitStatus(t *testing.T, address string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), waitLimit)
	defer cancel()
	noError(t, lab.WaitUntil(ctx, fmt.Sprintf("%s returns HTTP status %d", address, want), func(ctx context.Context) error {
		resp, err := c.send(ctx, address, "")
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != want {
			return fmt.Errorf("got HTTP status %s", resp.Status)
		}
		return nil
	}))
}

func hostAddress(l *lab.Lab, node string) netip.Addr {
	return netip.MustParseAddrPort(l.DirectAddress(node)).Addr()
}

func agentURL(l *lab.Lab, scheme, node string) string {
	return fmt.Sprintf("%s://%s:%d", scheme, hostAddress(l, node), lab.HTTPPort)
}

func clusterCAFile(l *lab.Lab) string { return filepath.Join(l.Dir, "tls", "ca.crt") }

// anonymousCaller returns an unauthenticated HTTP client that runs on the lab's client host and
// trusts the cluster CA.
func anonymousCaller(t *testing.T, l *lab.Lab) httpCaller {
	return newHTTPCaller(t, l, l.ClientHosts()[0], clusterCAFile(l))
}

// newToken creates an API token on a node. The token is valid on that node immediately.
func newToken(t *testing.T, l *lab.Lab, node, name string, role auth.Role) string {
	t.Helper()
	return strings.TrimSpace(mustRunBaton(t, l, node, "token", "add", name, "--role", string(role)))
}

func testRolesAreEnforced(t *testing.T, l *lab.Lab) {
	db1, anonymous := agentURL(l, "https", "db1"), anonymousCaller(t, l)
	callers := map[auth.Role]httpCaller{auth.Anonymous: anonymous}
	for _, role := range []auth.Role{auth.Viewer, auth.Operator, auth.Administrator} {
		callers[role] = anonymous.withToken(newToken(t, l, "db1", string(role), role))
	}
	for _, route := range []struct {
		path, body string
		needs      auth.Role
		allowed    int
	}{
		{"/cluster", "", auth.Anonymous, http.StatusOK},
		{"/v1/status", "", auth.Viewer, http.StatusOK},
		{"/v1/lost/1/report", "", auth.Operator, http.StatusNotFound},
		// The API checks the role first, and then refuses these requests because their epoch is wrong.
		{"/v1/requests", `{"kind": "switchover", "epoch": 999}`, auth.Operator, http.StatusConflict},
		{"/v1/requests", `{"kind": "failover", "force": true, "epoch": 999}`, auth.Administrator, http.StatusConflict},
		{"/v1/tokens", "", auth.Administrator, http.StatusOK},
	} {
		for role, c := range callers {
			want := http.StatusForbidden
			if role.Allows(route.needs) {
				want = route.allowed
			} else if role == auth.Anonymous {
				want = http.StatusUnauthorized
			}
			c.expectResponse(t, db1+route.path, route.body, want, "")
		}
	}
}

func testRevokedTokenRejectedOnAllNodes(t *testing.T, l *lab.Lab) {
	c := anonymousCaller(t, l).withToken(newToken(t, l, "db2", "revoked", auth.Viewer))
	status := agentURL(l, "https", "db2") + "/v1/status"
	c.expectResponse(t, status, "", http.StatusOK, "")
	mustRunBaton(t, l, "db1", "token", "revoke", "revoked")
	c.awaitStatus(t, status, http.StatusUnauthorized)
}

func testTokenRequiresTLS(t *testing.T, l *lab.Lab) {
	token := newToken(t, l, "db1", "plain", auth.Viewer)
	anonymousCaller(t, l).withToken(token).expectResponse(t, agentURL(l, "http", "db1")+"/v1/status", "", http.StatusForbidden, "not encrypted")
	for scheme, want := range map[string]string{"http": "the token was not sent", "https": "db2"} {
		cmd := exec.CommandContext(testContext(t), "ip", "netns", "exec", l.Network.Namespace(l.ClientHosts()[0]),
			testEnv.binary, "status", "--server", agentURL(l, scheme, "db1"), "--ca", clusterCAFile(l))
		cmd.Env = []string{"BATON_TOKEN=" + token}
		if out, err := cmd.CombinedOutput(); (err == nil) != (scheme == "https") || !strings.Contains(string(out), want) {
			t.Errorf("status over %s: %v, want %q:\n%s", scheme, err, want, out)
		}
	}
}

func testInvalidTokensAreThrottled(t *testing.T, l *lab.Lab) {
	token, status := newToken(t, l, "db1", "correct", auth.Viewer), agentURL(l, "https", "db1")+"/v1/status"
	throttled := newHTTPCaller(t, l, "db3", clusterCAFile(l))
	for range 10 {
		throttled.withToken("mistyped").expectResponse(t, status, "", http.StatusUnauthorized, "")
	}
	throttled.withToken("mistyped").expectResponse(t, status, "", http.StatusTooManyRequests, "")
	throttled.withToken(token).expectResponse(t, status, "", http.StatusOK, "")
	throttled.expectResponse(t, agentURL(l, "http", "db1")+"/cluster", "", http.StatusOK, "db2")
	anonymousCaller(t, l).withToken("mistyped").expectResponse(t, status, "", http.StatusUnauthorized, "")
}

// writeWebCertificates creates a CA separate from the cluster CA, a server certificate for db3's
// HTTP listener, and two client certificates.
func writeWebCertificates(t *testing.T, l *lab.Lab) {
	authority, err := pki.NewAuthority("web", time.Now())
	noError(t, err)
	noError(t, authority.KeyPair().Write(fixtureFile(l, "ca.crt"), fixtureFile(l, "ca.key")))
	for _, name := range []string{"db3", "ci", "guest"} {
		pair, err := authority.IssueNodeCert(name, []netip.Addr{hostAddress(l, "db3")}, time.Now())
		noError(t, err)
		noError(t, pair.Write(fixtureFile(l, name+".crt"), fixtureFile(l, name+".key")))
	}
}

func testClientCertificateGrantsRole(t *testing.T, l *lab.Lab) {
	load := func(base string) tls.Certificate {
		pair, err := tls.LoadX509KeyPair(base+".crt", base+".key")
		noError(t, err)
		return pair
	}
	client, ca, me := l.ClientHosts()[0], fixtureFile(l, "ca.crt"), agentURL(l, "https", "db3")+"/v1/me"
	newHTTPCaller(t, l, client, ca, load(fixtureFile(l, "ci"))).expectResponse(t, me, "", http.StatusOK, "operator")
	newHTTPCaller(t, l, client, ca, load(fixtureFile(l, "guest"))).expectResponse(t, me, "", http.StatusOK, "viewer")
	for _, scheme := range []string{"https", "http"} {
		if resp, err := newHTTPCaller(t, l, client, ca).send(testContext(t), agentURL(l, scheme, "db3")+"/cluster", ""); err == nil {
			if resp.Body.Close(); resp.StatusCode == http.StatusOK {
				t.Errorf("db3 accepted a request over %s without a client certificate", scheme)
			}
		}
	}
	node := load(filepath.Join(l.Dir, "tls", "db2"))
	newHTTPCaller(t, l, client, clusterCAFile(l), node).expectResponse(t, agentURL(l, "https", "db1")+"/v1/status", "", http.StatusUnauthorized, "")
}

func testOnlyConfiguredProxyIsTrusted(t *testing.T, l *lab.Lab) {
	token := newToken(t, l, "db1", "proxied", auth.Viewer)
	db1, err := url.Parse(agentURL(l, "http", "db1"))
	noError(t, err)
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Transport: newHTTPCaller(t, l, "db2", clusterCAFile(l)).Transport,
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(db1); r.SetXForwarded() }})
	defer proxy.Close()
	httpCaller{Client: proxy.Client()}.withToken(token).expectResponse(t, proxy.URL+"/v1/me", "", http.StatusOK, "127.0.0.1")

	other := anonymousCaller(t, l).withToken(token)
	other.header = http.Header{"X-Forwarded-Proto": {"https"}, "X-Forwarded-For": {"127.0.0.1"}}
	other.expectResponse(t, db1.String()+"/v1/me", "", http.StatusForbidden, "not encrypted")
}

func testOpenIDLoginGrantsRole(t *testing.T, l *lab.Lab) {
	serveOpenID(t, l)
	browser, db1 := newHTTPCaller(t, l, "db1", clusterCAFile(l)), agentURL(l, "https", "db1")
	var err error
	browser.Jar, err = cookiejar.New(nil)
	noError(t, err)
	browser.expectResponse(t, db1+"/v1/status", "", http.StatusUnauthorized, "")
	browser.expectResponse(t, db1+"/sso", "", http.StatusOK, "")
	browser.expectResponse(t, db1+"/v1/me", "", http.StatusOK, "alice")
	browser.expectResponse(t, db1+"/do?kind=pause", "", http.StatusOK, "")
	browser.expectResponse(t, db1+"/v1/tokens", "", http.StatusForbidden, "alice has the role operator")
}

func testSecretURLChangeRequiresRoot(t *testing.T, l *lab.Lab) {
	administrator := anonymousCaller(t, l).withToken(newToken(t, l, "db1", "remote", auth.Administrator))
	settings := agentURL(l, "https", "db1") + "/v1/settings"
	administrator.expectResponse(t, settings, `{"set": {"endpoints[centre].webhook.url": "http://127.0.0.1:2/"}}`,
		http.StatusForbidden, "where a secret is sent")
	administrator.expectResponse(t, settings, `{"set": {"timing.drain": "9s"}, "dry_run": true}`, http.StatusOK, "timing.drain")
	if out := mustRunBaton(t, l, "db1", "config", "set", "--dry-run", "endpoints[centre].webhook.url=http://127.0.0.1:2/"); strings.Contains(out, secretMarker) {
		t.Errorf("the list of changes shows the token of the old URL:\n%s", out)
	}
}
