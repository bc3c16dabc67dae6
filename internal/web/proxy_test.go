package web

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/auth"
)

// trustLocalProxy makes the agent trust the forwarding headers of proxies on this host.
func trustLocalProxy(o *Options) {
	o.Authenticator.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
}

// newPrefixProxy returns an unstarted reverse proxy that serves the agent's pages under
// /db/shop.
func newPrefixProxy(t *testing.T, agent string) *httptest.Server {
	t.Helper()
	to, err := url.Parse(agent)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewUnstartedServer(http.StripPrefix("/db/shop", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(to)
		r.SetXForwarded()
	}}))
	proxy.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0) // browsers reject the test certificate
	t.Cleanup(proxy.Close)
	return proxy
}

// TestLogin_WorksUnderProxyPathPrefix logs in through a reverse proxy, as a browser does.
func TestLogin_WorksUnderProxyPathPrefix(t *testing.T) {
	shop, agent := startSite(t, apitest.HealthyCluster(), trustLocalProxy)
	token, _, err := shop.Server.Tokens.Add(t.Context(), "alice", auth.Operator, "root", 0)
	if err != nil {
		t.Fatal(err)
	}
	proxy := newPrefixProxy(t, agent)
	proxy.StartTLS()

	browser := proxy.Client()
	browser.Jar, _ = cookiejar.New(nil)
	resp, err := browser.PostForm(proxy.URL+"/db/shop/login", url.Values{"token": {token}})
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if at := resp.Request.URL.Path; at != "/db/shop/" || !strings.Contains(string(text), "alice <small>operator") {
		t.Errorf("the login ends on %s:\n%s", at, text)
	}
	for path, sent := range map[string]int{"/db/shop/do": 1, "/db/other/": 0, "/": 0} {
		if got := len(browser.Jar.Cookies(resp.Request.URL.ResolveReference(&url.URL{Path: path}))); got != sent {
			t.Errorf("%d session cookies are sent to %s", got, path)
		}
	}
	for _, link := range []string{`="/`, `="http`} {
		if strings.Contains(string(text), link) {
			t.Errorf("the page has a link that leaves the path: %s", link)
		}
	}
}
