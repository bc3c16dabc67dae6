package probe

import (
	"context"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

func (p *Prober) probePort(ctx context.Context) (ResultClass, string) {
	return classifyProbeError(CheckPort(ctx, netip.AddrPortFrom(p.target.Address, p.target.Port).String()))
}

// CheckPort checks whether HOST:PORT accepts connections, without completing one: it replies to the
// SYN-ACK with a reset, so the server never sees the probe. Otherwise the server would log an
// aborted connection for each probe and, if it resolves host names, block this host after
// max_connect_errors probes.
func CheckPort(ctx context.Context, address string) error {
	d := net.Dialer{ControlContext: func(_ context.Context, _, _ string, raw syscall.RawConn) (err error) {
		controlled := raw.Control(func(fd uintptr) {
			// With quick ACKs disabled, the kernel delays the final ACK of the handshake (tcp(7)).
			// Closing with a zero linger time then sends a reset instead.
			if err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0); err == nil {
				err = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
			}
		})
		if controlled != nil {
			return controlled
		}
		return err
	}}

	conn, err := d.DialContext(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err
}
