package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/agent/clientconn"
	"github.com/baton-db/baton/internal/agent/dbhost"
	"github.com/baton-db/baton/internal/agent/endpointmgr"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/convergence"
	"github.com/baton-db/baton/internal/core/drain"
	"github.com/baton-db/baton/internal/core/lease"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// newCalledEndpoints returns an endpoint set in which one endpoint has been called.
func newCalledEndpoints(t *testing.T) *endpointmgr.Manager {
	t.Helper()
	s := openTestEndpoint(t, "haproxy: {sockets: [/nowhere/haproxy.sock], backend: db, server: primary}")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { stop(); running.Wait() })
	s.Run(ctx, running.Go)
	now := clock.Now()
	s.OnTick(ctx, &node.Node{}, node.TickResult{Input: reconcile.Input{Self: "db1", Record: cluster.Record{Epoch: 5, Phase: cluster.PhaseSteady, Primary: "db1"},
		Now:   now,
		Lease: lease.Lease{Epoch: 5, ExpiresAt: now.Add(time.Hour)}, Host: reconcile.Host{Gate: reconcile.GateOpenLeased}}})
	endpointtest.WaitUntil(t, "the endpoint is called", func() bool { return len(s.CallStats()) > 0 })
	return s
}

// frozenServer is a fake server that fails to report its limits.
type frozenServer struct{ db.Server }

func (frozenServer) ConnectionSettings(context.Context) (convergence.ServerLimits, error) {
	return convergence.ServerLimits{}, errors.New("the server is frozen")
}

func (frozenServer) SessionStates(context.Context) ([]drain.Session, error) { return nil, nil }

func (frozenServer) CountClientsByUserAndHost(context.Context) ([]convergence.Login, error) {
	return []convergence.Login{{User: "shop", Host: "10.0.0.9", Connections: 2}}, nil
}

// The result covers the local host and a host reached over the peer link, and has an error for an
// unreachable host.
func TestHostInfo_IsCollectedFromAllAgents(t *testing.T) {
	configOf := func(self cluster.NodeName, role string) *config.Config {
		cfg, found := config.Parse("baton.yaml", fmt.Appendf(nil, `node: %s
cluster: shop
nodes: [{name: db1, role: %s, address: 127.0.0.1}, {name: db2, role: data, address: 127.0.0.2}, {name: db3, role: data, address: 127.0.0.3}, {name: db4, role: data, address: 127.0.0.4}]
server: {flavor: mariadb, socket: /nowhere.sock, password_file: agent.password, replication: {user: baton_repl, password_file: repl.password}, probe: {user: baton_probe, password_file: probe.password}}
addresses: [{address: 192.0.2.9, interface: lo}]
`, self, role))
		if err := found.Err(); err != nil {
			t.Fatal(err)
		}
		return cfg
	}

	agentOf := func(self cluster.NodeName, host *hostComponents) *hostInspector {
		a := &hostInspector{environment: &environment{Config: configOf(self, "witness"), Log: slog.New(slog.DiscardHandler)}, host: host}
		a.runningConfig.Store(&config.Active{Config: a.Config})
		return a
	}

	remote := agentOf("db1", &hostComponents{isWitness: true, endpoints: &endpointmgr.Manager{}})
	local := agentOf("db2", &hostComponents{workload: &databaseHost{Host: &dbhost.Host{Database: frozenServer{},
		KeepaliveMonitor: clientconn.NewKeepaliveMonitor(func(ctx context.Context) ([]fence.ConnTimers, error) {
			return fence.ListConnTimers(ctx, fence.TrafficScope{Ports: []uint16{3306}})
		}, nil, nil)}}, endpoints: newCalledEndpoints(t)})
	local.peerLink = newLinkedPeer(t, remote.registerHostInfoHandler)
	got := local.InspectClientPath(t.Context())

	// The request times out after two seconds, which may be too short on a loaded machine, so
	// retry.
	for limit := time.Now().Add(time.Minute); len(got.Hosts) == 4 && got.Hosts[0].ReadError != "" && time.Now().Before(limit); {
		got = local.InspectClientPath(t.Context())
	}
	if len(got.Hosts) != 4 || got.Limits.Normal == 0 || got.ConnectTimeout == 0 {
		t.Fatalf("got %+v", got)
	}
	db1, db2, db3 := got.Hosts[0], got.Hosts[1], got.Hosts[2]
	if db1.Node != "db1" || db1.ReadError != "" || db1.TCP["tcp_retries2"] == 0 || len(db1.Paths) != 1 || db1.ServerLimits != nil {
		t.Errorf("remote host: %+v", db1)
	}
	if db2.Node != "db2" || db2.ReadError != "" || len(db2.EndpointLatency) != 1 || db2.ClientConnections == nil ||
		!slices.Contains(db2.Missing, "the server is frozen") {
		t.Errorf("local host: %+v", db2)
	}
	if db3.Node != "db3" || db3.ReadError == "" || len(db3.TCP) > 0 {
		t.Errorf("unreachable host: %+v", db3)
	}
	logins := local.ConnectedClients(t.Context())
	if len(logins) != 3 || logins[0].Node != "db2" || len(logins[0].Clients) != 1 || logins[1].Node != "db3" || logins[1].ReadError == "" {
		t.Errorf("logins of the local and the unreachable server: %+v", logins)
	}

	local.peerLink = nil
	if alone := local.InspectClientPath(t.Context()); alone.Hosts[0].ReadError != "there is no direct link to the other agents (tls)" || alone.Hosts[1].ReadError != "" {
		t.Errorf("without a link: %+v", alone.Hosts)
	}
}

// newLinkedPeer returns db2's link to the agent of db1. setup registers db1's handlers.
func newLinkedPeer(t *testing.T, setup func(db1 *peer.Link)) *peer.Link {
	t.Helper()
	dir, here := t.TempDir(), netip.MustParseAddr("127.0.0.1")
	ca, err := pki.NewAuthority("shop", time.Now())
	if err == nil {
		err = ca.KeyPair().Write(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"))
	}
	if err != nil {
		t.Fatal(err)
	}
	listen := func(self, other cluster.NodeName, at netip.AddrPort) *peer.Link {
		f := pki.Files{CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, string(self)+".crt"),
			Key: filepath.Join(dir, string(self)+".key")}
		pair, err := ca.IssueNodeCert(string(self), []netip.Addr{here}, time.Now())
		if err == nil {
			err = pair.Write(f.Cert, f.Key)
		}
		if err != nil {
			t.Fatal(err)
		}
		id, err := pki.LoadIdentity(f, string(self), []netip.Addr{here}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		l, err := peer.Listen(t.Context(), peer.Options{Self: self,
			Nodes:  map[cluster.NodeName]netip.AddrPort{self: netip.AddrPortFrom(here, 0), other: at},
			Server: id.ServerTLS(), Log: slog.New(slog.DiscardHandler),
			ClientTLS: func(n cluster.NodeName) *tls.Config { return id.ClientTLS(string(n)) }})
		if err != nil {
			t.Fatal(err)
		}
		return l
	}

	db1 := listen("db1", "db2", netip.AddrPortFrom(here, 1))
	setup(db1)
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- db1.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})

	db2 := listen("db2", "db1", netip.MustParseAddrPort(db1.Addr().String()))
	t.Cleanup(func() { _ = db2.Close() })
	return db2
}
