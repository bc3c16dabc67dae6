// Package cloud leads clients by what a cloud vendor offers for it: names in zones that
// it serves (name.go: Route 53, Alibaba Cloud DNS, DNSPod, Cloudflare), and addresses and
// routes that it sends to one host or another (address.go: AWS, Alibaba Cloud, Tencent Cloud).
//
// Both ask the vendor's API (this file and api_VENDOR.go) with the keys of a file or of the
// instance's role (keys.go), under the signature that the vendor wants (sign.go). The part
// that asks knows nothing of names, addresses or primaries, and asks nothing twice. The rule:
// no error shows a secret, and every error that the vendor documents says in plain words what
// is to be done about it (fault.go).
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

// Access is how a vendor is reached, and as whom.
type Access struct {
	// URL takes the place of the vendor's own, as in a private cloud; empty: that.
	URL    string
	Client httpclient.Client
	Keys   Keyring
	// Wall reads the wall clock, which signatures go by; nil: time.Now.
	Wall func() time.Time
}

func (a Access) now() time.Time {
	if a.Wall == nil {
		return time.Now()
	}
	return a.Wall()
}

// base is where requests go, and the host that they are signed for.
func (a Access) base(own string) (base, host string) {
	base = strings.TrimSuffix(own, "/")
	if a.URL != "" {
		base = strings.TrimSuffix(a.URL, "/")
	}
	_, host, _ = strings.Cut(base, "://")
	return base, host
}

// call is one question to a vendor's API.
type call struct {
	what string // was asked for, as its permission is called, such as ec2:AssociateAddress
	own  string // where the vendor has that API
	request
	sign func(request, Keys) http.Header
	// said reads the error that an answer holds, which some vendors give with status 200.
	said func([]byte) (fault, bool)
	read func(answer []byte, into any) error
}

// ask asks it once, with the keys that are good now. into is nil where the answer does not
// matter.
func (a Access) ask(ctx context.Context, c call, into any) error {
	keys, err := a.Keys.Keys(ctx)
	if err != nil {
		return err
	}
	base, host := a.base(c.own)
	c.Host = host
	at := base + c.Path
	if c.Query != "" {
		at += "?" + c.Query
	}
	hidden := []string{keys.Secret, keys.Token}
	answer, err := a.Client.Do(ctx, httpclient.Request{Method: c.Method, URL: at, Header: c.sign(c.request, keys),
		Body: c.Body, Hidden: hidden})
	var status *httpclient.StatusError
	if err != nil && !errors.As(err, &status) {
		return fmt.Errorf("%s: %w", c.what, err)
	}
	if status != nil {
		answer = status.Answer
	}
	f, bad := c.said(answer)
	if status == nil && !bad {
		if into == nil {
			return nil
		}
		if err := c.read(answer, into); err != nil {
			return fmt.Errorf("%s: the answer %q is not as documented: %w", c.what, httpclient.Excerpt(answer, nil), err)
		}
		return nil
	}

	f.Action, f.Message = c.what, httpclient.Excerpt([]byte(f.Message), hidden)
	if status != nil {
		f.Status, f.after = status.Status, status.After
		if !bad {
			f.Code, f.Message = "", status.Said
		}
	}
	return &f
}

// only is the one thing that was asked for by its ID.
func only[T any](all []T, err error, what, id string) (one T, _ error) {
	switch {
	case err != nil:
		return one, err
	case len(all) != 1:
		return one, missing(what, id)
	}
	return all[0], nil
}
