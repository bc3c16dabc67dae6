package embed

import (
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// temporaryListener holds the peer port until etcd starts. Its port is free as soon as Close returns.
type temporaryListener struct{ *net.TCPListener }

func listenTemporarily(at netip.AddrPort) (temporaryListener, error) {
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	return temporaryListener{l}, err
}

// Close first shuts the socket down. A child process, such as a hosted witness, has a copy of the
// descriptor between its fork and its exec, and that copy would keep listening.
func (l temporaryListener) Close() error {
	if raw, err := l.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) }) // fails only if it no longer listens
	}
	return l.TCPListener.Close()
}
