// Package consul implements an endpoint that publishes the primary in a Consul key, for
// consul-template and for applications that watch the key.
//
// It uses Consul's HTTP key-value API, needs no Consul agent on this host, and registers no
// service. A value of a newer epoch is never overwritten: every write is a check-and-set on the
// ModifyIndex that was read.
package consul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/httpclient"
)

// Options configures an Endpoint.
type Options struct {
	URLs       []string // URLs of the Consul servers, tried in order
	Key        string
	Token      string // ACL token; empty for anonymous access
	Datacenter string // If empty, the datacenter of the contacted Consul server is used.
	Client     httpclient.Client
	Cluster    string // cluster name, stored in the key's value
}

// Endpoint manages one Consul key. It implements endpoint.Endpoint.
type Endpoint struct {
	endpoint.CASEndpoint
	o Options
}

// Open returns an endpoint for a key. It does not connect to Consul.
func Open(name string, o Options) *Endpoint {
	e := &Endpoint{o: o}
	e.CASEndpoint = endpoint.CASEndpoint{Name: name, Key: o.Key, Cluster: o.Cluster, Store: e}
	return e
}

// Read implements endpoint.CompareAndSwapKey. It uses Consul's "consistent" read mode, in which the
// leader first verifies that it is still the leader. A missing key has revision 0.
func (e *Endpoint) Read(ctx context.Context) ([]byte, int64, error) {
	answer, err := e.request(ctx, http.MethodGet, "consistent", nil)
	var status *httpclient.StatusError
	switch {
	case errors.As(err, &status) && status.Status == http.StatusNotFound:
		return nil, 0, nil
	case err != nil:
		return nil, 0, err
	}

	var entries []struct {
		ModifyIndex int64
		Value       []byte // Consul sends the value in base64, or null if it is empty
	}
	if err := json.Unmarshal(answer, &entries); err != nil || len(entries) != 1 {
		return nil, 0, fmt.Errorf("unexpected response %q from Consul: expected exactly one key-value entry", httpclient.Excerpt(answer, nil))
	}
	return append([]byte{}, entries[0].Value...), entries[0].ModifyIndex, nil
}

// CompareAndSwap implements endpoint.CompareAndSwapKey.
func (e *Endpoint) CompareAndSwap(ctx context.Context, text []byte, revision int64) (bool, error) {
	answer, err := e.request(ctx, http.MethodPut, "cas="+strconv.FormatInt(revision, 10), text)
	if err != nil {
		return false, err
	}
	switch string(answer) {
	case "true", "true\n":
		return true, nil
	case "false", "false\n":
		return false, nil
	}
	return false, fmt.Errorf("unexpected response %q to a write: expected true or false", httpclient.Excerpt(answer, nil))
}

// request sends a request for the key to each server in turn. It skips servers that are unreachable
// or have no leader (status 500). Retrying a write on the next server is safe, because the
// check-and-set succeeds only once.
func (e *Endpoint) request(ctx context.Context, method, query string, body []byte) ([]byte, error) {
	header := http.Header{}
	if e.o.Token != "" {
		header.Set("X-Consul-Token", e.o.Token)
	}
	if e.o.Datacenter != "" {
		query += "&dc=" + url.QueryEscape(e.o.Datacenter)
	}
	var answer []byte
	err := endpoint.TryEachServer(ctx, e.o.URLs, func(ctx context.Context, server string) (err error) {
		at := strings.TrimSuffix(server, "/") + "/v1/kv/" +
			(&url.URL{Path: strings.TrimPrefix(e.o.Key, "/")}).EscapedPath() + "?" + query
		answer, err = e.o.Client.Do(ctx, httpclient.Request{Method: method, URL: at, Header: header,
			Body: body, Secrets: []string{e.o.Token}})
		return err
	}, func(err error) bool {
		var status *httpclient.StatusError
		return errors.As(err, &status) && status.Status < http.StatusInternalServerError
	})
	return answer, err
}
