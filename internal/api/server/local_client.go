package server

import (
	"bytes"
	"io"
	"net/http"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
)

// InProcessClientFor returns an in-process client that calls this server as the given principal.
// The same permissions apply as over the network.
func (s *Server) InProcessClientFor(p auth.Principal) *api.Client {
	return api.NewInProcessClient(inProcessTransport{s.localHandler, p})
}

// inProcessTransport is an http.RoundTripper that calls a handler directly.
type inProcessTransport struct {
	http.Handler // The handler trusts the principal in the request context.
	principal    auth.Principal
}

// RoundTrip implements http.RoundTripper.
func (d inProcessTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	a := responseBuffer{head: http.Header{}, status: http.StatusOK}
	d.ServeHTTP(&a, r.WithContext(auth.WithPrincipal(r.Context(), d.principal)))
	return &http.Response{StatusCode: a.status, Status: http.StatusText(a.status), Header: a.head,
		Body: io.NopCloser(&a.body), Request: r, ContentLength: int64(a.body.Len())}, nil
}

// responseBuffer is an http.ResponseWriter that keeps the response in memory.
type responseBuffer struct {
	head   http.Header
	status int
	body   bytes.Buffer
}

func (a *responseBuffer) Header() http.Header         { return a.head }
func (a *responseBuffer) WriteHeader(status int)      { a.status = status }
func (a *responseBuffer) Write(b []byte) (int, error) { return a.body.Write(b) }
