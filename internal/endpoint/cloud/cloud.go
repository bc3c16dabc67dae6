// Package cloud implements endpoints that use cloud vendor APIs: DNS names in hosted zones
// (name.go: Route 53, Alibaba Cloud DNS, DNSPod, Cloudflare), and movable IP addresses and routes
// (address.go: AWS, Alibaba Cloud, Tencent Cloud).
//
// Both kinds call the vendor's API (this file and api_VENDOR.go) with credentials from a file or
// from the instance's role (keys.go), and sign requests as the vendor requires (sign.go). The API
// layer knows nothing about names, addresses or primaries, and never retries. No error contains a
// secret, and every error that the vendor documents is translated into a plain explanation
// (api_error.go).
package cloud

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/platform/httpclient"
)

// APIClient holds the URL, HTTP client and credentials for calling a vendor's API.
type APIClient struct {
	// URL overrides the vendor's default URL, for example in a private cloud. It may be empty.
	URL    string
	Client httpclient.Client
	Keys   CredentialsProvider
	// WallClock returns the time that is used in signatures. The default is time.Now.
	WallClock func() time.Time
}

func (a APIClient) now() time.Time {
	if a.WallClock == nil {
		return time.Now()
	}
	return a.WallClock()
}

// baseURL returns the URL that requests are sent to, and the host name to use in their signatures.
func (a APIClient) baseURL(defaultURL string) (base, host string) {
	base = strings.TrimSuffix(defaultURL, "/")
	if a.URL != "" {
		base = strings.TrimSuffix(a.URL, "/")
	}
	_, host, _ = strings.Cut(base, "://")
	return base, host
}

// apiCall is one request to a vendor's API.
type apiCall struct {
	action     string // API action and permission name, such as ec2:AssociateAddress
	defaultURL string // the vendor's URL for this API
	request
	sign func(request, Keys) http.Header
	// parseError extracts the API error from a response body. Some vendors return errors with
	// status 200.
	parseError func([]byte) (apiError, bool)
	decode     func(answer []byte, into any) error
}

// do sends the API request once, with the current credentials, and decodes the response into the
// last argument. If that argument is nil, the response is discarded.
func (a APIClient) do(ctx context.Context, c apiCall, into any) error {
	keys, err := a.Keys.AccessKeys(ctx)
	if err != nil {
		return err
	}
	base, host := a.baseURL(c.defaultURL)
	c.Host = host
	at := base + c.Path
	if c.Query != "" {
		at += "?" + c.Query
	}
	hidden := []string{keys.Secret, keys.Token}
	answer, err := a.Client.Do(ctx, httpclient.Request{Method: c.Method, URL: at, Header: c.sign(c.request, keys),
		Body: c.Body, Secrets: hidden})
	var status *httpclient.StatusError
	if err != nil && !errors.As(err, &status) {
		return fmt.Errorf("%s: %w", c.action, err)
	}
	if status != nil {
		answer = status.Body
	}
	f, bad := c.parseError(answer)
	if status == nil && !bad {
		if into == nil {
			return nil
		}
		if err := c.decode(answer, into); err != nil {
			return fmt.Errorf("%s: unexpected response %q: %w", c.action, httpclient.Excerpt(answer, nil), err)
		}
		return nil
	}

	f.Action, f.Message = c.action, httpclient.Excerpt([]byte(f.Message), hidden)
	if status != nil {
		f.Status, f.retryAfter = status.Status, status.RetryDelay
		if !bad {
			f.Code, f.Message = "", status.BodyExcerpt
		}
	}
	return &f
}

// requireSingleResult returns the single result of a lookup by ID, or an error if there is not
// exactly one.
func requireSingleResult[T any](all []T, err error, what, id string) (one T, _ error) {
	switch {
	case err != nil:
		return one, err
	case len(all) != 1:
		return one, notFoundError(what, id)
	}
	return all[0], nil
}
