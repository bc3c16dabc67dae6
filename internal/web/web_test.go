package web

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// startSite serves the web UI of a fake cluster on localhost. set may change the default options.
func startSite(t *testing.T, snapshot api.Snapshot, set func(*Options)) (c *apitest.Cluster, at string) {
	t.Helper()
	c = apitest.Start(t, filepath.Join(testsuite.ShortTempDir(t), "shop.sock"), snapshot)
	o := Options{Public: http.NotFoundHandler(), API: c.Server, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Authenticator: &auth.Authenticator{Tokens: c.Server.Tokens, Now: apitest.WallTime, CookieName: "baton-shop"},
		MarkLongLived: func(*http.Request) bool { return true }}
	if set != nil {
		set(&o)
	}
	server := httptest.NewServer(Handler(o))
	t.Cleanup(server.Close)
	return c, server.URL
}

// startWithTokens is like startSite, and also creates a token for every role.
func startWithTokens(t *testing.T, snapshot api.Snapshot) (c *apitest.Cluster, at string, tokens map[auth.Role]string) {
	t.Helper()
	c, at = startSite(t, snapshot, nil)
	tokens = map[auth.Role]string{}
	for _, role := range []auth.Role{auth.Viewer, auth.Operator, auth.Administrator} {
		secret, _, err := c.Server.Tokens.Add(t.Context(), string(role), role, "root", 0)
		if err != nil {
			t.Fatal(err)
		}
		tokens[role] = secret
	}
	return c, at, tokens
}

// get requests a page with the given token and returns its status and body.
func get(t *testing.T, address, token string, headers ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	return send(t, r, token, headers...)
}

// mustGet returns a page that must be served without an error.
func mustGet(t *testing.T, address, token string, headers ...string) string {
	t.Helper()
	status, page := get(t, address, token, headers...)
	if status != http.StatusOK {
		t.Fatalf("%s: status %d:\n%s", address, status, page)
	}
	return page
}

// wantInOrder fails unless the page has all texts, in the given order.
func wantInOrder(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		_, after, found := strings.Cut(page, want)
		if !found {
			t.Fatalf("the rest of the page lacks %q:\n%s", want, page)
		}
		page = after
	}
}

func post(t *testing.T, address, token string, form url.Values, headers ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return send(t, r, token, headers...)
}

func send(t *testing.T, r *http.Request, token string, headers ...string) (int, string) {
	t.Helper()
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text) + resp.Header.Get("Location")
}

func TestClusterPage_ShowsStatus(t *testing.T) {
	for name, tt := range map[string]struct {
		snapshot api.Snapshot
		language string
		want     []string
	}{
		"healthy cluster": {apitest.HealthyCluster(), "en", []string{"Primary: db1", "db2", "w1"}},
		"in Chinese":      {apitest.HealthyCluster(), "zh-CN,zh;q=0.9", []string{"主库：db1", `<html lang="zh"`}},
		"an election":     {apitest.BrokenCluster(), "en", []string{"A new primary is being elected"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, at, _ := startWithTokens(t, tt.snapshot)
			status, text := get(t, at+"/", "", "Accept-Language", tt.language)
			if status != http.StatusOK {
				t.Errorf("status %d", status)
			}
			for _, want := range tt.want {
				if !strings.Contains(text, want) {
					t.Errorf("the page lacks %q:\n%s", want, text)
				}
			}
			if strings.Contains(text, "kind=switchover") {
				t.Error("an anonymous user is offered a switchover")
			}
		})
	}
}

func TestPages_EnforceRoles(t *testing.T) {
	_, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	needs := map[string]auth.Role{
		"/": auth.Anonymous, "/node?name=db2": auth.Anonymous, "/switches": auth.Anonymous, "/login": auth.Anonymous, "/files/page.css": auth.Anonymous,
		"/outage": auth.Viewer, "/lost": auth.Viewer, "/actions": auth.Viewer, "/settings": auth.Viewer, "/v1/status": auth.Viewer,
		"/lost-report?name=6": auth.Operator, "/do?kind=switchover&to=db2": auth.Operator,
		"/do?kind=maintenance&node=db2": auth.Operator, "/do?kind=failover": auth.Operator, "/do?kind=pause": auth.Operator,
		"/v1/lost/6/report": auth.Operator, "/v1/tokens": auth.Administrator,
	}
	for path, needed := range needs {
		for _, has := range []auth.Role{auth.Viewer, auth.Operator, auth.Administrator, auth.Anonymous} {
			want := http.StatusOK
			switch {
			case has.Allows(needed):
			case has == auth.Anonymous:
				want = http.StatusUnauthorized
			default:
				want = http.StatusForbidden
			}
			if got, text := get(t, at+path, tokens[has]); got != want {
				t.Errorf("%s as %q: %d, want %d: %s", path, has, got, want, text)
			}
		}
	}
}

