// Package webhook implements an endpoint that announces the primary through HTTP requests, for
// example to a configuration service, a proxy's control plane, or a script behind a web server.
//
// It signs its requests, follows no redirect to another host, and never reveals the secret. Observe
// reads the current target from a separate, optional URL. Without that URL the target is unknown,
// and Observe returns endpoint.ErrUnobservable. It never assumes that the receiver still has what
// was sent.
package webhook

import (
	"context"
	"fmt"
	"net/http"
	"net/textproto"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/httpclient"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// Options configures an Endpoint. URLs, bodies and header values are templates of package tmpl.
type Options struct {
	Requests []Request      // the requests are sent in order, until one fails
	Headers  []string       // headers for every request, each as "Name: value"
	Observe  ObserveOptions // how to query the current target; zero if that is not possible
	Secret   string
	// Sign adds a signature (httpclient.Signature) to every request, if a secret is set.
	Sign    bool
	Cluster string
	Servers []tmpl.Server // the servers of all data nodes
	Client  httpclient.Client
	Now     func() time.Time // wall clock for signature timestamps
}

// Request configures one HTTP request of a webhook.
type Request struct {
	URL    string
	Method string
	Body   string
	Expect string // regular expression that the response must match; if empty, any 2xx is accepted
}

// Endpoint manages one webhook. It implements endpoint.Endpoint.
type Endpoint struct {
	o        Options
	requests []requestTemplate
	headers  []headerTemplate
	observer *observer

	mu    sync.Mutex
	guard endpoint.EpochGuard
	// mustResendReplicas is true if the last Observe call could not read the list of replicas, and
	// hasJustSent is true if the requests were sent since the last DoPeriodicWork call.
	mustResendReplicas, hasJustSent atomic.Bool
}

type requestTemplate struct {
	method    string
	url, body tmpl.Template
	expect    *regexp.Regexp
}

type headerTemplate struct {
	name  string
	value tmpl.Template
}

// Open parses the templates and returns an endpoint for the webhook. It sends no request.
func Open(name string, o Options) (*Endpoint, error) {
	e := &Endpoint{guard: endpoint.EpochGuard{Endpoint: name}, o: o}
	for i, r := range o.Requests {
		url, err := tmpl.Parse(r.URL, o.Secret)
		if err != nil {
			return nil, fmt.Errorf("parse the URL of request %d: %w", i+1, err)
		}
		body, err := tmpl.Parse(r.Body, o.Secret)
		if err != nil {
			return nil, fmt.Errorf("parse the body of request %d: %w", i+1, err)
		}
		expect, err := regexp.Compile(r.Expect)
		if err != nil {
			return nil, fmt.Errorf("compile the expect pattern of request %d: %w", i+1, err)
		}
		e.requests = append(e.requests, requestTemplate{r.Method, url, body, expect})
	}

	for _, h := range o.Headers {
		name, value, err := SplitHeader(h)
		if err != nil {
			return nil, err
		}
		text, err := tmpl.Parse(value, o.Secret)
		if err != nil {
			return nil, fmt.Errorf("parse the header %s: %w", name, err)
		}
		e.headers = append(e.headers, headerTemplate{name, text})
	}

	var err error
	e.observer, err = newObserver(o)
	return e, err
}

// SplitHeader splits "Name: value" into the canonical header name and the value.
func SplitHeader(text string) (name, value string, err error) {
	name, value, ok := strings.Cut(text, ":")
	if !ok || name == "" || strings.ContainsAny(name, " \t\r\n") {
		return "", "", fmt.Errorf("%q is not a valid header: write it as Name: value", text)
	}
	return textproto.CanonicalMIMEHeaderKey(name), strings.TrimSpace(value), nil
}

// Set implements endpoint.Endpoint. It sends nothing if the observe URL shows that the receiving
// server already has the target. If the target cannot be observed, Set always sends the requests.
func (e *Endpoint) Set(ctx context.Context, target endpoint.Target) error {
	e.mu.Lock()
	err := e.guard.CheckEpoch(ctx, target.Epoch)
	e.mu.Unlock()
	if err != nil {
		return err
	}
	if e.observer != nil {
		have, err := e.Observe(ctx)
		switch {
		case endpoint.RetryAfter(err) > 0:
			return err
		case err != nil: // ignore the Observe error, because sending the requests may fix it
		case have.Epoch > target.Epoch:
			return &endpoint.StaleEpochError{Endpoint: e.guard.Endpoint, Requested: target.Epoch, Known: have.Epoch}
		case have.HasSameNode(target) && (have.Epoch == target.Epoch || have.Epoch == 0) && have.Replicas.Satisfies(target.Replicas):
			return nil
		default:
			target = target.WithReplicaSequenceAbove(have)
		}
	}
	return e.sendAll(ctx, target)
}

// DoPeriodicWork implements endpoint.PeriodicMaintainer. If the observe URL returns only the
// primary, the list of replicas cannot be verified. Maintain then sends the requests again, because
// an earlier request may have been lost or delayed.
func (e *Endpoint) DoPeriodicWork(ctx context.Context, target endpoint.Target) error {
	if e.hasJustSent.Swap(false) || !target.Replicas.IsPublished() || !e.mustResendReplicas.Load() {
		return nil
	}
	defer e.hasJustSent.Store(false)
	return e.sendAll(ctx, target)
}

// sendAll sends the requests in order, until one fails.
func (e *Endpoint) sendAll(ctx context.Context, target endpoint.Target) error {
	e.hasJustSent.Store(false)
	data, err := endpoint.NewTemplateData(e.o.Cluster, target, e.o.Servers)
	if err != nil {
		return err
	}
	for i, r := range e.requests {
		if err := e.send(ctx, r, data); err != nil {
			if len(e.requests) > 1 {
				return fmt.Errorf("request %d of %d: %w", i+1, len(e.requests), err)
			}
			return err
		}
	}

	e.hasJustSent.Store(true)
	return nil
}

func (e *Endpoint) send(ctx context.Context, r requestTemplate, d tmpl.Data) error {
	body, err := r.body.Render(d)
	if err != nil {
		return fmt.Errorf("render the request body: %w", err)
	}
	answer, err := e.doRequest(ctx, r.method, r.url, []byte(body), d)
	if err != nil {
		return err
	}
	if !r.expect.Match(answer) {
		return fmt.Errorf("the response %q does not match the expected pattern (%s)", httpclient.Excerpt(answer, e.secretsToRedact()), r.expect)
	}
	return nil
}

func (e *Endpoint) secretsToRedact() []string { return []string{e.o.Secret} }

// doRequest sends one request with all configured headers and the signature.
func (e *Endpoint) doRequest(ctx context.Context, method string, urlTemplate tmpl.Template, body []byte,
	d tmpl.Data) ([]byte, error) {
	url, err := urlTemplate.Render(d)
	if err != nil {
		return nil, fmt.Errorf("render the request URL: %w", err)
	}
	h := http.Header{}
	for _, x := range e.headers {
		value, err := x.value.Render(d)
		if err != nil {
			return nil, fmt.Errorf("render the request header %s: %w", x.name, err)
		}
		h.Set(x.name, value)
	}

	if e.o.Sign && e.o.Secret != "" {
		now := strconv.FormatInt(e.o.Now().Unix(), 10)
		h.Set(httpclient.HeaderTime, now)
		h.Set(httpclient.HeaderSignature, httpclient.Signature(e.o.Secret, now, body))
	}
	return e.o.Client.Do(ctx, httpclient.Request{Method: method, URL: url, Header: h, Body: body, Secrets: e.secretsToRedact()})
}
