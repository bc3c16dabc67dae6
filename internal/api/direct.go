package api

import (
	"bytes"
	"io"
	"net/http"

	"github.com/baton-db/baton/internal/platform/auth"
)

// As returns a client that asks this very server as somebody. What it may not do is refused
// as it would be over the network.
func (s *Server) As(p auth.Principal) *Client {
	return &Client{where: "this agent", base: "http://baton", http: &http.Client{Transport: direct{s.inside, p}}}
}

// direct is a round trip without a network.
type direct struct {
	http.Handler // which believes what the context says of who asks
	who          auth.Principal
}

// RoundTrip implements http.RoundTripper.
func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r.Body = http.NoBody
	}
	a := answered{head: http.Header{}, status: http.StatusOK}
	d.ServeHTTP(&a, r.WithContext(auth.WithPrincipal(r.Context(), d.who)))
	return &http.Response{StatusCode: a.status, Status: http.StatusText(a.status), Header: a.head,
		Body: io.NopCloser(&a.body), Request: r, ContentLength: int64(a.body.Len())}, nil
}

// answered is an answer that is kept.
type answered struct {
	head   http.Header
	status int
	body   bytes.Buffer
}

func (a *answered) Header() http.Header         { return a.head }
func (a *answered) WriteHeader(status int)      { a.status = status }
func (a *answered) Write(b []byte) (int, error) { return a.body.Write(b) }
