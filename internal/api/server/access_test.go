package server_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestSubmitRequest_RefusesStaleEpochForEveryRequestKind(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	ops := []api.OperationRequest{
		{Kind: cluster.RequestPause}, {Kind: cluster.RequestResume},
		{Kind: cluster.RequestMaintenance, Node: "db3"}, {Kind: cluster.RequestMaintenanceEnd, Node: "db3"},
		{Kind: cluster.RequestSwitchover}, {Kind: cluster.RequestSwitchover, At: timeAfter(time.Hour)},
		{Kind: cluster.RequestFailover}, {Kind: cluster.RequestRejoin, Node: "db3"},
	}
	for _, op := range ops {
		op.Epoch = 6
		_, err := client.SubmitRequest(t.Context(), op)
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != http.StatusConflict || !strings.Contains(e.Message, "at epoch 7") {
			t.Errorf("%+v: got %v, want 409", op, err)
		}
	}
	if scheduled, err := client.ScheduledRequests(t.Context()); err != nil || len(scheduled)+len(c.SubmittedRequests()) > 0 {
		t.Errorf("scheduled: %+v, %v; submitted: %+v", scheduled, err, c.SubmittedRequests())
	}
	actions, err := client.AuditLog(t.Context())
	if err != nil || len(actions) != len(ops) || slices.ContainsFunc(actions, func(a auth.Action) bool { return a.Result != string(api.Refused) }) {
		t.Errorf("audit log: %+v, %v", actions, err)
	}
}

func TestRoutes_LimitBodySizeAndReasonLength(t *testing.T) {
	c, _ := startServer(t, apitest.HealthyCluster())
	for _, route := range c.Server.Routes() {
		if route.RequestType == nil {
			continue
		}
		call := func(body string) (int, string) {
			w := httptest.NewRecorder()
			c.Server.RemoteHandler(func(*http.Request) (auth.Principal, error) {
				return auth.Principal{Name: "ann", Role: auth.Administrator}, nil
			}).ServeHTTP(w, httptest.NewRequest(route.Method, strings.ReplaceAll(route.Path, "{node}", "db4"), strings.NewReader(body)))
			return w.Code, w.Body.String()
		}
		if status, text := call(`{"why":"` + strings.Repeat("x", 1<<20)); status != http.StatusRequestEntityTooLarge || !strings.Contains(text, "larger than") {
			t.Errorf("%s with a large body: %d %s", route.Path, status, text)
		}
		if _, hasWhy := route.RequestType.FieldByName("Why"); !hasWhy {
			continue
		}
		for length, isRefused := range map[int]bool{api.MaxWhyLength: false, api.MaxWhyLength + 1: true} {
			if _, text := call(`{"why":"` + strings.Repeat("换", length) + `"}`); strings.Contains(text, "the limit is 1000") != isRefused {
				t.Errorf("%s with a reason of %d characters: %.200s", route.Path, length, text)
			}
		}
	}
}

func TestRevokeToken_CancelsItsScheduledRequests(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	if _, err := client.AddToken(t.Context(), api.CreateTokenRequest{Name: "ci", Role: auth.Operator, ValidFor: "24h"}); err != nil {
		t.Fatal(err)
	}
	schedule := func(who auth.Principal, after time.Duration) string {
		who.Name, who.Role = "ci", auth.Operator
		state, err := c.Server.InProcessClientFor(who).SubmitRequest(t.Context(), api.OperationRequest{Kind: cluster.RequestPause, At: timeAfter(after)})
		if err != nil {
			t.Fatal(err)
		}
		return state.ID
	}
	withToken := schedule(auth.Principal{Method: auth.MethodToken, Token: "ci"}, time.Hour)
	withCertificate := schedule(auth.Principal{Method: auth.MethodCertificate}, time.Hour)

	revoked, err := client.RevokeToken(t.Context(), "ci")
	if err != nil || len(revoked.Cancelled) != 1 || revoked.Cancelled[0].ID != withToken {
		t.Fatalf("revoke: %+v, %v", revoked, err)
	}
	c.AdvanceClock(time.Hour)
	c.Server.SubmitDueRequests(t.Context())
	if got := c.SubmittedRequests(); len(got) != 1 || got[0].ID != withCertificate {
		t.Errorf("submitted requests: %+v", got)
	}
	actions, err := client.AuditLog(t.Context())
	for _, want := range []string{"create the token ci with the role operator, valid for 24h", "revoke the token ci", "cancel " + withToken} {
		if !slices.ContainsFunc(actions, func(a auth.Action) bool { return a.What == want && a.Result == string(api.Done) }) {
			t.Errorf("the audit log lacks %q: %+v, %v", want, actions, err)
		}
	}
}

func TestRemoteHandler_ThrottlesOnlyInvalidTokens(t *testing.T) {
	c, client := startServer(t, apitest.HealthyCluster())
	valid, err := client.AddToken(t.Context(), api.CreateTokenRequest{Name: "ci", Role: auth.Viewer})
	if err != nil {
		t.Fatal(err)
	}
	handler := c.NetworkHandler()
	call := func(authorization string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "https://db1/v1/me", nil)
		r.Header.Set("Authorization", authorization)
		handler.ServeHTTP(w, r)
		return w
	}
	for range 10 {
		call("Bearer wrong")
	}
	if w := call("Bearer wrong"); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "60" {
		t.Errorf("an invalid token: %d, %v", w.Code, w.Header())
	}
	for authorization, want := range map[string]string{"Bearer " + valid.Token: "viewer", "bearer " + valid.Token: "viewer", "": "192.0.2.1"} {
		if w := call(authorization); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%.7q: %d %s", authorization, w.Code, w.Body)
		}
	}
}
