package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"strings"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/httpclient"
	"github.com/baton-db/baton/internal/platform/jsonpointer"
	"github.com/baton-db/baton/internal/platform/tmpl"
)

// ObserveOptions configures the URL that returns the current primary, and where to find the primary
// in the response. At most one of JSON and Match may be set. If neither is set, the whole response
// is used.
type ObserveOptions struct {
	URL string
	// JSON is a JSON pointer into the response (RFC 6901), such as /data/value.
	JSON string
	// Match is a regular expression with one group, which captures the text that names the primary.
	Match string
}

// observer is the parsed form of ObserveOptions.
type observer struct {
	url         tmpl.Template
	jsonPointer string
	match       *regexp.Regexp
}

func newObserver(o Options) (*observer, error) {
	if o.Observe.URL == "" {
		return nil, nil
	}
	url, err := tmpl.Parse(o.Observe.URL, o.Secret)
	if err != nil {
		return nil, fmt.Errorf("parse the URL in observe.url: %w", err)
	}
	l := &observer{url: url, jsonPointer: o.Observe.JSON}
	if o.Observe.Match != "" {
		if l.match, err = regexp.Compile(o.Observe.Match); err != nil {
			return nil, fmt.Errorf("compile the pattern in observe.match: %w", err)
		}
	}
	return l, nil
}

// Observe implements endpoint.Endpoint by requesting the observe URL. Status 404 means an empty
// target. A response that names no node of this cluster results in endpoint.ErrUnmanagedTarget.
func (e *Endpoint) Observe(ctx context.Context) (endpoint.Target, error) {
	if e.observer == nil {
		return endpoint.Target{}, endpoint.ErrUnobservable
	}
	answer, err := e.doRequest(ctx, http.MethodGet, e.observer.url, nil, tmpl.Data{Cluster: e.o.Cluster})
	var status *httpclient.StatusError
	switch {
	case errors.As(err, &status) && status.Status == http.StatusNotFound:
		return endpoint.Target{}, nil
	case err != nil:
		return endpoint.Target{}, err
	}

	value, err := e.observer.extractPrimary(answer)
	if err != nil {
		return endpoint.Target{}, fmt.Errorf("unexpected response %q: %w: %w",
			httpclient.Excerpt(answer, e.secretsToRedact()), err, endpoint.ErrUnmanagedTarget)
	}
	target, err := e.parseTarget(value)
	target.ReplicasUnobservable = !target.Replicas.IsPublished()
	e.mustResendReplicas.Store(target.ReplicasUnobservable)
	return target, err
}

// extractPrimary returns the text in a response that names the primary.
func (l *observer) extractPrimary(answer []byte) (string, error) {
	switch {
	case l.match != nil:
		found := l.match.FindSubmatch(answer)
		if found == nil {
			return "", fmt.Errorf("no match for the pattern %s", l.match)
		}
		return string(found[1]), nil
	case l.jsonPointer != "":
		return jsonpointer.Resolve(answer, l.jsonPointer)
	}
	return strings.TrimSpace(string(answer)), nil
}

// parseTarget returns the node that text identifies. text is Baton's own JSON value, a node name,
// or a node's address with or without the port.
func (e *Endpoint) parseTarget(text string) (endpoint.Target, error) {
	var v endpoint.TargetDocument
	if err := json.Unmarshal([]byte(text), &v); err == nil && v.Cluster == e.o.Cluster {
		return v.Target(), nil
	}
	if text == "" {
		return endpoint.Target{}, nil
	}
	address, port := text, 0
	if p, err := netip.ParseAddrPort(text); err == nil {
		address, port = p.Addr().String(), int(p.Port())
	}
	for _, s := range e.o.Servers {
		if string(s.Node) == text || s.Address.String() == address && (port == 0 || port == s.Port) {
			return endpoint.Target{Node: s.Node, Addresses: []netip.Addr{s.Address}, Port: s.Port}, nil
		}
	}
	return endpoint.Target{}, fmt.Errorf("the response names %q, which is not a node of this cluster: %w",
		httpclient.Excerpt([]byte(text), e.secretsToRedact()), endpoint.ErrUnmanagedTarget)
}
