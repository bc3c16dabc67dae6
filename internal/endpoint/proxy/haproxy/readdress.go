package haproxy

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/platform/clock"
)

// changeAddress gives the backend's single server the target's address. The server is in
// maintenance during the change, for two reasons.
//
// First, the agent may crash halfway. The next call then finds the server in maintenance at the
// target's address, and knows that old sessions may remain. Second, HAProxy considers a server up
// when it leaves maintenance, so failed checks at the old address no longer count.
func (e *Endpoint) changeAddress(ctx context.Context, socket string, servers map[string]serverState,
	target endpoint.Target) error {
	s, err := e.findServer(servers, e.o.Server)
	if err != nil {
		return err
	}
	ready, maint := e.setServerCommand(s.name, "state ready"), e.setServerCommand(s.name, "state maint")
	if target.Node == "" {
		if s.inMaintenance() {
			return nil
		}
		if err := runCommands(ctx, socket, []string{maint}); err != nil {
			return err
		}
		return e.shutdownSessions(ctx, socket, s.name)
	}
	if len(target.Addresses) == 0 {
		return fmt.Errorf("the target %s has no address", target)
	}

	want := netip.AddrPortFrom(target.Addresses[0], uint16(target.Port))
	switch {
	case s.addr == want && s.isReady():
		return nil
	case s.addr == want && !s.inMaintenance():
		return runCommands(ctx, socket, []string{ready})
	case s.addr != want:
		address := e.setServerCommand(s.name, fmt.Sprintf("addr %s port %d", want.Addr(), want.Port()))
		if err := runCommands(ctx, socket, []string{maint, address}); err != nil {
			return err
		}
		if err := e.waitForAddress(ctx, socket, want); err != nil {
			return err
		}
	}
	if err := e.shutdownSessions(ctx, socket, s.name); err != nil {
		return err
	}
	return runCommands(ctx, socket, []string{ready})
}

// waitForAddress waits until HAProxy uses the new address. Since version 2.9, HAProxy applies an
// address change some time after it has responded to the command. Until then, new clients still
// reach the old address.
func (e *Endpoint) waitForAddress(ctx context.Context, socket string, want netip.AddrPort) error {
	for pause := 100 * time.Microsecond; ; pause = min(2*pause, 50*time.Millisecond) {
		servers, err := readServers(ctx, socket, e.o.Backend, false)
		if err != nil {
			return err
		}
		if servers[e.o.Server].addr == want {
			return nil
		}
		if !clock.Sleep(ctx, pause) {
			return fmt.Errorf("server %s/%s still has the address %s, want %s: %w", e.o.Backend, e.o.Server,
				servers[e.o.Server].addr, want, ctx.Err())
		}
	}
}
