// Package rawtcp builds TCP segments and sends them through raw sockets, which needs CAP_NET_RAW.
package rawtcp

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// sendTimeout limits the wait for space in the socket's send buffer.
const sendTimeout = 10 * time.Millisecond

// Sockets maps local addresses to their raw sockets.
type Sockets map[netip.Addr]int

// Open opens a raw socket for a local address, unless one is already open. The error is
// EADDRNOTAVAIL if this host does not have the address.
func (s Sockets) Open(local netip.Addr) error {
	if _, is := s[local]; is {
		return nil
	}
	fd, err := unix.Socket(AddressFamily(local), unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	if err := unix.Bind(fd, Sockaddr(local)); err != nil {
		_ = unix.Close(fd)
		return fmt.Errorf("bind a raw socket to %s: %w", local, err)
	}
	s[local] = fd
	wait := unix.NsecToTimeval(sendTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &wait); err != nil {
		return fmt.Errorf("set the send timeout of the raw socket: %w", err)
	}
	return nil
}

// Send sends an IP packet through the open socket of a local address.
func (s Sockets) Send(local, to netip.Addr, packet []byte) error {
	for {
		err := unix.Sendto(s[local], packet, 0, Sockaddr(to))
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Close closes all sockets.
func (s Sockets) Close() {
	for _, fd := range s {
		_ = unix.Close(fd)
	}
}

// AddressFamily returns AF_INET or AF_INET6.
func AddressFamily(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// Sockaddr returns the socket address of an IP address, without a port.
func Sockaddr(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16()}
}
