package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/baton-db/baton/internal/platform/auth"
)

// ErrUnreachable means that no agent responded at the client's address.
var ErrUnreachable = errors.New("the baton agent does not respond")

// permissionError means that the agent's socket exists but the user may not open it.
type permissionError struct{ socket string }

func (f permissionError) Error() string {
	return fmt.Sprintf("only root and, read-only, members of the group %s may access the baton agent on %s: use sudo", ViewerGroup, f.socket)
}

// Is makes a permissionError match ErrUnreachable.
func (f permissionError) Is(err error) bool { return err == ErrUnreachable }

// Client is a client of the agent's API.
type Client struct {
	target   string // socket path or host, for error messages
	baseURL  string // prefix of every request path
	token    string
	sudoUser string // the user who ran sudo
	http     *http.Client

	isUnencrypted bool // True if the connection crosses a network in plain text, so that no token may be sent.
}

// NewClient returns a client for the agent that listens on a unix socket. It does not connect yet.
func NewClient(socket string) *Client {
	var d net.Dialer
	c := &Client{target: socket, baseURL: "http://baton", http: &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return d.DialContext(ctx, "unix", socket) },
	}}}
	if os.Geteuid() == 0 {
		c.sudoUser = os.Getenv("SUDO_USER")
	}
	return c
}

// NewRemoteClient returns a client that reaches an agent over the network. rootCAs has the CA
// certificates to trust; nil selects the system's certificates. clientCerts are the TLS client
// certificates.
func NewRemoteClient(address, token string, rootCAs *x509.CertPool, clientCerts ...tls.Certificate) (*Client, error) {
	at, err := url.Parse(address)
	switch {
	case err != nil || at.Host == "" || at.Scheme != "https" && at.Scheme != "http":
		return nil, fmt.Errorf("invalid agent address %q: use the form https://db1:7482", address)
	case at.User != nil || at.RawQuery != "" || at.Fragment != "":
		return nil, fmt.Errorf("agent address %s has more than a scheme, host and port: use the form https://db1:7482, and put the token in a file", at.Redacted())
	}
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: rootCAs, Certificates: clientCerts}
	return &Client{target: at.Host, baseURL: strings.TrimSuffix(at.String(), "/"), token: token,
		isUnencrypted: at.Scheme == "http" && !auth.IsLoopback(at.Hostname()), http: &http.Client{Transport: t,
			// Do not follow redirects, so that the token is sent only to the given address.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}, nil
}

// NewInProcessClient returns a client for the agent in this process. t passes the requests to the
// agent's handlers.
func NewInProcessClient(t http.RoundTripper) *Client {
	return &Client{target: "this agent", baseURL: "http://baton", http: &http.Client{Transport: t}}
}

// WithToken returns a client that uses the same connections with another token.
func (c *Client) WithToken(token string) *Client {
	other := *c
	other.token = token
	return &other
}

// IsUnencrypted reports whether the connection crosses a network in plain text. The client then
// refuses to send a token.
func (c *Client) IsUnencrypted() bool { return c.isUnencrypted }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// do sends a request and returns the response if its status is 2xx. It returns any other response
// as an *Error.
func (c *Client) do(ctx context.Context, method, path string, body any) (*http.Response, error) {
	if c.token != "" && c.isUnencrypted {
		return nil, &Error{Status: http.StatusForbidden, Message: "the token was not sent: the connection to " + c.target + " is not encrypted",
			Hint: "use https://" + c.target}
	}
	resp, err := c.send(ctx, method, path, body, nil)
	if err != nil || resp.StatusCode < 300 {
		return resp, err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, MaxBody)) // on a read error, show the partial body
	apiErr := &Error{}
	if json.Unmarshal(text, apiErr) != nil || apiErr.Message == "" {
		apiErr = &Error{Message: fmt.Sprintf("the agent responded with %s: %s", resp.Status, strings.TrimSpace(string(text)))}
	}
	apiErr.Status = resp.StatusCode
	return nil, apiErr
}

