package agent

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/endpoint/vip"
	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/kernel"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

const serviceVIP = "addresses: [{address: 10.9.0.50, interface: e0}]"

// newServiceEnvironment returns the environment of node lb1 of a service cluster, with its host not yet opened.
// extra is added to its configuration file.
func newServiceEnvironment(t *testing.T, extra string) *environment {
	t.Helper()
	c, found := config.Parse("/etc/baton/baton.yaml", []byte(`
node: lb1
cluster: edge
realtime: false
data_dir: `+testsuite.ShortTempDir(t)+`
run_dir: `+testsuite.ShortTempDir(t)+`
nodes: [{name: lb1, address: 10.9.0.1}, {name: lb2, address: 10.9.0.2}, {name: w1, role: witness, address: 10.9.0.3}]
service: {ports: [80, 443]}
`+extra))
	if err := found.Err(); err != nil {
		t.Fatal(err)
	}
	a := &environment{platform: localPlatform(), Config: c, Log: slog.New(slog.DiscardHandler), Wall: time.Now, settings: c.ProtocolSettings(),
		events: make(chan loopEvent, 64), recorder: timeline.NewRecorder(timeline.Options{Node: c.Node, Clock: "boot", Now: clock.Now})}
	if err := a.activateConfig(c); err != nil {
		t.Fatal(err)
	}
	return a
}

