package haproxy

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/clock"
)

// readdress is for a backend with one server: it gives that target's address. Meanwhile
// the server is in maintenance, so that whoever finds it so at target's address, after an
// agent that died half way, knows that sessions may be left from before. And HAProxy counts
// a server as up that comes back from there, whatever its checks found at the old address.
func (e *Endpoint) readdress(ctx context.Context, socket string, servers map[string]server,
	target endpoint.Target) error {
	s, err := e.find(servers, e.o.Server)
	if err != nil {
		return err
	}
	ready, away := e.set(s.name, "state ready"), e.set(s.name, "state maint")
	if target.Node == "" {
		if s.inMaintenance() {
			return nil
		}
		if err := perform(ctx, socket, []string{away}); err != nil {
			return err
		}
		return e.end(ctx, socket, s.name)
	}
	if len(target.Addresses) == 0 {
		return fmt.Errorf("%s has no address to lead to", target)
	}

	want := netip.AddrPortFrom(target.Addresses[0], uint16(target.Port))
	switch {
	case s.at == want && s.ready():
		return nil
	case s.at == want && !s.inMaintenance():
		return perform(ctx, socket, []string{ready})
	case s.at != want:
		address := e.set(s.name, fmt.Sprintf("addr %s port %d", want.Addr(), want.Port()))
		if err := perform(ctx, socket, []string{away, address}); err != nil {
			return err
		}
		if err := e.arrived(ctx, socket, want); err != nil {
			return err
		}
	}
	if err := e.end(ctx, socket, s.name); err != nil {
		return err
	}
	return perform(ctx, socket, []string{ready})
}

// arrived waits until HAProxy leads to an address that it was given. From 2.9 on it takes
// that over some time after its answer; clients that connect until then get the old one.
func (e *Endpoint) arrived(ctx context.Context, socket string, want netip.AddrPort) error {
	for pause := 100 * time.Microsecond; ; pause = min(2*pause, 50*time.Millisecond) {
		servers, err := states(ctx, socket, e.o.Backend, false)
		if err != nil {
			return err
		}
		if servers[e.o.Server].at == want {
			return nil
		}
		if !clock.Waited(ctx, pause) {
			return fmt.Errorf("%s/%s is still at %s, wanted %s: %w", e.o.Backend, e.o.Server,
				servers[e.o.Server].at, want, ctx.Err())
		}
	}
}
