package tickle

import (
	"log/slog"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/fence"
	"github.com/baton-db/baton/internal/platform/clock"
)

// The old host's gate drops new connection attempts, and the new host responds to the SYNs that the
// clients sent to the old one. The test prevents SYN retransmissions, and one client is behind a
// strict firewall.
func TestSYNForwarder_ConnectsClientsDuringVIPMove(t *testing.T) {
	l := newLab(t, "callers")
	l.addStrictFirewall("rt")
	l.addStrictFirewall("db2")
	l.startEchoServer("db1")
	l.startEchoServer("db2")
	var before []*net.TCPConn
	for _, client := range []string{"near", "far"} {
		for _, s := range serviceAddrs() {
			before = append(before, l.dial(client, s, 0))
		}
	}

	var gate *fence.Gate
	var callers *SYNForwarder
	must(t, l.RunOnHost("db1", func() (err error) {
		if gate, err = fence.Open(t.Context(), fence.GateConfig{Cluster: "callers",
			TrafficScope: fence.TrafficScope{Ports: []uint16{dbPort}}}, slog.New(slog.DiscardHandler)); err != nil {
			return err
		}
		callers, err = NewSYNForwarder(serviceAddrs())
		return err
	}))
	defer gate.Detach()
	defer callers.Close()
	must(t, gate.OpenUntil(t.Context(), clock.Now().Add(time.Hour)))
	must(t, gate.DelayNewConns(t.Context(), testVIPs(), time.Hour))

	connected := make(chan error)
	for _, client := range []string{"near", "far"} {
		for _, s := range serviceAddrs() {
			go func() {
				connected <- l.RunOnHost(client, func() error {
					c, err := dial(t.Context(), s, 0)
					if err != nil {
						return err
					}
					defer c.Close()
					return echo(c)
				})
			}()
		}
	}
	var calls []synPacket
	from := map[string]bool{} // deduplicates clients that retransmit their SYN after a second
	for end := time.Now().Add(testTimeout); len(from) < len(before); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("captured SYNs of %d clients, want %d", len(from), len(before))
		}
		for _, c := range callers.readCapturedPackets() {
			calls = append(calls, c)
			from[string(c.packet[12:40])] = true // these bytes include the client's address
		}
	}
	for _, c := range before { // existing connections still work
		must(t, echo(c))
	}
	l.dial("db1", serviceAddrs()[0], 0) // local clients can still connect
	for _, client := range []string{"near", "far"} {
		out, err := exec.Command("ip", "netns", "exec", l.Namespace(client), "nft",
			"add table inet once; add chain inet once output { type filter hook output priority 0; }; add rule inet once output tcp flags & (syn | ack) == syn drop").CombinedOutput()
		if err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
	}

	for _, a := range testVIPs() {
		must(t, l.RemoveAddress(t.Context(), "db1", a))
	}
	l.moveVIPsToDB2()
	must(t, l.RunOnHost("db1", func() error {
		sent, err := forwardSYNPackets(t.Context(), calls)
		if sent != len(calls) {
			t.Errorf("%d packets were forwarded, want %d", sent, len(calls))
		}
		return err
	}))
	for range before {
		must(t, <-connected)
	}
}