// send sends a request and returns the response, regardless of its status.
func (c *Client) send(ctx context.Context, method, path string, body any, header http.Header) (*http.Response, error) {
	var in io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, fmt.Errorf("encode %T: %w", body, err)
		}
		in = bytes.NewReader(b)
	}

	req, err := http.NewRequestWithContext(ctx, method, c.baseURL+path, in)
	if err != nil {
		return nil, fmt.Errorf("request %s: %w", path, err)
	}
	for name, values := range header {
		req.Header[name] = values
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.token != "" && !c.isUnencrypted {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.sudoUser != "" {
		req.Header.Set(SudoUserHeader, c.sudoUser)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("request %s: %w", path, ctx.Err())
		}
		if errors.Is(err, fs.ErrPermission) {
			return nil, permissionError{c.target}
		}
		var unknown *tls.CertificateVerificationError
		if errors.As(err, &unknown) {
			return nil, fmt.Errorf("%w on %s with a trusted certificate: %w; pass its CA certificate with --ca", ErrUnreachable,
				c.target, unknown.Err)
		}
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err // drop the placeholder URL that net/http adds
		}
		return nil, fmt.Errorf("%w on %s: %w", ErrUnreachable, c.target, err)
	}

	return resp, nil
}

func get[T any](ctx context.Context, c *Client, path string) (T, error) {
	return requestJSON[T](ctx, c, http.MethodGet, path, nil)
}

func post[T any](ctx context.Context, c *Client, path string, body any) (T, error) {
	return requestJSON[T](ctx, c, http.MethodPost, path, body)
}

func requestJSON[T any](ctx context.Context, c *Client, method, path string, body any) (T, error) {
	var v T
	resp, err := c.do(ctx, method, path, body)
	if err != nil {
		return v, err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&v); err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return v, fmt.Errorf("read the agent's response to %s: %w", path, err)
	}
	return v, nil
}

// CheckResult is the result of a health check, with the reason.
type CheckResult struct {
	OK     bool   `json:"ok"`
	Reason string `json:"reason"`
}

// RunHealthCheck calls a health check of package public, such as /primary.
func (c *Client) RunHealthCheck(ctx context.Context, path string) (CheckResult, error) {
	var result CheckResult
	resp, err := c.send(ctx, http.MethodGet, path, nil, http.Header{"Accept": {"application/json"}})
	if err != nil {
		return result, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, MaxBody))
	if err == nil {
		err = json.Unmarshal(text, &result)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return result, fmt.Errorf("request %s: %w", path, ctx.Err())
	case err != nil || result.Reason == "":
		return result, fmt.Errorf("request %s: the agent responded with %s: %s", path, resp.Status, strings.TrimSpace(string(text)))
	case resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusServiceUnavailable &&
		resp.StatusCode != http.StatusTooManyRequests:
		return result, &Error{Status: resp.StatusCode, Message: result.Reason}
	}
	return result, nil
}

// EventStream is a stream of events from one agent.
type EventStream struct {
	body  io.ReadCloser
	lines *bufio.Scanner
}

// Events opens a stream that contains all events that occur after the call returns. The stream ends
// when ctx is canceled or Close is called.
func (c *Client) Events(ctx context.Context) (*EventStream, error) {
	resp, err := c.do(ctx, http.MethodGet, "/v1/events", nil)
	if err != nil {
		return nil, err
	}
	s := &EventStream{body: resp.Body, lines: bufio.NewScanner(resp.Body)}
	s.lines.Buffer(nil, 1<<20)
	return s, nil
}

// Next waits for an event.
func (s *EventStream) Next() (Event, error) {
	for s.lines.Scan() {
		data, ok := strings.CutPrefix(s.lines.Text(), "data: ")
		if !ok {
			continue
		}
		var e Event
		if err := json.Unmarshal([]byte(data), &e); err != nil {
			return Event{}, fmt.Errorf("read an event from the agent: %w", err)
		}
		return e, nil
	}

	switch err := s.lines.Err(); {
	case errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded):
		return Event{}, fmt.Errorf("read events: %w", err)
	case err != nil:
		return Event{}, fmt.Errorf("read events: %w: %w", ErrUnreachable, err)
	}
	return Event{}, fmt.Errorf("read events: %w: the agent closed the connection", ErrUnreachable)
}

// Close ends the stream.
func (s *EventStream) Close() { _ = s.body.Close() } // The body was only read, so the error from Close is irrelevant.
