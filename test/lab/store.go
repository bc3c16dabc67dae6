package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/coord/store/embed"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
)

// Ports of the external store's members.
const (
	externalPort     = 2379
	externalPeerPort = 2380
)

// Store is where the agents keep the record: in themselves, or in an etcd on hosts of its own,
// which then serves applications, too.
type Store struct{ ground }

// storeName is under which a member of the external store is recorded.
func storeName(host string) string { return host + "-etcd" }

func (l *Layout) storeEndpoints() []string {
	var all []string
	for _, h := range l.StoreHosts() {
		all = append(all, fmt.Sprintf("https://%s:%d", l.address(h), externalPort))
	}
	return all
}

// storeTLS is how an agent shows itself to the external store. One certificate
// for all: the store's authority knows clients, not nodes.
func (l *Layout) storeTLS() pki.Files {
	client := l.StoreHosts()[0]
	return pki.Files{CA: l.path("tls", "ca.crt"), Cert: l.path("tls", client+".crt"), Key: l.path("tls", client+".key")}
}

// startMember starts a member of the external store unless it runs. It does not wait: the
// agents do.
func (s *Store) startMember(host string) error {
	if _, err := s.running(storeName(host)); err == nil {
		return nil
	}
	client, peer := fmt.Sprintf("https://%s:%d", s.address(host), externalPort),
		fmt.Sprintf("https://%s:%d", s.address(host), externalPeerPort)
	var initial []string
	for _, h := range s.StoreHosts() {
		initial = append(initial, fmt.Sprintf("%s=https://%s:%d", h, s.address(h), externalPeerPort))
	}
	ca, cert, key := s.path("tls", "ca.crt"), s.path("tls", host+".crt"), s.path("tls", host+".key")
	_, err := s.start(host, storeName(host), "etcd.log", []string{
		"etcd", "--name", host, "--data-dir", s.path(host, "etcd"),
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
		"--initial-cluster", strings.Join(initial, ","), "--initial-cluster-token", s.Name,
		"--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key,
		"--peer-client-cert-auth", "--peer-trusted-ca-file", ca, "--peer-cert-file", cert, "--peer-key-file", key,
		"--heartbeat-interval", "20", "--election-timeout", "200", "--logger", "zap",
	})
	return err
}

// dial connects to the store: to the embedded one through a node's member, to the external
// one from a client's host.
func (s *Store) dial(node string) (*store.Etcd, error) {
	if s.Store != StoreExternal {
		socket := embed.Options{Cluster: clusterName, Self: cluster.NodeName(node),
			RunDir: filepath.Dir(s.ControlSocket(node))}.Socket()
		return store.Dial(store.DialOptions{Endpoints: []string{"unix://" + socket}})
	}
	tls, err := s.storeTLS().ClientTLS()
	if err != nil {
		return nil, err
	}
	return store.Dial(store.DialOptions{Endpoints: s.storeEndpoints(), TLS: tls,
		Dialer: func(ctx context.Context, address string) (net.Conn, error) {
			return s.net.DialContext(ctx, s.Clients()[0], "tcp", address)
		}})
}

// use does something with the store, through a node if its member is there.
func (s *Store) use(ctx context.Context, node string, do func(context.Context, *store.Etcd) error) error {
	e, err := s.dial(node)
	if err != nil {
		return err
	}
	defer e.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return do(ctx, e)
}

const strayRequest = "/baton/" + clusterName + "/requests/stray"

// writeGarbage puts what cannot be read over every value that a decision rests
// on but the record, several times, and a request that names another than its key.
func (s *Store) writeGarbage(ctx context.Context, node string) error {
	prefix := "/baton/" + clusterName + "/"
	ops := []store.Op{
		{Key: strayRequest, Value: []byte(`{"schema":1,"id":"another","kind":"switchover","by":"nobody","epoch":0}`)},
		{Key: prefix + "lease", Value: []byte(`{"schema":1,"epoch":1,"holder":"nobody","length":9223372036854775807}`)},
	}
	for i, n := range s.Nodes() {
		odd := []string{`{"schema":1,"node":"` + n + `","epoch":18446744073709551615}`, `{`, "\x00", `{"schema":99}`}
		ops = append(ops,
			store.Op{Key: prefix + "facts/" + n, Value: []byte(odd[i%len(odd)])},
			store.Op{Key: prefix + "views/" + n, Value: []byte(odd[(i+1)%len(odd)])})
	}
	return s.use(ctx, node, func(ctx context.Context, e *store.Etcd) error {
		for range 5 { // each time some of the agents write over some of it at once
			if _, err := e.Commit(ctx, nil, ops); err != nil {
				return err
			}
			ops[1].Value = append(ops[1].Value, '!')
		}
		return nil
	})
}

// takeGarbage removes the request, which nobody else would; the rest has been
// written over by those whom it belongs to.
func (s *Store) takeGarbage(ctx context.Context, node string) error {
	return s.use(ctx, node, func(ctx context.Context, e *store.Etcd) error {
		_, err := e.Commit(ctx, nil, []store.Op{{Key: strayRequest}})
		return err
	})
}

// appKey is the key in which applications of a lab find the primary, where there is
// an etcd of somebody else's.
const appKey = "/app/primary"

// AppEndpoint is the name of the endpoint behind it.
const AppEndpoint = "app-config"

// AppPrimary is who applications are told is the primary.
func (s *Store) AppPrimary(ctx context.Context) (v endpoint.Value, err error) {
	err = s.use(ctx, "", func(ctx context.Context, e *store.Etcd) error {
		kv, err := e.Get(ctx, appKey)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(kv.Value, &v); err != nil {
			return fmt.Errorf("read %s, which is %q: %w", appKey, kv.Value, err)
		}
		return nil
	})
	return v, err
}

// MeddleWithApp writes something else there, as a person might.
func (s *Store) MeddleWithApp(ctx context.Context, value string) error {
	return s.use(ctx, "", func(ctx context.Context, e *store.Etcd) error {
		_, err := e.Commit(ctx, nil, []store.Op{{Key: appKey, Value: []byte(value)}})
		return err
	})
}
