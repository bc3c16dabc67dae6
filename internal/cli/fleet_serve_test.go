package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/fleet"
	"github.com/baton-db/baton/internal/fleet/fleettest"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/web/fleetserver"
)

// servedFleet is a running `baton fleet serve`.
type servedFleet struct {
	t   *testing.T
	url string
}

// startFleetServe starts `baton fleet serve` on a free port, and reads that port from its log.
func startFleetServe(t *testing.T, args ...string) servedFleet {
	t.Helper()
	e := &Env{}
	e.wiring.ServeFleet = func(ctx context.Context, o fleet.ServeOptions) error {
		return fleetserver.Run(ctx, o, slog.New(slog.NewJSONHandler(e.Out, nil)))
	}
	c := startCommand(t, e, append([]string{"fleet", "serve", "--listen", "127.0.0.1:0", "--interval", "50ms", "--agent-timeout", "1m"}, args...)...)
	var started struct{ Address string }
	if err := json.Unmarshal([]byte(c.nextLine()), &started); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.stop()
		for c.out.Scan() {
			t.Log(c.out.Text())
		}
		if code := <-c.ended; code != int(exitOK) {
			t.Errorf("exit code %d after an interrupt", code)
		}
	})
	return servedFleet{t, "http://" + started.Address}
}

// request sends a request with headers given as name and value, and follows no redirect.
func (s servedFleet) request(method, path, body string, headers ...string) (*http.Response, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response, string(text)
}

func (s servedFleet) wantStatus(want int, method, path string, headers ...string) string {
	s.t.Helper()
	response, body := s.request(method, path, "", headers...)
	if response.StatusCode != want {
		s.t.Errorf("%s %s: got %s, want %d: %s", method, path, response.Status, want, body)
	}
	return body
}

// waitForBody repeats a GET request until check accepts the body, and returns that body.
func (s servedFleet) waitForBody(path string, check func(string) bool, headers ...string) (body string) {
	s.t.Helper()
	endpointtest.Eventually(s.t, 20*time.Millisecond, func() error {
		if _, body = s.request(http.MethodGet, path, "", headers...); !check(body) {
			return fmt.Errorf("GET %s: %s", path, body)
		}
		return nil
	})
	return body
}

// waitForHealth waits until all clusters were queried, and healthList returns want.
func (s servedFleet) waitForHealth(want string) {
	s.t.Helper()
	s.waitForBody("/targets", func(body string) bool { return strings.HasPrefix(body, "[") })
	s.waitForBody("/clusters", func(body string) bool {
		var r fleet.StatusReport
		return json.Unmarshal([]byte(body), &r) == nil && healthList(r) == want
	})
}

func TestFleetServe_ShowsWorstClusterFirstAndHidesStaleState(t *testing.T) {
	f := fleettest.New(t)
	f.Add("auth", apitest.HealthyCluster(), "note="+markup)
	shop := f.Add("shop", apitest.HealthyService())
	f.Add("crm", pausedWithMarkup())
	f.Add("search", apitest.BrokenCluster())
	file := f.WriteFile()
	s := startFleetServe(t, "--fleet", file, "--token-cluster", "auth")
	s.waitForHealth("search=critical crm=warning auth=ok shop=ok")

	token := []string{"Authorization", "Bearer " + fleettest.Token}
	page := s.wantStatus(http.StatusOK, http.MethodGet, "/", token...)
	wantContains(t, page, `<a href="`+shop.URL+`/">shop</a>`, ">lb1", "by ann: =1+1,&#34;&lt;script&gt;x", "note==1&#43;1", `href="files/page.css"`)
	if strings.Contains(page, "<script>x") || strings.Index(page, `data-cluster="search"`) > strings.Index(page, `data-cluster="auth"`) {
		t.Errorf("the page has markup from a user, or the wrong order:\n%s", page)
	}
	wantContains(t, page, "What to do", `<code lang="en">baton --cluster crm resume  # on db`)
	if page := s.wantStatus(http.StatusOK, http.MethodGet, "/"); strings.Contains(page, "What to do") {
		t.Errorf("the page shows steps without a login:\n%s", page)
	}
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/", "Accept-Language", "zh-CN"), "共 4 个集群", "正在选举")
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/?site=b&host=&label="), "3 in total")
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/?search=HO"), "1 in total", `data-cluster="shop"`)
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/files/fleet.js"), "watchFleet")
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/v1/catalogue?cluster=shop", token...), `"name":"lb2"`)
	s.wantStatus(http.StatusBadRequest, http.MethodGet, "/clusters?stie=a")
	s.wantStatus(http.StatusNotFound, http.MethodPost, "/v1/requests", token...)

	dropConnections(shop.Agent)
	s.waitForHealth("search=critical shop=unknown crm=warning auth=ok")
	if page := s.wantStatus(http.StatusOK, http.MethodGet, "/"); strings.Contains(page, "lb1") || !strings.Contains(page, shop.URL) {
		t.Errorf("the page shows the old state of an unreachable cluster, or no link to it:\n%s", page)
	}

	writeFleetTestFile(t, file, "clusters: 7")
	s.waitForBody("/v1/clusters", func(body string) bool { return strings.Contains(body, "fleet.yaml:1: expected a list") }, token...)
	s.wantStatus(http.StatusServiceUnavailable, http.MethodGet, "/health")
	s.waitForHealth("search=critical shop=unknown crm=warning auth=ok")
	f.Clusters = f.Clusters[:1]
	f.Add("new", apitest.HealthyService())
	f.WriteFile()
	s.waitForHealth("auth=ok new=ok")
	s.wantStatus(http.StatusOK, http.MethodGet, "/health")
}

