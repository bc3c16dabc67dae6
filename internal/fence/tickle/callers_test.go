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

// TestWhoConnectsWhileTheAddressesMoveGetsThrough: the old host's gate answers nobody new,
// and the new host answers what the clients have sent to the old one. They can send no
// second SYN here, and one of them is behind a strict firewall.
func TestWhoConnectsWhileTheAddressesMoveGetsThrough(t *testing.T) {
	l := newLab(t, "callers")
	l.strict("rt")
	l.strict("db2")
	l.serve("db1")
	l.serve("db2")
	var before []*net.TCPConn
	for _, client := range []string{"near", "far"} {
		for _, s := range services() {
			before = append(before, l.dial(client, s, 0))
		}
	}

	var gate *fence.Gate
	var callers *Callers
	must(t, l.Do("db1", func() (err error) {
		if gate, err = fence.Open(t.Context(), fence.GateConfig{Cluster: "callers",
			Scope: fence.Scope{Ports: []uint16{port}}}, slog.New(slog.DiscardHandler)); err != nil {
			return err
		}
		callers, err = Hear(services())
		return err
	}))
	defer gate.Detach()
	defer callers.Close()
	must(t, gate.OpenUntil(t.Context(), clock.Now().Add(time.Hour)))
	must(t, gate.DelayNewConns(t.Context(), addresses(), time.Hour))

	connected := make(chan error)
	for _, client := range []string{"near", "far"} {
		for _, s := range services() {
			go func() {
				connected <- l.Do(client, func() error {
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
	var calls []call
	from := map[string]bool{} // a client that waits for a second calls again
	for end := time.Now().Add(patience); len(from) < len(before); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d clients were heard, want %d", len(from), len(before))
		}
		for _, c := range callers.take() {
			calls = append(calls, c)
			from[string(c.packet[12:40])] = true // the client's address is in it
		}
	}
	for _, c := range before { // who is connected goes on
		must(t, echo(c))
	}
	l.dial("db1", services()[0], 0) // and so do this host's own clients
	for _, client := range []string{"near", "far"} {
		out, err := exec.Command("ip", "netns", "exec", l.Namespace(client), "nft",
			"add table inet once; add chain inet once output { type filter hook output priority 0; }; add rule inet once output tcp flags & (syn | ack) == syn drop").CombinedOutput()
		if err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
	}

	for _, a := range addresses() {
		must(t, l.Unbind(t.Context(), "db1", a))
	}
	l.takeOver()
	must(t, l.Do("db1", func() error {
		sent, err := forward(t.Context(), calls)
		if sent != len(calls) {
			t.Errorf("%d were sent on, want %d", sent, len(calls))
		}
		return err
	}))
	for range before {
		must(t, <-connected)
	}
}
