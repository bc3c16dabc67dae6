package peer

import (
	"cmp"
	"context"
	"net"
	"net/netip"
)

// Network creates the connections between agents.
type Network interface {
	Listen(ctx context.Context, at netip.AddrPort) (net.Listener, error)
	Dial(ctx context.Context, d *net.Dialer, to netip.AddrPort) (net.Conn, error)
}

// TCP is the network of this machine.
type TCP struct{}

// Listen implements Network.
func (TCP) Listen(ctx context.Context, at netip.AddrPort) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", at.String())
}

// Dial implements Network.
func (TCP) Dial(ctx context.Context, d *net.Dialer, to netip.AddrPort) (net.Conn, error) {
	return d.DialContext(ctx, "tcp", to.String())
}

func (o Options) network() Network { return cmp.Or[Network](o.Network, TCP{}) }
