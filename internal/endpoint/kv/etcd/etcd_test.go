package etcd_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/kv/etcd"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const testKey = "/services/shop/primary"

// startEtcd starts a real etcd on a Unix socket and returns a separate client for the test.
func startEtcd(t *testing.T) (socket string, client *clientv3.Client) {
	t.Helper()
	dir := testsuite.ShortTempDir(t)
	socket = filepath.Join(dir, "etcd.sock")
	cfg := embed.NewConfig()
	cfg.Dir, cfg.TickMs, cfg.ElectionMs, cfg.UnsafeNoFsync = filepath.Join(dir, "data"), 20, 200, true
	here := []url.URL{{Scheme: "unix", Path: socket}}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = here, here
	peers := []url.URL{{Scheme: "unix", Path: filepath.Join(dir, "peer.sock")}}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = peers, peers
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	select {
	case <-server.Server.ReadyNotify():
	case err := <-server.Err():
		t.Fatal(err)
	case <-time.After(time.Minute):
		t.Fatal("etcd did not become ready")
	}

	client, err = clientv3.New(clientv3.Config{Endpoints: []string{"unix://" + socket}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return socket, client
}

// socketProxy forwards traffic to a server until dropping is set.
type socketProxy struct{ dropping atomic.Bool }

func startSocketProxy(t *testing.T, to string) (from string, w *socketProxy) {
	t.Helper()
	from, w = filepath.Join(testsuite.ShortTempDir(t), "wire.sock"), &socketProxy{}
	l, err := net.Listen("unix", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("unix", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			go w.forward(out, in)
			go w.forward(in, out)
		}
	}()
	return from, w
}

// forward copies data between two connections, and discards it while dropping is set.
func (w *socketProxy) forward(to, from net.Conn) {
	defer to.Close()
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		if w.dropping.Load() {
			continue
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

func testOptions(socket string) etcd.Options {
	return etcd.Options{URLs: []string{"unix://" + socket}, Key: testKey, Cluster: "shop", CallTimeout: time.Minute}
}

func open(t *testing.T, socket string) *etcd.Endpoint {
	t.Helper()
	e := etcd.Open("app", testOptions(socket))
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

func targetAt(node, address string) endpoint.Target {
	return endpoint.Target{Node: cluster.NodeName(node), Addresses: []netip.Addr{netip.MustParseAddr(address)}, Port: 3306}
}

func TestEndpoint_PassesSharedConformanceSuite(t *testing.T) {
	endpointtest.Run(t, func(t *testing.T) endpointtest.Subject {
		socket, client := startEtcd(t)
		from, w := startSocketProxy(t, socket)
		return endpointtest.Subject{
			Endpoint: open(t, from), NewInstance: func() endpoint.Endpoint { return open(t, from) },
			FirstTarget: targetAt("db1", "10.77.0.11"), SecondTarget: targetAt("db2", "10.77.0.12"),
			ChangeExternally: func(ctx context.Context) error { _, err := client.Delete(ctx, testKey); return err },
			StopResponding:   func() { w.dropping.Store(true) },
		}
	})
}

func TestSet_WritesPrimaryToKeyOnce(t *testing.T) {
	socket, client := startEtcd(t)
	e := open(t, socket)
	target := targetAt("db1", "10.77.0.11")
	target.Epoch = 7
	if err := e.Set(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	got, err := client.Get(t.Context(), testKey)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"cluster":"shop","epoch":7,"node":"db1","address":"10.77.0.11","port":3306}`
	if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != want {
		t.Errorf("the key contains %v, want %s", got.Kvs, want)
	}
	if err := e.Set(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	again, err := client.Get(t.Context(), testKey)
	if err != nil || again.Kvs[0].ModRevision != got.Kvs[0].ModRevision {
		t.Errorf("setting the same target wrote the key again, which wakes its watchers (%v)", err)
	}
}

func TestSet_RejectsOldEpochAfterRestart(t *testing.T) {
	socket, _ := startEtcd(t)
	newer := targetAt("db2", "10.77.0.12")
	newer.Epoch = 9
	if err := open(t, socket).Set(t.Context(), newer); err != nil {
		t.Fatal(err)
	}
	older := targetAt("db1", "10.77.0.11")
	older.Epoch = 8
	var old *endpoint.StaleEpochError
	if err := open(t, socket).Set(t.Context(), older); !errors.As(err, &old) || old.Known != 9 {
		t.Errorf("Set with epoch 8 after another instance set epoch 9: %v", err)
	}
}

func TestEndpoint_ReportsAndReplacesValueNotWrittenByBaton(t *testing.T) {
	socket, client := startEtcd(t)
	e := open(t, socket)
	for value, wantErr := range map[string]string{
		"db1:3306": "holds \"db1:3306\", which was not written by Baton",
		`{"cluster":"crm","epoch":3,"node":"db7"}`: "the endpoint's value belongs to cluster \"crm\", not \"shop\"",
		strings.Repeat("x", 200):                   "xxx…",
	} {
		if _, err := client.Put(t.Context(), testKey, value); err != nil {
			t.Fatal(err)
		}
		_, err := e.Observe(t.Context())
		var foreign *endpoint.UnmanagedValueError
		if !errors.As(err, &foreign) || !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%.20s: got %v, want an error containing %q", value, err, wantErr)
		}
		target := targetAt("db1", "10.77.0.11")
		target.Epoch = 1
		if err := e.Set(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		if got, err := e.Observe(t.Context()); err != nil || got.Node != "db1" {
			t.Errorf("after Set: %s, %v", got, err)
		}
	}
}

func TestObserve_ReportsAuthenticationFailure(t *testing.T) {
	socket, client := startEtcd(t)
	for _, do := range []func() error{
		func() error { _, err := client.UserAdd(t.Context(), "root", "secret"); return err },
		func() error { _, err := client.UserGrantRole(t.Context(), "root", "root"); return err },
		func() error { _, err := client.AuthEnable(t.Context()); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}

	_, err := open(t, socket).Observe(t.Context())
	if err == nil || !strings.Contains(err.Error(), "user name is empty") {
		t.Errorf("without a user: %v", err)
	}
	wrong := testOptions(socket)
	wrong.User, wrong.Password = "root", "wrong"
	e := etcd.Open("app", wrong)
	defer e.Close()
	_, err = e.Observe(t.Context())
	if err == nil || !strings.Contains(err.Error(), "authentication failed") || strings.Contains(err.Error(), "wrong") {
		t.Errorf("with a wrong password: %v", err)
	}
}
