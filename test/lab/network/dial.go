package network

import (
	"context"
	"fmt"
	"net"
	"runtime"

	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
)

// DialContext connects from a host of the lab. The address must be numeric.
func (n Network) DialContext(ctx context.Context, host, network, address string) (conn net.Conn, err error) {
	err = n.RunOnHost(host, func() (err error) {
		var d net.Dialer
		conn, err = d.DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Listen listens on a host of the lab. The address must be numeric.
func (n Network) Listen(host, address string) (listener net.Listener, err error) {
	err = n.RunOnHost(host, func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	})
	return listener, err
}

// RunOnHost runs f on a thread in the host's network namespace. Sockets that f opens remain in that
// namespace.
func (n Network) RunOnHost(host string, f func() error) error {
	ns, err := netns.GetFromName(n.Namespace(host))
	if err != nil {
		return fmt.Errorf("open the namespace of %s: %w", host, err)
	}
	defer ns.Close()
	var g errgroup.Group
	g.Go(func() error {
		// A socket belongs to the namespace of the thread that created it. This thread is never
		// unlocked, so the runtime destroys it afterwards and no other goroutine runs on it.
		runtime.LockOSThread()
		if err := netns.Set(ns); err != nil {
			return fmt.Errorf("enter the namespace of %s: %w", host, err)
		}
		return f()
	})
	return g.Wait()
}
