package hoststat

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestQueryPrometheus_SendsCredentialsButOmitsThemFromErrors(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "hunter1" || password != "hunter2" {
			t.Errorf("login %q, %q", user, password)
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	at := strings.Replace(s.URL, "://", "://hunter1:hunter2@", 1)
	_, answered := QueryPrometheus(t.Context(), at, "up")
	s.Close()
	_, refused := QueryPrometheus(t.Context(), at, "up")
	for _, err := range []error{answered, refused} {
		if err == nil || strings.Contains(err.Error(), "hunter") || !strings.Contains(err.Error(), s.URL) {
			t.Errorf("got %v, want the server without its login", err)
		}
	}
}
