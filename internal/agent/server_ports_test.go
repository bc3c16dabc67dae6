package agent

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/fence"
)

// serverWithPorts is a fake server that reports the given additional ports.
type serverWithPorts struct {
	db.Server
	ports []uint16
}

func (s serverWithPorts) AdditionalPorts(context.Context) ([]uint16, error) { return s.ports, nil }

// A restarted MySQL accepts logins before it reports its X Protocol port. The port must stay behind
// the firewall gate in between.
func TestDiscoverPorts_KeepsKnownPortsAfterServerRestart(t *testing.T) {
	const xPort, adminPort = 33060, 33062
	h := &hostComponents{environment: &environment{platform: localPlatform(), Log: slog.New(slog.DiscardHandler)}}
	discover := func(reported ...uint16) []uint16 {
		h.portDiscovery.nextAt = 0
		h.discoverPorts(t.Context(), serverWithPorts{ports: reported}, true)
		return *h.discoveredPorts.Load()
	}
	both := []uint16{xPort, adminPort}
	for h.portDiscovery.interval < maxPortDiscoveryInterval {
		discover(adminPort, xPort)
	}

	h.discoverPorts(t.Context(), nil, false)
	got := discover(adminPort)
	if !slices.Equal(got, both) {
		t.Fatalf("the ports are %v directly after the restart, want %v", got, both)
	}
	for ; h.portDiscovery.interval < maxPortDiscoveryInterval; got = discover(adminPort) {
		if !slices.Equal(got, both) {
			t.Fatalf("the ports are %v at the interval %v, want %v", got, h.portDiscovery.interval, both)
		}
	}
	if want := []uint16{adminPort}; !slices.Equal(got, want) {
		t.Errorf("the ports are %v although the server never opened %d again, want %v", got, xPort, want)
	}
}

func TestDiscoverPorts_KeepsAdoptedPortsAfterAgentAndServerRestart(t *testing.T) {
	setupTwoNamespaces(t)
	env := &environment{platform: localPlatform(), Log: slog.New(slog.DiscardHandler), Config: &config.Config{Cluster: "ports", Node: "db1", Server: config.Server{Port: 3306},
		Nodes: []config.Node{{Name: "db1", Role: cluster.DataRole, Address: netip.MustParseAddr("10.9.0.1")}}}}
	runAgent := func(reported ...uint16) (gated []uint16) {
		h := &hostComponents{environment: env}
		if _, err := h.adoptOrInstallFirewallTable(t.Context(), fence.Closed, 0); err != nil {
			t.Fatal(err)
		}
		defer h.firewall().Detach()
		h.discoverPorts(t.Context(), serverWithPorts{ports: reported}, true)
		return h.firewall().DiscoveredPorts()
	}

	const xPort = 33060
	runAgent(xPort)
	if got := runAgent(); !slices.Equal(got, []uint16{xPort}) {
		t.Errorf("the gate covers %v before the server has opened its X Protocol port, want %d", got, xPort)
	}
}