func TestSwitchoverForm_SubmitsDisplayedEpoch(t *testing.T) {
	c, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	epoch := regexp.MustCompile(`name="epoch" value="(\d+)"`)
	_, form := get(t, at+"/do?kind=switchover&to=db2", tokens[auth.Operator])
	seen := epoch.FindStringSubmatch(form)
	if seen == nil || !strings.Contains(form, `<option selected value="db2"`) {
		t.Fatalf("the form does not say what would happen:\n%s", form)
	}
	values := url.Values{"kind": {"switchover"}, "to": {"db2"}, "epoch": {seen[1]}, "why": {"<b>disk</b>"}}
	if status, text := post(t, at+"/do", tokens[auth.Viewer], values); status != http.StatusForbidden || len(c.SubmittedRequests()) > 0 {
		t.Errorf("switchover by a viewer: %d, %s", status, text)
	}
	if status, text := post(t, at+"/do", "", values); status != http.StatusUnauthorized || len(c.SubmittedRequests()) > 0 {
		t.Errorf("switchover by an anonymous user: %d, %s", status, text)
	}
	status, to := post(t, at+"/do", tokens[auth.Operator], values)
	if status != http.StatusSeeOther || !strings.HasPrefix(to, "./?asked=switchover-") {
		t.Fatalf("switchover by an operator: %d, %s", status, to)
	}
	submitted := c.SubmittedRequests()
	if len(submitted) != 1 || submitted[0].To != "db2" || submitted[0].By != "operator@db1" || submitted[0].Why != "<b>disk</b>" {
		t.Errorf("submitted requests: %+v", submitted)
	}
	if _, text := get(t, at+strings.TrimPrefix(to, "."), tokens[auth.Operator]); !strings.Contains(text, "Switchover: Done") {
		t.Errorf("the page does not show the result:\n%s", text)
	}

	if status, text := post(t, at+"/do", tokens[auth.Operator], values); status != http.StatusConflict || len(c.SubmittedRequests()) != 1 {
		t.Errorf("submit from an outdated page: %d, %s", status, text)
	}
	_, text := get(t, at+"/actions", tokens[auth.Viewer])
	if !strings.Contains(text, "switchover to db2") || !strings.Contains(text, "&lt;b&gt;disk") || strings.Contains(text, "<b>disk") {
		t.Errorf("audit log:\n%s", text)
	}
}

func TestSettingsPage_ShowsVersions(t *testing.T) {
	c, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	_, text := get(t, at+"/settings", tokens[auth.Viewer])
	if !strings.Contains(text, "Only the nodes&#39; files are in use.") || !strings.Contains(text, "lease: 2s") {
		t.Errorf("before the first version:\n%s", text)
	}
	if _, err := c.ChangeSettings(t.Context(), "olga", api.SettingsChangeRequest{Text: "timing: {lease: 3s}\n", Why: "<b>new"}); err != nil {
		t.Fatal(err)
	}
	_, text = get(t, at+"/settings", tokens[auth.Viewer])
	for _, want := range []string{"Version 1", "olga", "timing.lease: 2s becomes 3s", "&lt;b&gt;new", "timing: {lease: 3s}"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not shown:\n%s", want, text)
		}
	}
}

func TestSettingsPage_ShowsDefaultValues(t *testing.T) {
	active, found := config.Load("../../docs/examples/two-and-witness.yaml")
	if active == nil {
		t.Fatal(found)
	}
	c, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	c.Server.ActiveConfig = func() *config.Config { return active }
	wantInOrder(t, mustGet(t, at+"/settings", tokens[auth.Viewer]), "timing.hang", "durability.mode", "lossless")
}

func TestClusterPage_AcknowledgesCondition(t *testing.T) {
	broken := apitest.BrokenCluster()
	f := broken.Facts["db2"]
	f.Value.Conditions = []cluster.Condition{{Reason: cluster.NotRealtime, Detail: "<i>"}}
	broken.Facts["db2"] = f
	_, at, tokens := startWithTokens(t, broken)
	if _, text := get(t, at+"/", tokens[auth.Operator]); !strings.Contains(text, `data-action="acknowledge"`) || strings.Contains(text, "<i>") {
		t.Fatalf("the acknowledge button is missing, or the detail is not escaped:\n%s", text)
	}
	form := url.Values{"reason": {string(cluster.NotRealtime)}, "node": {"db2"}}
	if status, text := post(t, at+"/take", tokens[auth.Operator], form); status != http.StatusSeeOther {
		t.Fatalf("%d, %s", status, text)
	}
	if _, text := get(t, at+"/", ""); !strings.Contains(text, "Acknowledged by operator") {
		t.Errorf("the page does not show the acknowledgement:\n%s", text)
	}
	form.Set("reason", "nothing")
	if status, _ := post(t, at+"/take", tokens[auth.Operator], form); status != http.StatusConflict {
		t.Errorf("acknowledge an inactive condition: status %d", status)
	}
}