// openTestServiceHost opens the host of a new service agent in the network namespace of this thread.
func openTestServiceHost(t *testing.T, extra string) *hostComponents {
	t.Helper()
	a := newServiceEnvironment(t, extra)
	h := newHostComponents(a, true) // a host that Baton has managed gets its firewall gate at once
	if err := h.open(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	return h
}

func hasGate(t *testing.T) bool {
	t.Helper()
	present, err := fence.GateExists(t.Context(), "edge")
	if err != nil {
		t.Fatal(err)
	}
	return present
}

func TestServiceFirewallGate_CoversAllPortsOfVIPs(t *testing.T) {
	c := newServiceEnvironment(t, serviceVIP).Config
	scope := fencedTrafficScope(c)
	if !slices.Equal(scope.Ports, []uint16{80, 443}) || !slices.Equal(scope.Only, []netip.Addr{netip.MustParseAddr("10.9.0.50")}) {
		t.Errorf("the gate covers the ports %v on %v", scope.Ports, scope.Only)
	}
	want := []netip.AddrPort{netip.MustParseAddrPort("10.9.0.50:80"), netip.MustParseAddrPort("10.9.0.50:443")}
	if got := writerVIPAddrPorts(c); !slices.Equal(got, want) {
		t.Errorf("the client ledger covers %v, want %v", got, want)
	}
}

func TestServiceWithoutVIP_DoesNotAffectClientConnections(t *testing.T) {
	setupTwoNamespaces(t)
	h := openTestServiceHost(t, "")
	defer h.close(t.Context())
	client, server := connectLocally(t, "10.9.0.1:80")

	_, resetErr := h.executor.Sockets.DestroyClients(t.Context())
	if err := errors.Join(h.gate.Close(t.Context()), resetErr); err != nil {
		t.Fatal(err)
	}
	if hasGate(t) {
		t.Error("a firewall gate was installed")
	}
	_, writeErr := client.Write([]byte{1})
	if _, err := server.Read(make([]byte, 1)); errors.Join(writeErr, err) != nil {
		t.Errorf("the client of the node's own address was disconnected: %v", errors.Join(writeErr, err))
	}
}

func TestServiceWithVIP_NeedsNftables(t *testing.T) {
	setupTwoNamespaces(t)
	t.Setenv(kernel.MissingFeaturesEnv, string(kernel.FilterChain))
	if err := newHostComponents(newServiceEnvironment(t, serviceVIP), false).open(t.Context(), nil); !errors.Is(err, fence.ErrUnavailable) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestStoppedServiceAgent_KeepsFirewallRulesWhileVIPIsOnHost(t *testing.T) {
	for name, tt := range map[string]struct {
		bind      func(*testing.T, *hostComponents)
		keepsGate bool
	}{
		"Baton bound the VIP": {func(t *testing.T, h *hostComponents) {
			if _, err := h.writerVIPs.Bind(t.Context(), vip.BindRequest{Until: clock.Now().Add(time.Hour)}); err != nil {
				t.Fatal(err)
			}
		}, false},
		"another program bound the VIP": {func(t *testing.T, _ *hostComponents) { runIP(t, "addr", "add", "10.9.0.50/24", "dev", "e0") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			here, _ := setupTwoNamespaces(t)
			h := openTestServiceHost(t, serviceVIP)
			// Bind uses other threads, so the set must be told its namespace.
			cfg, err := writerVIPConfig(h.Config)
			if err := errors.Join(err, h.writerVIPs.Close()); err != nil {
				t.Fatal(err)
			}
			cfg.Namespace = here
			if h.writerVIPs, err = vip.New(cfg, h.Log); err != nil {
				t.Fatal(err)
			}
			tt.bind(t, h)
			if err := h.close(t.Context()); err != nil {
				t.Fatal(err)
			}
			left, _, err := observedVIPs{configuredVIPs: listWriterVIPs(h.Config)}.Observe(t.Context())
			if err != nil || hasGate(t) != tt.keepsGate || (len(left) > 0) != tt.keepsGate {
				t.Errorf("the host has a gate: %t, and the VIPs %v, error %v", hasGate(t), left, err)
			}
		})
	}
}

// The node that has the VIP of keepalived must say so in its first published state. Once there is a
// cluster record, only a VIP that expires with the lease counts.
func TestServiceHost_ReportsUnmanagedVIPUntilClusterRecordExists(t *testing.T) {
	setupTwoNamespaces(t)
	runIP(t, "addr", "add", "10.9.0.50/24", "dev", "e0")
	h := openTestServiceHost(t, serviceVIP)
	defer h.close(context.Background())
	l := newPrimaryLoop()
	h.attachToLoop(l)
	if !slices.Equal(l.node.Addresses, []string{"10.9.0.50"}) {
		t.Errorf("before the first record, the node has the VIPs %v", l.node.Addresses)
	}
	l.clusterState.set(cluster.Record{Epoch: 1}, nil)
	if bound, _, err := h.vip.Observe(t.Context()); err != nil || len(bound) > 0 {
		t.Errorf("after the first record, the node has the VIPs %v, error %v", bound, err)
	}
}

// Nothing stops an adopted node before it has a gate, so the other nodes must see its VIP until then.
func TestServiceHost_ReportsUnmanagedVIPUntilFirewallRulesAreInstalled(t *testing.T) {
	setupTwoNamespaces(t)
	runIP(t, "addr", "add", "10.9.0.50/24", "dev", "e0")
	a := newServiceEnvironment(t, serviceVIP)
	h := newHostComponents(a, false)
	err := h.open(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer h.close(context.Background())
	l := newPrimaryLoop()
	h.attachToLoop(l)
	l.clusterState.set(cluster.Record{Epoch: 1}, nil)
	expect := func(when string, want int) {
		t.Helper()
		polled, _, err := h.vip.Observe(t.Context())
		if afterStep := h.executor.ObserveVIPs(t.Context()).Bound; err != nil || len(polled) != want || len(afterStep) != want {
			t.Errorf("%s: the node reports the VIPs %v, and after a step %v, want %d; error %v", when, polled, afterStep, want, err)
		}
	}
	expect("without a gate", 1)
	if err := h.gate.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("with a gate", 0)
}

func TestServiceFailover_SkipsARPProbeOnlyForVIPsOfFencedNode(t *testing.T) {
	held := []string{"10.9.0.50"}
	for name, tt := range map[string]struct {
		phase    cluster.Phase
		previous cluster.Fact
		skips    bool
	}{
		"the previous node is fenced and has the VIP": {cluster.PhaseElecting, cluster.Fact{FencedEpoch: 4, Addresses: held}, true},
		"its host is lost":        {cluster.PhaseElecting, cluster.Fact{FencedEpoch: 2, Addresses: held}, false},
		"it has released the VIP": {cluster.PhaseElecting, cluster.Fact{FencedEpoch: 4}, false},
		"the failover is over":    {cluster.PhaseSteady, cluster.Fact{FencedEpoch: 4, Addresses: held}, false},
	} {
		t.Run(name, func(t *testing.T) {
			setupTwoNamespaces(t)
			// The interface does not exist, so a probe fails.
			h := openTestServiceHost(t, "addresses: [{address: 10.9.0.50, interface: missing0}]")
			defer h.close(context.Background())
			l := newPrimaryLoop()
			h.attachToLoop(l)
			l.clusterState.set(cluster.Record{Epoch: 5, Phase: tt.phase, Previous: "lb2"}, map[cluster.NodeName]cluster.Fact{"lb2": tt.previous})
			if err := h.executor.Addresses.Probe(t.Context()); (err == nil) != tt.skips {
				t.Errorf("the probe returned %v, want it skipped: %t", err, tt.skips)
			}
		})
	}
}

func TestServiceAgent_RefusesDatabaseRequests(t *testing.T) {
	env := newServiceEnvironment(t, "")
	a := &hostInspector{environment: env, host: &hostComponents{environment: env, workload: &serviceHost{}}}
	_, rejoinErr := a.InspectRejoin(t.Context(), decide.RejoinPlan{Node: "lb1", Donor: "lb2"})
	for name, err := range map[string]error{"rejoin": rejoinErr, "stop replication": a.host.StopReplication(t.Context())} {
		if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Status != http.StatusConflict || !strings.Contains(refusal.Message, "runs a service") {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	if got := a.listLocalClientLogins(t.Context()); !strings.Contains(got.ReadError, "runs a service") {
		t.Errorf("logins: got %+v, want a refusal", got)
	}
}

func TestLog_UsesDatabaseOrServiceTerminology(t *testing.T) {
	for service, want := range map[bool]string{
		false: `msg="no node can take over the primary role" node=db1 why="the server of the user"`,
		true:  `msg="no node can take over the active role" node=db1 why="the server of the user"`,
	} {
		var out bytes.Buffer
		log := withClusterTerminology(slog.New(slog.NewTextHandler(&out, nil)), cluster.Settings{Service: service})
		log.With("node", "db1").Warn("no node can take over the primary role", "why", "the server of the user")
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %s, want %s", &out, want)
		}
	}
}

// connectLocally returns both ends of a new TCP connection to a local address.
func connectLocally(t *testing.T, address string) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", address); err == nil {
		server, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}
