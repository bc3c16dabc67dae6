package bfd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	port = 3784 // BFD control port (RFC 5881, section 4)
	// Packets are sent from a port in this range. The port stays the same for the whole session.
	minSourcePort, maxSourcePort = 49152, 65535
	// dscpNetworkControl is the traffic class for network control (CS6), which network switches
	// prioritize.
	dscpNetworkControl = 0xc0
)

// listener receives BFD packets for one address family.
type listener struct {
	conn *net.UDPConn
	raw  syscall.RawConn
}

func listen(v6 bool) (*listener, error) {
	name := "udp4"
	if v6 {
		name = "udp6"
	}
	lc := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return withSocketFD(raw, func(fd int) error {
			if v6 {
				return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVHOPLIMIT, 1)
			}
			return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_RECVTTL, 1)
		})
	}}

	conn, err := lc.ListenPacket(context.Background(), name, fmt.Sprintf(":%d", port))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("%w: check whether another BFD daemon runs on this host, such as FRR's bfdd or BIRD", err)
	}
	if err != nil {
		return nil, err
	}
	udp := conn.(*net.UDPConn)
	raw, err := udp.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, udp.Close())
	}
	return &listener{udp, raw}, nil
}

func (l *listener) close() { _ = l.conn.Close() }

// packetHandler is called with the source address, TTL and payload of a packet.
type packetHandler func(from netip.Addr, ttl int, b []byte)

// readUntilClosed delivers packets until the socket is closed.
func (l *listener) readUntilClosed(handle packetHandler) {
	for {
		err := l.raw.Read(func(fd uintptr) bool { return receiveOnePacket(int(fd), handle) })
		if err != nil {
			return
		}
	}
}

// readQueuedPackets delivers the packets that are already queued in the socket.
func (l *listener) readQueuedPackets(handle packetHandler) {
	_ = l.raw.Control(func(fd uintptr) {
		for receiveOnePacket(int(fd), handle) {
		}
	})
}

// receiveOnePacket passes one queued packet, if there is one, to the handler. After a socket error,
// only that packet is lost, and the socket stays in use.
func receiveOnePacket(fd int, handle packetHandler) bool {
	var b, control [256]byte
	n, m, _, from, err := unix.Recvmsg(fd, b[:], control[:], unix.MSG_DONTWAIT)
	if errors.Is(err, unix.EAGAIN) {
		return false
	}
	if err != nil {
		return errors.Is(err, unix.EINTR)
	}
	handle(addrFromSockaddr(from), receivedTTL(control[:m]), b[:n])
	return true
}

func addrFromSockaddr(sa unix.Sockaddr) netip.Addr {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrFrom4(sa.Addr)
	case *unix.SockaddrInet6:
		return netip.AddrFrom16(sa.Addr)
	}
	return netip.Addr{}
}

// receivedTTL returns the TTL of a received packet, or 0 if the kernel did not report it.
func receivedTTL(control []byte) int {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return 0
	}
	for _, m := range messages {
		v4 := m.Header.Level == unix.IPPROTO_IP && m.Header.Type == unix.IP_TTL
		v6 := m.Header.Level == unix.IPPROTO_IPV6 && m.Header.Type == unix.IPV6_HOPLIMIT
		if (v4 || v6) && len(m.Data) >= 4 {
			return int(binary.NativeEndian.Uint32(m.Data))
		}
	}
	return 0
}

// errPeerNotListening means that the neighbour rejected an earlier packet because its BFD port is
// closed.
const errPeerNotListening = syscall.ECONNREFUSED

// sender sends BFD packets to one neighbour, from one source port.
type sender struct {
	to         netip.Addr
	from       netip.Addr
	conn       net.Conn
	sourcePort int
}

// send sends a packet, and opens the socket first if needed. The socket is opened late, and again
// after an error, because the route to the neighbour may not exist yet or may have changed.
func (s *sender) send(b []byte) error {
	if s.conn == nil {
		if err := s.open(); err != nil {
			return err
		}
	}
	_, err := s.conn.Write(b)
	if err != nil && !errors.Is(err, errPeerNotListening) {
		_ = s.conn.Close()
		s.conn = nil
	}
	return err
}

func (s *sender) open() (err error) {
	for range 100 {
		source := s.sourcePort
		if source == 0 {
			source = minSourcePort + rand.IntN(maxSourcePort-minSourcePort+1)
		}
		d := net.Dialer{LocalAddr: &net.UDPAddr{IP: s.from.AsSlice(), Port: source}, Control: s.setSocketOptions}
		s.conn, err = d.Dial("udp", netip.AddrPortFrom(s.to, port).String())
		if err == nil {
			s.sourcePort = source
			return nil
		}
		if s.sourcePort = 0; !errors.Is(err, syscall.EADDRINUSE) {
			return err
		}
	}
	return err
}

func (s *sender) setSocketOptions(_, _ string, raw syscall.RawConn) error {
	return withSocketFD(raw, func(fd int) error {
		if s.to.Is6() {
			return errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS, 255),
				unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_TCLASS, dscpNetworkControl))
		}
		return errors.Join(unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, 255),
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS, dscpNetworkControl))
	})
}

func (s *sender) close() {
	if s.conn != nil {
		_ = s.conn.Close()
	}
}

func withSocketFD(raw syscall.RawConn, do func(fd int) error) error {
	var err error
	if failed := raw.Control(func(fd uintptr) { err = do(int(fd)) }); failed != nil {
		return failed
	}
	return err
}
