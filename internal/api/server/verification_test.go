package server_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestVerification_OnlyOperatorsStartItAndSeeKeys(t *testing.T) {
	c, _ := startServer(t, apitest.HealthyCluster())
	for _, tt := range []struct {
		role    auth.Role
		method  string
		status  int
		hasKeys bool
	}{
		{auth.Anonymous, http.MethodGet, http.StatusUnauthorized, false},
		{auth.Viewer, http.MethodGet, http.StatusOK, false},
		{auth.Viewer, http.MethodPost, http.StatusForbidden, false},
		{auth.Viewer, http.MethodDelete, http.StatusForbidden, false},
		{auth.Operator, http.MethodGet, http.StatusOK, true},
	} {
		w := httptest.NewRecorder()
		c.Server.RemoteHandler(func(*http.Request) (auth.Principal, error) { return auth.Principal{Name: "bob", Role: tt.role}, nil }).
			ServeHTTP(w, httptest.NewRequest(tt.method, "/v1/verify", strings.NewReader("{}")))
		if w.Code != tt.status || strings.Contains(w.Body.String(), apitest.DifferingKey) != tt.hasKeys {
			t.Errorf("%+v: got %d %s", tt, w.Code, w.Body)
		}
	}
}