func TestFleetServe_AuthenticatesWithTokensOfOneCluster(t *testing.T) {
	f := fleettest.New(t)
	issuer, other := f.Add("auth", apitest.HealthyCluster()), f.Add("crm", pausedWithMarkup())
	newToken := func(c *fleettest.Cluster) string {
		secret, _, err := c.Server.Tokens.Add(t.Context(), "alice", auth.Viewer, "root", 0)
		if err != nil {
			t.Fatal(err)
		}
		return secret
	}
	alice, foreign := newToken(issuer), newToken(other)
	s := startFleetServe(t, "--fleet", f.WriteFile(), "--token-cluster", "auth")
	s.waitForHealth("crm=warning auth=ok")

	for _, path := range []string{"/", "/clusters"} {
		if body := s.wantStatus(http.StatusOK, http.MethodGet, path); strings.Contains(body, "DROP TABLE") || !strings.Contains(body, "paused") {
			t.Errorf("%s without a token: %s", path, body)
		}
	}
	s.wantStatus(http.StatusUnauthorized, http.MethodGet, "/v1/clusters")
	s.wantStatus(http.StatusUnauthorized, http.MethodGet, "/v1/catalogue", "Authorization", "Bearer "+foreign)
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/v1/clusters", "Authorization", "Bearer "+alice), "DROP TABLE")

	response, body := s.request(http.MethodPost, "/login", url.Values{"token": {alice}}.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	if len(response.Cookies()) != 1 {
		t.Fatalf("login: %s: %s", response.Status, body)
	}
	session := []string{"Cookie", response.Cookies()[0].Name + "=" + response.Cookies()[0].Value}
	wantContains(t, s.wantStatus(http.StatusOK, http.MethodGet, "/", session...), "alice", "DROP TABLE")
	s.wantStatus(http.StatusSeeOther, http.MethodPost, "/logout", session...)
	s.wantStatus(http.StatusUnauthorized, http.MethodGet, "/v1/clusters", session...)
}

func TestFleetServe_RefusesAnonymousUsersIfLoginIsRequired(t *testing.T) {
	f := fleettest.New(t)
	f.Add("shop", apitest.HealthyCluster())
	content, _ := os.ReadFile(f.WriteFile())
	s := startFleetServe(t, "--fleet", writeFleetTestFile(t, f.Dir+"/closed.yaml", string(content)+"http: {token_cluster: shop, require_login: true}\n"))
	for _, path := range []string{"/", "/clusters", "/targets"} {
		if body := s.wantStatus(http.StatusUnauthorized, http.MethodGet, path); strings.Contains(body, "shop") {
			t.Errorf("%s: %s", path, body)
		}
	}
	s.wantStatus(http.StatusOK, http.MethodGet, "/", "Authorization", "Bearer "+fleettest.Token)
}

// An agent's socket identifies the caller by its user ID, so it would accept any token.
func TestFleetServe_DoesNotVerifyTokensOverUnixSocket(t *testing.T) {
	f := fleettest.New(t)
	f.Add("shop", apitest.HealthyCluster())
	s := startFleetServe(t, "--sockets", f.Dir, "--token-cluster", "shop")
	wantContains(t, s.wantStatus(http.StatusUnauthorized, http.MethodGet, "/v1/clusters", "Authorization", "Bearer baton_"+strings.Repeat("a", 26)), "has no https address")
}

func TestFleetServe_KeepsPrometheusTargetsOfUnreachableCluster(t *testing.T) {
	f := fleettest.New(t)
	shop, old := f.Add("shop", apitest.HealthyCluster(), "tier=gold"), f.Add("old", apitest.HealthyCluster())
	simulateEarlierVersion(old.Agent)
	shop.SetSnapshot(withAgentURLs(shop.Snapshot(), shop.URL, "https://127.0.0.2:7482"))
	s := startFleetServe(t, "--fleet", f.WriteFile())
	s.waitForHealth("old=ok shop=ok")
	dropConnections(shop.Agent)
	s.waitForHealth("shop=unknown old=ok")

	var groups []fleet.PrometheusTargetGroup
	if err := json.Unmarshal([]byte(s.wantStatus(http.StatusOK, http.MethodGet, "/targets")), &groups); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, g := range groups {
		got = append(got, fmt.Sprint("https://", g.Targets[0], " ", g.Labels["__meta_baton_cluster"], " ", cmp.Or(g.Labels["__meta_baton_node"], "-"), " ", g.Labels["__meta_baton_label_tier"]))
	}
	if want := old.URL + " old - \n" + shop.URL + " shop db1 gold\nhttps://127.0.0.2:7482 shop db2 gold"; strings.Join(got, "\n") != want {
		t.Errorf("got the targets %q, want %q", got, want)
	}
}

// An older agent refuses all requests from an address that has sent ten invalid tokens in a minute.
func TestFleetServe_DoesNotResendRejectedToken(t *testing.T) {
	f := fleettest.New(t)
	shop, revoked := f.Add("shop", apitest.HealthyCluster()), f.Add("revoked", apitest.HealthyCluster())
	if err := revoked.Server.Tokens.Revoke(t.Context(), "fleet"); err != nil {
		t.Fatal(err)
	}
	var polls, refusals atomic.Int32
	for c, count := range map[*fleettest.Cluster]*atomic.Int32{shop: &polls, revoked: &refusals} {
		c.Intercept(func(next http.Handler) http.Handler {
			count.Add(1)
			return next
		})
	}
	startFleetServe(t, "--fleet", f.WriteFile())
	endpointtest.WaitUntil(t, "both clusters are polled", func() bool { return polls.Load() >= 15 && refusals.Load() > 0 })
	if got := refusals.Load(); got > 5 {
		t.Errorf("the refused token was sent %d times", got)
	}
}
