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

// httpCaller sends requests from one host of a lab.
type httpCaller struct {
	*http.Client
	token  string
	header http.Header
}

// callerOn returns a caller on a host that trusts an authority and may present certificates.
func callerOn(t *testing.T, l *lab.Lab, host, caFile string, certificates ...tls.Certificate) httpCaller {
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

func (c httpCaller) with(token string) httpCaller { c.token = token; return c }

// send makes a GET request, or a POST request if there is a body.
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
	resp, err := c.send(inTime(t), address, body)
	noError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	noError(t, err)
	return resp.StatusCode, string(b)
}

func (c httpCaller) expect(t *testing.T, address, body string, wantStatus int, wantText string) {
	t.Helper()
	if status, text := c.fetch(t, address, body); status != wantStatus || !strings.Contains(text, wantText) {
		t.Errorf("%s %s: got %d, want %d with %q:\n%s", address, body, status, wantStatus, wantText, text)
	}
}

// awaitStatus repeats a request until it gets a status: each node caches the tokens.
func (c httpCaller) awaitStatus(t *testing.T, address string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(inTime(t), waitLimit)
	defer cancel()
	noError(t, lab.Until(ctx, fmt.Sprintf("%s answers %d", address, want), func(ctx context.Context) error {
		resp, err := c.send(ctx, address, "")
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != want {
			return fmt.Errorf("it answers %s", resp.Status)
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

func clusterCA(l *lab.Lab) string { return filepath.Join(l.Dir, "tls", "ca.crt") }

// anonymousCaller is on the lab's client host and trusts the cluster's authority.
func anonymousCaller(t *testing.T, l *lab.Lab) httpCaller {
	return callerOn(t, l, l.Clients()[0], clusterCA(l))
}

// newToken makes a token on a node, where it is valid at once.
func newToken(t *testing.T, l *lab.Lab, node, name string, role auth.Role) string {
	t.Helper()
	return strings.TrimSpace(baton(t, l, node, "token", "add", name, "--role", string(role)))
}

func rolesAreEnforced(t *testing.T, l *lab.Lab) {
	db1, anonymous := agentURL(l, "https", "db1"), anonymousCaller(t, l)
	callers := map[auth.Role]httpCaller{auth.Anonymous: anonymous}
	for _, role := range auth.AssignableRoles() {
		callers[role] = anonymous.with(newToken(t, l, "db1", string(role), role))
	}
	for _, route := range []struct {
		path, body string
		needs      auth.Role
		allowed    int
	}{
		{"/cluster", "", auth.Anonymous, http.StatusOK},
		{"/v1/status", "", auth.Viewer, http.StatusOK},
		{"/v1/lost/1/report", "", auth.Operator, http.StatusNotFound},
		// These requests are accepted, then refused for their epoch.
		{"/v1/requests", `{"kind": "switchover", "epoch": 999}`, auth.Operator, http.StatusAccepted},
		{"/v1/requests", `{"kind": "failover", "force": true, "epoch": 999}`, auth.Administrator, http.StatusAccepted},
		{"/v1/tokens", "", auth.Administrator, http.StatusOK},
	} {
		for role, c := range callers {
			want := http.StatusForbidden
			if role.Allows(route.needs) {
				want = route.allowed
			} else if role == auth.Anonymous {
				want = http.StatusUnauthorized
			}
			c.expect(t, db1+route.path, route.body, want, "")
		}
	}
}

func revokedTokenEndsOnEveryNode(t *testing.T, l *lab.Lab) {
	c := anonymousCaller(t, l).with(newToken(t, l, "db2", "revoked", auth.Viewer))
	status := agentURL(l, "https", "db2") + "/v1/status"
	c.expect(t, status, "", http.StatusOK, "")
	baton(t, l, "db1", "token", "revoke", "revoked")
	c.awaitStatus(t, status, http.StatusUnauthorized)
}

func tokenNeedsTLS(t *testing.T, l *lab.Lab) {
	token := newToken(t, l, "db1", "plain", auth.Viewer)
	anonymousCaller(t, l).with(token).expect(t, agentURL(l, "http", "db1")+"/v1/status", "", http.StatusForbidden, "not encrypted")
	for scheme, want := range map[string]string{"http": "the token was not sent", "https": "db2"} {
		cmd := exec.CommandContext(inTime(t), "ip", "netns", "exec", l.Network.Namespace(l.Clients()[0]),
			rig.binary, "status", "--server", agentURL(l, scheme, "db1"), "--ca", clusterCA(l))
		cmd.Env = []string{"BATON_TOKEN=" + token}
		if out, err := cmd.CombinedOutput(); (err == nil) != (scheme == "https") || !strings.Contains(string(out), want) {
			t.Errorf("status over %s: %v, want %q:\n%s", scheme, err, want, out)
		}
	}
}

func wrongTokensBlockOneAddress(t *testing.T, l *lab.Lab) {
	token, status := newToken(t, l, "db1", "correct", auth.Viewer), agentURL(l, "https", "db1")+"/v1/status"
	blocked := callerOn(t, l, "db3", clusterCA(l))
	for range 10 {
		blocked.with("mistyped").expect(t, status, "", http.StatusUnauthorized, "")
	}
	blocked.with(token).expect(t, status, "", http.StatusTooManyRequests, "")
	blocked.expect(t, agentURL(l, "http", "db1")+"/cluster", "", http.StatusOK, "db2")
	anonymousCaller(t, l).with(token).expect(t, status, "", http.StatusOK, "")
}

// writeWebCertificates makes an authority that is not the cluster's, a certificate for db3's
// listener, and two for clients.
func writeWebCertificates(t *testing.T, l *lab.Lab) {
	authority, err := pki.NewAuthority("web", time.Now())
	noError(t, err)
	noError(t, authority.KeyPair().Write(fixtureFile(l, "ca.crt"), fixtureFile(l, "ca.key")))
	for _, name := range []string{"db3", "ci", "guest"} {
		pair, err := authority.Issue(name, []netip.Addr{hostAddress(l, "db3")}, time.Now())
		noError(t, err)
		noError(t, pair.Write(fixtureFile(l, name+".crt"), fixtureFile(l, name+".key")))
	}
}

func clientCertificatesGiveRoles(t *testing.T, l *lab.Lab) {
	load := func(base string) tls.Certificate {
		pair, err := tls.LoadX509KeyPair(base+".crt", base+".key")
		noError(t, err)
		return pair
	}
	client, ca, me := l.Clients()[0], fixtureFile(l, "ca.crt"), agentURL(l, "https", "db3")+"/v1/me"
	callerOn(t, l, client, ca, load(fixtureFile(l, "ci"))).expect(t, me, "", http.StatusOK, "operator")
	callerOn(t, l, client, ca, load(fixtureFile(l, "guest"))).expect(t, me, "", http.StatusOK, "viewer")
	for _, scheme := range []string{"https", "http"} {
		if resp, err := callerOn(t, l, client, ca).send(inTime(t), agentURL(l, scheme, "db3")+"/cluster", ""); err == nil {
			if resp.Body.Close(); resp.StatusCode == http.StatusOK {
				t.Errorf("db3 answers over %s without a client certificate", scheme)
			}
		}
	}
	node := load(filepath.Join(l.Dir, "tls", "db2"))
	callerOn(t, l, client, clusterCA(l), node).expect(t, agentURL(l, "https", "db1")+"/v1/status", "", http.StatusUnauthorized, "")
}

func onlyNamedProxyIsTrusted(t *testing.T, l *lab.Lab) {
	token := newToken(t, l, "db1", "proxied", auth.Viewer)
	db1, err := url.Parse(agentURL(l, "http", "db1"))
	noError(t, err)
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Transport: callerOn(t, l, "db2", clusterCA(l)).Transport,
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(db1); r.SetXForwarded() }})
	defer proxy.Close()
	httpCaller{Client: proxy.Client()}.with(token).expect(t, proxy.URL+"/v1/me", "", http.StatusOK, "127.0.0.1")

	other := anonymousCaller(t, l).with(token)
	other.header = http.Header{"X-Forwarded-Proto": {"https"}, "X-Forwarded-For": {"127.0.0.1"}}
	other.expect(t, db1.String()+"/v1/me", "", http.StatusForbidden, "not encrypted")
}

func openIDLoginGivesRole(t *testing.T, l *lab.Lab) {
	serveOpenID(t, l)
	browser, db1 := callerOn(t, l, "db1", clusterCA(l)), agentURL(l, "https", "db1")
	var err error
	browser.Jar, err = cookiejar.New(nil)
	noError(t, err)
	browser.expect(t, db1+"/v1/status", "", http.StatusUnauthorized, "")
	browser.expect(t, db1+"/sso", "", http.StatusOK, "")
	browser.expect(t, db1+"/v1/me", "", http.StatusOK, "alice")
	browser.expect(t, db1+"/do?kind=pause", "", http.StatusOK, "")
	browser.expect(t, db1+"/v1/tokens", "", http.StatusForbidden, "alice is operator")
}

func onlyRootRedirectsSecrets(t *testing.T, l *lab.Lab) {
	administrator := anonymousCaller(t, l).with(newToken(t, l, "db1", "remote", auth.Administrator))
	settings := agentURL(l, "https", "db1") + "/v1/settings"
	administrator.expect(t, settings, `{"set": {"endpoints[centre].webhook.url": "http://127.0.0.1:2/"}}`,
		http.StatusForbidden, "where a secret is sent")
	administrator.expect(t, settings, `{"set": {"timing.drain": "9s"}, "dry_run": true}`, http.StatusOK, "timing.drain")
	if out := baton(t, l, "db1", "config", "set", "--dry-run", "endpoints[centre].webhook.url=http://127.0.0.1:2/"); strings.Contains(out, secretMarker) {
		t.Errorf("the list of changes shows the token of the old URL:\n%s", out)
	}
}
