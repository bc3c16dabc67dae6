// Package httpclient sends single HTTP requests to servers outside the cluster, such as the API of
// a configuration store, a webhook or a chat bot.
//
// It keeps no connections or goroutines after a call, and it never retries. Error messages never
// contain secrets, which such URLs often carry in the path or query. A request is never redirected
// to another host.
package httpclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Request describes one HTTP request.
type Request struct {
	Method string
	URL    string
	Header http.Header
	Body   []byte
	// Secrets are strings that are removed from all error messages, including text from the server.
	Secrets []string
}

// Client sends HTTP requests. The zero value trusts the host's CAs.
type Client struct {
	TLS *tls.Config
	// NoProxy ignores the proxy that is configured in the environment.
	NoProxy bool
	// If NoRedirects is true, a redirect response is returned to the caller instead of being
	// followed.
	NoRedirects bool
	// Transport, if not nil, replaces the network. Simulations with a virtual clock use it.
	Transport http.RoundTripper
}

// MaxResponseBytes limits how much of a response body is read.
const MaxResponseBytes = 1 << 20

// Do sends the request and returns the response body. A status other than 2xx is returned as a
// *StatusError.
func (c Client) Do(ctx context.Context, q Request) ([]byte, error) {
	_, body, err := c.DoWithStatus(ctx, q)
	return body, err
}

// DoWithStatus is like Do, but also returns the status. The status is 0 if there is no complete
// response.
func (c Client) DoWithStatus(ctx context.Context, q Request) (status int, body []byte, err error) {
	host, err := schemeAndHost(q.URL)
	if err != nil {
		return 0, nil, err
	}
	request, err := http.NewRequestWithContext(ctx, q.Method, q.URL, bytes.NewReader(q.Body))
	if err != nil {
		return 0, nil, fmt.Errorf("request to %s: %w", host, stripURLFromError(err))
	}
	for name, values := range q.Header {
		request.Header[name] = values
	}
	if h := q.Header.Get("Host"); h != "" {
		request.Host = h
	}

	// Use a new connection for each call, because an idle connection that has died unnoticed would
	// make the next call time out.
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.TLS,
		DisableKeepAlives: true, ForceAttemptHTTP2: true}
	if c.NoProxy {
		transport.Proxy = nil
	}
	client := http.Client{Transport: transport, CheckRedirect: checkRedirect}
	if c.Transport != nil {
		client.Transport = c.Transport
	}
	if c.NoRedirects {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, nil, fmt.Errorf("request to %s: %w", host, &redactedError{stripURLFromError(err), q.Secrets})
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, MaxResponseBytes))
	if err != nil {
		return 0, nil, fmt.Errorf("read the response from %s: %w", host, &redactedError{err, q.Secrets})
	}
	if response.StatusCode/100 != 2 {
		return response.StatusCode, nil, &StatusError{Host: host, Status: response.StatusCode, BodyExcerpt: Excerpt(answer, q.Secrets), Body: answer,
			RetryDelay: parseRetryAfter(response.Header), RedirectTarget: redirectTarget(response)}
	}
	return response.StatusCode, answer, nil
}

// schemeAndHost returns the part of a URL that is safe to show. The rest may contain a token.
func schemeAndHost(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", errors.New("the address is not a valid http:// or https:// URL")
	}
	return u.Scheme + "://" + u.Host, nil
}

// stripURLFromError removes the URL from an error of net/http.
func stripURLFromError(err error) error {
	if u := (*url.Error)(nil); errors.As(err, &u) {
		return u.Err
	}
	return err
}

// checkRedirect allows a redirect only if the host, scheme and method stay the same. A POST must
// not become a GET, because a successful GET would not show that the POST took effect.
func checkRedirect(next *http.Request, before []*http.Request) error {
	first := before[0]
	if len(before) > 3 || next.URL.Host != first.URL.Host ||
		next.URL.Scheme != first.URL.Scheme || next.Method != first.Method {
		return http.ErrUseLastResponse
	}
	return nil
}

// redirectTarget returns the scheme and host to which a response redirects, or "" if it is not a
// redirect.
func redirectTarget(r *http.Response) string {
	to, err := r.Location()
	if err != nil || r.StatusCode/100 != 3 {
		return ""
	}
	return to.Scheme + "://" + to.Host
}

// StatusError is a response with a status other than 2xx.
type StatusError struct {
	Host        string
	Status      int
	BodyExcerpt string // start of the body, without secrets
	Body        []byte // raw body for parsing; it may contain a secret
	// RetryDelay is the delay from the Retry-After header, or 0 if there is none.
	RetryDelay time.Duration
	// RedirectTarget is the target of a redirect that was not followed.
	RedirectTarget string
}

func (e *StatusError) Error() string {
	text := fmt.Sprintf("%s returned %d %s", e.Host, e.Status, http.StatusText(e.Status))
	if e.RedirectTarget != "" {
		return text + ": the redirect to " + e.RedirectTarget + " was not followed"
	}
	if e.BodyExcerpt != "" {
		text += ": " + e.BodyExcerpt
	}
	if e.RetryDelay > 0 {
		text += fmt.Sprintf(" (retry after %s)", e.RetryDelay)
	}
	return text
}

// RetryAfter returns how long the server asks the client to wait before a retry. It is one
// second for status 429 without a Retry-After header.
func (e *StatusError) RetryAfter() time.Duration {
	if e.RetryDelay == 0 && e.Status == http.StatusTooManyRequests {
		return time.Second
	}
	return e.RetryDelay
}

// parseRetryAfter parses the Retry-After header (RFC 9110, section 10.2.3). A date is measured from
// the server's Date header, so that clock skew does not matter.
func parseRetryAfter(h http.Header) time.Duration {
	value := h.Get("Retry-After")
	if s, err := strconv.Atoi(value); err == nil && s > 0 {
		return time.Duration(min(s, 1<<20)) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	from, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		return 0
	}
	return max(until.Sub(from), 0)
}

// Excerpt returns the start of an external text on a single line, with the secrets removed.
func Excerpt(b []byte, secrets []string) string {
	const maxLen = 200
	text := RedactSecrets(strings.Join(strings.Fields(strings.ToValidUTF8(string(b), "?")), " "), secrets)
	if len(text) > maxLen {
		text = strings.ToValidUTF8(text[:maxLen], "") + "…"
	}
	return text
}

// RedactSecrets replaces the secrets in text, including their URL-encoded forms.
func RedactSecrets(text string, secrets []string) string {
	for _, h := range secrets {
		if h == "" {
			continue
		}
		for _, form := range []string{h, url.QueryEscape(h), url.PathEscape(h)} {
			text = strings.ReplaceAll(text, form, "(secret)")
		}
	}
	return text
}

// redactedError wraps an error and removes secrets from its message.
type redactedError struct {
	err     error
	secrets []string
}

func (h *redactedError) Error() string { return RedactSecrets(h.err.Error(), h.secrets) }
func (h *redactedError) Unwrap() error { return h.err }
