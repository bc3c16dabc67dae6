package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/baton-db/baton/internal/core/cluster"
)

// DialOptions configures the connection to an external etcd.
type DialOptions struct {
	Endpoints []string    // etcd client URLs; the first one is preferred
	TLS       *tls.Config // nil disables TLS
	// User and Password are the credentials for etcd authentication. Leave them empty if etcd
	// requires none or authenticates by client certificate.
	User, Password string
	// Dialer connects to a host and port. If it is nil, the default dialer is used.
	Dialer func(ctx context.Context, address string) (net.Conn, error)
	// WatchIdleTimeout is how long a watch may receive nothing, not even a response to a progress
	// request, before it moves to the next endpoint. Zero means 1 s. Half the lease duration is a
	// good value.
	WatchIdleTimeout time.Duration
}

// Etcd implements Backend with the etcd client. It has a separate client for each endpoint and uses
// one client at a time. A shared client would spread calls over all endpoints, so with three
// endpoints every third call would still go to a frozen host.
type Etcd struct {
	endpoints        []endpointClient
	currentEndpoint  atomic.Uint32 // index of the endpoint in use, modulo the number of endpoints
	isEmbedded       bool          // true if the etcd member runs in this process
	watchIdleTimeout time.Duration
	probeMember      func(ctx context.Context, m Member) error
}

type endpointClient struct {
	client *clientv3.Client
	url    string
	auth   *tokenAuth // nil if no etcd user and password are configured
}

// Dial returns a backend for an external etcd. It does not wait for a connection, so an endpoint
// that is down causes an error only when it is used.
func Dial(o DialOptions) (*Etcd, error) {
	if len(o.Endpoints) == 0 {
		return nil, errors.New("connect to the store: no etcd endpoints are configured")
	}
	e := &Etcd{watchIdleTimeout: cmp.Or(o.WatchIdleTimeout, time.Second)}
	for _, url := range o.Endpoints {
		cfg := clientv3.Config{
			Endpoints: []string{url},
			TLS:       o.TLS,
			// 10 s is the shortest keepalive interval that gRPC allows. Call deadlines and
			// WatchIdleTimeout detect a dead endpoint sooner.
			DialKeepAliveTime:    10 * time.Second,
			DialKeepAliveTimeout: 3 * time.Second,
			MaxUnaryRetries:      1, // callWithRetry does the retries, at another endpoint
			DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{
				// An endpoint that has recovered is used again within one second.
				Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6,
					Jitter: 0.2, MaxDelay: time.Second},
				MinConnectTimeout: 5 * time.Second,
			})},
			Logger: zap.NewNop(),
		}

		if o.Dialer != nil {
			cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(o.Dialer))
		}
		var user *tokenAuth
		if o.User != "" {
			user = &tokenAuth{user: o.User, password: o.Password}
			cfg.DialOptions = append(cfg.DialOptions, grpc.WithPerRPCCredentials(user))
		}
		c, err := clientv3.New(cfg)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("connect to the store at %s: %w", url, err), e.Close())
		}
		e.endpoints = append(e.endpoints, endpointClient{c, url, user})
	}

	return e, nil
}

// NewEmbeddedBackend returns a backend that uses the client of an etcd member in this process (see
// package embed). probe checks whether another member responds. The caller remains responsible for
// closing the client.
func NewEmbeddedBackend(c *clientv3.Client, probe func(ctx context.Context, m Member) error) *Etcd {
	return &Etcd{endpoints: []endpointClient{{client: c}}, isEmbedded: true, probeMember: probe, watchIdleTimeout: math.MaxInt64} // an in-process watch needs no timeout
}

// Close closes all watches and the connections that Dial opened.
func (e *Etcd) Close() error {
	if e.isEmbedded {
		return nil
	}
	var errs []error
	for _, end := range e.endpoints {
		if err := end.client.Close(); err != nil && !errors.Is(err, context.Canceled) {
			errs = append(errs, fmt.Errorf("close the connection to %s: %w", end.url, err))
		}
	}
	return errors.Join(errs...)
}

