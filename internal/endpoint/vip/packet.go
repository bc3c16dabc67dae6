package vip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netns"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// frameSender sends Ethernet frames on any interface. It receives nothing, so it has no cost while
// idle.
type frameSender struct{ fd int }

func newFrameSender(ns netns.NsHandle) (*frameSender, error) {
	s := &frameSender{}
	err := nlconn.RunInNamespace(int(ns), func() (err error) {
		s.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	return s, nil
}

func (s *frameSender) close() error { return unix.Close(s.fd) }

func (s *frameSender) send(index int, frames ...[]byte) error {
	for _, f := range frames {
		to := &unix.SockaddrLinklayer{Ifindex: index, Halen: 6, Protocol: uint16(f[13])<<8 | uint16(f[12])}
		copy(to.Addr[:], f[:6])
		if err := unix.Sendto(s.fd, f, 0, to); err != nil {
			return err
		}
	}
	return nil
}

// neighbourDiscoveryFilter returns a BPF filter that accepts only IPv6 neighbour solicitations and
// advertisements. It checks the next header and the ICMPv6 type at fixed offsets, because neighbour
// discovery uses no extension headers.
func neighbourDiscoveryFilter() ([]bpf.RawInstruction, error) {
	return bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: etherLen + 6, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: protoICMPv6, SkipTrue: 4},
		bpf.LoadAbsolute{Off: etherLen + ipv6Len, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ndSolicit, SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ndAdvert, SkipTrue: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	})
}

// listenForNeighbourFrames opens a socket that receives ARP or neighbour discovery frames on a
// link. The socket gets the frames before the firewall filters them, so it also works while the
// firewall blocks ARP for the VIPs.
func (s *Set) listenForNeighbourFrames(l link, v6 bool) (*packet.Conn, error) {
	proto, cfg := etherARP, &packet.Config{}
	if v6 {
		filter, err := neighbourDiscoveryFilter()
		if err != nil {
			return nil, fmt.Errorf("assemble the packet filter: %w", err)
		}
		proto, cfg.Filter = etherIPv6, filter
	}

	var conn *packet.Conn
	err := nlconn.RunInNamespace(int(s.ns), func() (err error) {
		conn, err = packet.Listen(&net.Interface{Index: l.index, Name: l.name, HardwareAddr: l.mac}, packet.Raw, proto, cfg)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("listen on interface %s: %w", l.name, err)
	}
	return conn, nil
}

// closeSocketInBackground closes a packet socket without blocking the caller. The kernel waits for
// all CPUs to release the socket, which can take tens of milliseconds.
func (s *Set) closeSocketInBackground(conn *packet.Conn) {
	s.closingSockets.Go(func() { _ = conn.Close() })
}

// queryNeighbours sends the query for ip repeatedly, at the given interval. It calls onClaim for
// each frame in which another host claims to have ip. It stops when onClaim returns true or ctx
// ends.
func (s *Set) queryNeighbours(ctx context.Context, l link, ip netip.Addr, query []byte, interval time.Duration,
	onClaim func(c addressOwnershipClaim, frame []byte) (enough bool)) error {
	conn, err := s.listenForNeighbourFrames(l, ip.Is6())
	if err != nil {
		return err
	}
	defer s.closeSocketInBackground(conn)
	// A deadline in the past interrupts a blocked read.
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()

	buf := make([]byte, 1514)
	for ctx.Err() == nil {
		err := errors.Join(s.sender.send(l.index, query), conn.SetReadDeadline(time.Now().Add(interval)))
		if err != nil {
			return fmt.Errorf("send a neighbour query for %s on %s: %w", ip, l.name, err)
		}
		for ctx.Err() == nil {
			n, _, err := conn.ReadFrom(buf)
			if isTimeout(err) {
				break
			}
			if err != nil {
				return fmt.Errorf("receive neighbour replies for %s on %s: %w", ip, l.name, err)
			}
			c, ok := parseOwnershipClaim(buf[:n])
			if ok && c.ip == ip && c.mac.String() != l.mac.String() && onClaim(c, buf[:n]) {
				return nil
			}
		}
	}
	return nil
}

// queryOwnerMAC returns the MAC address in the first reply, or nil if no host replied.
func (s *Set) queryOwnerMAC(ctx context.Context, l link, ip netip.Addr, query []byte,
	interval time.Duration) (mac net.HardwareAddr, err error) {
	err = s.queryNeighbours(ctx, l, ip, query, interval, func(c addressOwnershipClaim, _ []byte) bool { mac = c.mac; return true })
	return mac, err
}

func isTimeout(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}
