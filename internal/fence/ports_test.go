package fence

import "testing"

func TestDiscoveredPorts_AreProtectedByGateAndCanBeAdoptedAndReplaced(t *testing.T) {
	l := newLab(t)
	startEchoServer(l.host)
	cfg := testConfig()
	cfg.Ports = []uint16{dbPort}
	g := openGate(l.host, cfg)
	l.client.dial(vip4, adminPort)
	must(t, g.SetDiscoveredPorts(t.Context(), []uint16{adminPort, dbPort}))
	l.client.wantRefused(vip4, adminPort)
	must(t, g.OpenReadOnly(t.Context()))
	g.Detach()

	g = openGate(l.host, cfg)
	if m := gateMode(t, g); m != ReadOnly {
		t.Fatalf("the next agent finds the gate %s, want %s", m, ReadOnly)
	}
	must(t, g.Close(t.Context()))
	l.client.wantRefused(vip4, adminPort)
	must(t, g.SetDiscoveredPorts(t.Context(), nil))
	l.client.dial(vip4, adminPort)
	l.client.wantRefused(vip4, dbPort)
}