// Get implements Backend.
func (e *Etcd) Get(ctx context.Context, key string) (KV, error) {
	kv := KV{Key: key}
	err := e.callWithRetry(ctx, readCall, func(ctx context.Context, c *clientv3.Client) error {
		resp, err := c.Get(ctx, key)
		if err == nil && len(resp.Kvs) == 1 {
			kv.Value, kv.Rev = resp.Kvs[0].Value, cluster.Revision(resp.Kvs[0].ModRevision)
		}
		return err
	})
	return kv, err
}

// List implements Backend.
func (e *Etcd) List(ctx context.Context, prefixes ...string) ([]KV, cluster.Revision, error) {
	return e.listPrefixes(ctx, prefixes)
}

// Keys implements Backend.
func (e *Etcd) Keys(ctx context.Context, prefix string) ([]KV, error) {
	kvs, _, err := e.listPrefixes(ctx, []string{prefix}, clientv3.WithKeysOnly())
	return kvs, err
}

func (e *Etcd) listPrefixes(ctx context.Context, prefixes []string, opts ...clientv3.OpOption) ([]KV, cluster.Revision, error) {
	var kvs []KV
	var at cluster.Revision
	opts = append(opts, clientv3.WithPrefix())
	ops := make([]clientv3.Op, len(prefixes))
	for i, p := range prefixes {
		ops[i] = clientv3.OpGet(p, opts...)
	}
	err := e.callWithRetry(ctx, readCall, func(ctx context.Context, c *clientv3.Client) error {
		// A single transaction reads all ranges at the same revision.
		resp, err := c.Txn(ctx).Then(ops...).Commit()
		if err != nil {
			return err
		}
		kvs, at = nil, cluster.Revision(resp.Header.Revision)
		for _, r := range resp.Responses {
			for _, kv := range r.GetResponseRange().Kvs {
				kvs = append(kvs, KV{Key: string(kv.Key), Value: kv.Value, Rev: cluster.Revision(kv.ModRevision)})
			}
		}
		return nil
	})
	return kvs, at, err
}

// Commit implements Backend.
func (e *Etcd) Commit(ctx context.Context, guards []RevisionPrecondition, ops []Op) (cluster.Revision, error) {
	ifs := make([]clientv3.Cmp, len(guards))
	elseOps := make([]clientv3.Op, len(guards))
	for i, g := range guards {
		ifs[i] = clientv3.Compare(clientv3.ModRevision(g.Key), "=", int64(g.Rev))
		elseOps[i] = clientv3.OpGet(g.Key, clientv3.WithKeysOnly())
	}
	thenOps := make([]clientv3.Op, len(ops))
	for i, op := range ops {
		switch {
		case op.Value != nil:
			thenOps[i] = clientv3.OpPut(op.Key, string(op.Value))
		case op.Prefix:
			thenOps[i] = clientv3.OpDelete(op.Key, clientv3.WithPrefix())
		default:
			thenOps[i] = clientv3.OpDelete(op.Key)
		}
	}

	var rev cluster.Revision
	err := e.callWithRetry(ctx, writeCall, func(ctx context.Context, c *clientv3.Client) error {
		resp, err := c.Txn(ctx).If(ifs...).Then(thenOps...).Else(elseOps...).Commit()
		if err != nil {
			return err
		}
		if !resp.Succeeded {
			return conflictError(guards, resp)
		}
		rev = cluster.Revision(resp.Header.Revision)
		return nil
	})

	return rev, err
}

// conflictError returns an ErrConflict that names the key whose revision precondition failed.
func conflictError(guards []RevisionPrecondition, resp *clientv3.TxnResponse) error {
	for i, g := range guards {
		var actual cluster.Revision
		if kvs := resp.Responses[i].GetResponseRange().Kvs; len(kvs) == 1 {
			actual = cluster.Revision(kvs[0].ModRevision)
		}
		if actual != g.Rev {
			return fmt.Errorf("%w: %s is at revision %d, expected %d", ErrConflict, g.Key, actual, g.Rev)
		}
	}
	return ErrConflict
}
