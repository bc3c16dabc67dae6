package api

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// headerRecorder is a fake transport that responds to every request and records the Authorization
// headers.
type headerRecorder struct{ sent []string }

func (h *headerRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h.sent = append(h.sent, r.Header.Values("Authorization")...)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"ok": true, "reason": "well"}`))}, nil
}

func TestRemoteClient_SendsNoTokenInPlainText(t *testing.T) {
	for address, sends := range map[string]bool{
		"https://db1.invalid:7482": true, "http://127.0.0.1:7482": true, "http://localhost:7482": true, "http://[::1]:7482": true,
		"http://db1.invalid:7482": false, "HTTP://192.0.2.1:7482": false, "http://127.0.0.1.invalid": false,
	} {
		c, err := NewRemoteClient(address, "token", nil)
		if err != nil {
			t.Fatal(err)
		}
		recorder := &headerRecorder{}
		c.http.Transport = recorder
		if _, err := c.Status(t.Context()); (err == nil) != sends {
			t.Errorf("%s: status: %v", address, err)
		}
		if _, err := c.RunHealthCheck(t.Context(), "/health"); err != nil {
			t.Errorf("%s: a health check needs no token: %v", address, err)
		}
		if (len(recorder.sent) > 0) != sends {
			t.Errorf("%s: sent %q", address, recorder.sent)
		}
	}
}
