package httpclient_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/httpclient"
)

const secret = "tok/en+1"

func post(t *testing.T, url string) ([]byte, error) {
	t.Helper()
	return httpclient.Client{}.Do(t.Context(), httpclient.Request{Method: http.MethodPost,
		URL: url + "/hook?access_token=tok%2Fen%2B1", Body: []byte("{}"), Secrets: []string{secret}})
}

// startServer starts a test server with handler h and returns its URL.
func startServer(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func TestDo_ReportsErrorStatus(t *testing.T) {
	requests := 0
	other := startServer(t, func(http.ResponseWriter, *http.Request) { requests++ })
	for name, tt := range map[string]struct {
		answer      http.HandlerFunc
		wantInError []string
		after       time.Duration
	}{
		"401": {func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "the token "+secret+"\nis unknown, tok%2Fen%2B1", http.StatusUnauthorized)
		},
			[]string{"returned 401 Unauthorized: the token (secret) is unknown, (secret)"}, 0},
		"429": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "7")
			w.WriteHeader(http.StatusTooManyRequests)
		}, []string{"429 Too Many Requests", "retry after 7s"}, 7 * time.Second},
		"429 with a date": {func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", "Fri, 20 Nov 2026 10:00:00 GMT")
			w.Header().Set("Retry-After", "Fri, 20 Nov 2026 10:00:30 GMT")
			w.WriteHeader(http.StatusTooManyRequests)
		}, []string{"retry after 30s"}, 30 * time.Second},
		"500 with a long page": {func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, strings.Repeat("ä", 5000), http.StatusInternalServerError)
		}, []string{"500 Internal Server Error: ä", "ä…"}, 0},
		"a redirect to another host": {func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, other, http.StatusTemporaryRedirect)
		}, []string{"307 Temporary Redirect: the redirect to " + other + " was not followed"}, 0},
		"a redirect that would change POST to GET": {func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}, []string{"302 Found: the redirect to http://127.0.0.1:", "was not followed"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := post(t, startServer(t, tt.answer))
			var status *httpclient.StatusError
			if !errors.As(err, &status) || status.RetryAfter() != tt.after {
				t.Fatalf("got %v, after %s", err, tt.after)
			}
			for _, s := range tt.wantInError {
				if !strings.Contains(err.Error(), s) {
					t.Errorf("%q does not contain %q", err, s)
				}
			}
			if len(err.Error()) > 500 || strings.Contains(err.Error(), "en+1") || strings.Contains(err.Error(), "hook") {
				t.Errorf("the error is too long or contains a secret: %s", err)
			}
		})
	}

	if requests != 0 {
		t.Errorf("the other host received %d requests", requests)
	}
}

func TestDo_FollowsRedirectOnSameHost(t *testing.T) {
	at := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hook" {
			http.Redirect(w, r, "/moved", http.StatusPermanentRedirect)
			return
		}
		fmt.Fprint(w, r.Method, r.URL.Path, r.ContentLength)
	})
	if got, err := post(t, at); err != nil || string(got) != "POST/moved2" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestDo_ErrorsContainNoSecrets(t *testing.T) {
	gone := httptest.NewServer(nil)
	gone.Close()
	for _, url := range []string{gone.URL, "ftp://x", "http://a b/", "http://[::1"} {
		if _, err := post(t, url); err == nil || strings.Contains(err.Error(), "access_token") ||
			strings.Contains(err.Error(), "en+1") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestDo_HonorsContextDeadline(t *testing.T) {
	at := startServer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	if _, err := (httpclient.Client{}).Do(ctx, httpclient.Request{Method: http.MethodGet, URL: at}); !errors.Is(
		err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
