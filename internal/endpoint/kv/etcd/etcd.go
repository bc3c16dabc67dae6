// Package etcd implements an endpoint that publishes the primary in a key of an external etcd, for
// applications and templates that watch the key.
//
// This etcd is not the cluster's own store (package store), and Baton bases no decision on it. A
// value of a newer epoch is never overwritten, regardless of which node wrote it, because the
// comparison and the write are one transaction.
package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/baton-db/baton/internal/endpoint"
)

// Options configures an Endpoint.
type Options struct {
	URLs     []string
	Key      string
	User     string
	Password string
	TLS      *tls.Config // nil disables TLS
	Cluster  string      // cluster name, stored in the key's value
	// CallTimeout is the approximate time limit of one call. A connection that does not respond
	// within this time is reopened.
	CallTimeout time.Duration
}

// Endpoint manages one etcd key. It implements endpoint.Endpoint.
type Endpoint struct {
	endpoint.CASEndpoint
	o Options

	mu     sync.Mutex
	client *clientv3.Client // the etcd client is created on first use
}

// Open returns an endpoint for a key. It does not connect to etcd.
func Open(name string, o Options) *Endpoint {
	e := &Endpoint{o: o}
	e.CASEndpoint = endpoint.CASEndpoint{Name: name, Key: o.Key, Cluster: o.Cluster, Store: e}
	return e
}

// getClient returns the etcd client and creates it on first use. If a user is configured, creating
// the client sends one request to etcd, to get an auth token.
func (e *Endpoint) getClient(ctx context.Context) (*clientv3.Client, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.client != nil {
		return e.client, nil
	}
	wait := e.o.CallTimeout
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end))
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: e.o.URLs, TLS: e.o.TLS, Username: e.o.User, Password: e.o.Password,
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: max(e.o.CallTimeout, time.Second),
		DialTimeout: max(wait, time.Millisecond), // this timeout limits the request for an auth token
		Logger:      zap.NewNop(),
	})
	if err != nil {
		return nil, fmt.Errorf("log in to etcd as %q: %w", e.o.User, err)
	}
	e.client = client
	return client, nil
}

// Close closes the connections to etcd.
func (e *Endpoint) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.client == nil {
		return nil
	}
	if err := e.client.Close(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("endpoint %s: close the connection to etcd: %w", e.Name, err)
	}
	return nil
}

// Read implements endpoint.CompareAndSwapKey. A missing key has revision 0.
func (e *Endpoint) Read(ctx context.Context) ([]byte, int64, error) {
	client, err := e.getClient(ctx)
	if err != nil {
		return nil, 0, err
	}
	got, err := client.Get(ctx, e.o.Key)
	if err != nil || len(got.Kvs) == 0 {
		return nil, 0, err
	}
	return append([]byte{}, got.Kvs[0].Value...), got.Kvs[0].ModRevision, nil
}

// CompareAndSwap implements endpoint.CompareAndSwapKey.
func (e *Endpoint) CompareAndSwap(ctx context.Context, text []byte, revision int64) (bool, error) {
	client, err := e.getClient(ctx)
	if err != nil {
		return false, err
	}
	done, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(e.o.Key), "=", revision)).
		Then(clientv3.OpPut(e.o.Key, string(text))).Commit()
	if err != nil {
		return false, err
	}
	return done.Succeeded, nil
}
