package fence

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

// serviceConfig returns the gate configuration of a service cluster with the given VIPs.
func serviceConfig(name string, vips ...netip.Addr) GateConfig {
	cfg := GateConfig{Cluster: name, TrafficScope: testScope()}
	cfg.Only = vips
	return cfg
}

func TestServiceGate_BlocksOnlyItsVIPs(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	g := openGate(l.host, serviceConfig("edge", vip4, vip6))
	wantVIPsBlocked := func() {
		t.Helper()
		for _, from := range []*namespace{l.client, l.peer, l.host} {
			from.wantRefused(vip4, dbPort)
			from.wantRefused(vip6, dbPort)
			from.wantRefused(vip4, adminPort)
			from.dial(own4, dbPort)
			from.dial(own6, dbPort)
		}
		l.host.dial(loopback4, dbPort) // the node's own health check
	}
	wantVIPsBlocked()

	must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute)))
	l.client.dial(vip4, dbPort)
	l.client.dial(vip6, dbPort)

	must(t, g.Close(t.Context()))
	wantVIPsBlocked()
}

func TestServiceGate_DropsResponsesWhenClosed(t *testing.T) {
	l := newLab(t)
	server := startEchoServer(l.host)
	g := openGate(l.host, serviceConfig("edge", vip4))
	must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute)))
	client := l.client.dial(vip4, dbPort)
	_, err := client.Write([]byte("hold\n"))
	must(t, err)
	held := <-server.accepted

	must(t, g.Close(t.Context()))
	_, err = held.Write([]byte("late response\n"))
	must(t, err)
	destroyClients(l, g.cfg.TrafficScope)
	wantReset(t, client)
}

func TestServiceGate_TwoClustersShareOnePort(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	first, second := openGate(l.host, serviceConfig("first", vip4)), openGate(l.host, serviceConfig("second", vip6))
	for _, g := range []*Gate{first, second} {
		must(t, g.OpenUntil(t.Context(), clock.Now().Add(time.Minute)))
	}
	fenced := l.client.dial(vip4, dbPort)
	unaffected := []net.Conn{l.client.dial(vip6, dbPort), l.client.dial(own4, dbPort), l.host.dial(loopback4, dbPort)}

	must(t, first.Close(t.Context()))
	if n := destroyClients(l, first.cfg.TrafficScope); n != 1 {
		t.Errorf("reset %d connections, want 1", n)
	}
	wantReset(t, fenced)
	for _, c := range unaffected {
		must(t, echo(c))
	}
	l.client.dial(vip6, dbPort)
}

func TestServiceGate_RestartedAgentCoversAddedVIP(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	openGate(l.host, serviceConfig("edge", vip4)).Detach()
	l.client.dial(vip6, dbPort)

	g := openGate(l.host, serviceConfig("edge", vip4, vip6))
	if mode := gateMode(t, g); mode != Closed {
		t.Errorf("the gate is %v, want it closed", mode)
	}
	l.client.wantRefused(vip6, dbPort)
}

func TestListLeftoverTables_ReportsVIPsOfServiceGate(t *testing.T) {
	host := newNamespace(t)
	openGate(host, serviceConfig("edge", vip4, vip6)).Detach()
	openGate(host, testConfig()).Detach()
	var tables []LeftoverTable
	host.mustRun(func() (err error) { tables, err = ListLeftoverTables(); return err })

	want := map[string][]netip.Addr{TableName("edge"): {vip4, vip6}, TableName(testConfig().Cluster): nil}
	if len(tables) != len(want) {
		t.Fatalf("listed %v, want %d tables", tables, len(want))
	}
	for _, table := range tables {
		if !slices.Equal(table.ServiceVIPs, want[table.Name]) {
			t.Errorf("table %s has the VIPs %v, want %v", table.Name, table.ServiceVIPs, want[table.Name])
		}
	}
}