func TestSwitchoverForm_ScheduleAndCancel(t *testing.T) {
	c, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	night := apitest.WallTime().Add(24 * time.Hour).In(time.FixedZone("", 8*3600)).Format(time.RFC3339)
	values := url.Values{"kind": {"switchover"}, "to": {"db2"}, "epoch": {"7"}, "at": {night}}
	if status, to := post(t, at+"/do", tokens[auth.Operator], values); status != http.StatusSeeOther || to != "actions" || len(c.SubmittedRequests()) > 0 {
		t.Fatalf("%d, %s", status, to)
	}
	_, text := get(t, at+"/actions", tokens[auth.Operator])
	id := regexp.MustCompile(`name="id" value="([^"]+)"`).FindStringSubmatch(text)
	if id == nil || !strings.Contains(text, `datetime="2026-03-02T03:10:00Z"`) {
		t.Fatalf("the page does not show the operation at its time:\n%s", text)
	}
	if status, text := post(t, at+"/cancel", tokens[auth.Operator], url.Values{"id": {id[1]}}); status != http.StatusSeeOther {
		t.Errorf("cancel: %d, %s", status, text)
	}
	if _, text := get(t, at+"/actions", tokens[auth.Operator]); strings.Contains(text, "Scheduled operations") {
		t.Error("the operation is still scheduled")
	}

	// Without the script, the form sends a time in the agent's zone.
	values.Set("at", apitest.WallTime().Add(48*time.Hour).Local().Format("2006-01-02T15:04"))
	post(t, at+"/do", tokens[auth.Operator], values)
	wantInOrder(t, mustGet(t, at+"/actions", tokens[auth.Operator]), "Scheduled operations", `datetime="2026-03-03T03:10:00Z"`)
}

func TestLoginAndLogout(t *testing.T) {
	_, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	if status, text := post(t, at+"/login", "", url.Values{"token": {"baton_wrong"}}); status != http.StatusUnauthorized ||
		!strings.Contains(text, "unknown token") {
		t.Errorf("a wrong token: %d\n%s", status, text)
	}
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, at+"/login",
		strings.NewReader(url.Values{"token": {tokens[auth.Operator]}}.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusSeeOther || len(resp.Cookies()) != 1 {
		t.Fatalf("%s, cookies %v", resp.Status, resp.Cookies())
	}
	cookie := resp.Cookies()[0]
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode || cookie.Value == tokens[auth.Operator] {
		t.Errorf("the cookie is %v", cookie)
	}

	known := []string{"Cookie", cookie.Name + "=" + cookie.Value}
	if status, text := get(t, at+"/do?kind=pause", "", known...); status != http.StatusOK {
		t.Errorf("with the cookie: %d\n%s", status, text)
	}
	foreign := append(slices.Clone(known), "Sec-Fetch-Site", "cross-site")
	if status, _ := post(t, at+"/do", "", url.Values{"kind": {"pause"}, "epoch": {"7"}}, foreign...); status != http.StatusForbidden {
		t.Errorf("cross-site form: status %d", status)
	}
	if status, _ := post(t, at+"/logout", "", nil, known...); status != http.StatusSeeOther {
		t.Errorf("logout: %d", status)
	}
	if status, _ := get(t, at+"/do?kind=pause", "", known...); status != http.StatusUnauthorized {
		t.Errorf("after the logout: %d", status)
	}
}

func TestPages_RejectInvalidParameters(t *testing.T) {
	_, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	for path, want := range map[string]int{
		"/do?kind=explode": http.StatusBadRequest, "/switch?epoch=x": http.StatusBadRequest, "/switch?epoch=999": http.StatusNotFound,
		"/lost-report?name=missing": http.StatusNotFound, "/node?name=db9": http.StatusNotFound,
	} {
		if got, text := get(t, at+path, tokens[auth.Administrator]); got != want || !strings.Contains(text, `role="alert"`) {
			t.Errorf("%s: %d, want %d:\n%s", path, got, want, text)
		}
	}
}

func TestProgressSteps_DescribeSwitchover(t *testing.T) {
	before, after := api.NewStatus(apitest.HealthyCluster()), api.NewStatus(apitest.HealthyCluster())
	after.Phase, after.Candidate = cluster.PhaseHandoff, "db2"
	for i := range after.Nodes {
		if after.Nodes[i].Name == "db1" {
			after.Nodes[i].ReadOnly = true
		}
	}
	got := stepsBetweenStatuses(before, after)
	want := []ProgressStep{{Text: "Switchover to %s", Arg: "db2"}, {Node: "db1", Text: "The server is read-only"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
