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

// sender sends Ethernet frames out of any interface. It receives nothing, so
// that it costs nothing while it is idle.
type sender struct{ fd int }

func openSender(ns netns.NsHandle) (*sender, error) {
	s := &sender{}
	err := nlconn.In(int(ns), func() (err error) {
		s.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	return s, nil
}

func (s *sender) close() error { return unix.Close(s.fd) }

func (s *sender) send(index int, frames ...[]byte) error {
	for _, f := range frames {
		to := &unix.SockaddrLinklayer{Ifindex: index, Halen: 6, Protocol: uint16(f[13])<<8 | uint16(f[12])}
		copy(to.Addr[:], f[:6])
		if err := unix.Sendto(s.fd, f, 0, to); err != nil {
			return err
		}
	}
	return nil
}

// neighbourFilter passes solicitations and advertisements only, of all IPv6
// packets of a host: next header and ICMPv6 type, at their places in a frame
// without extension headers, which neighbour discovery never has.
func neighbourFilter() ([]bpf.RawInstruction, error) {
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

// listen opens a socket that hears what neighbours on a link say of addresses
// of one family. It hears it before the firewall does, also while muted.
func (s *Set) listen(l link, v6 bool) (*packet.Conn, error) {
	proto, cfg := etherARP, &packet.Config{}
	if v6 {
		filter, err := neighbourFilter()
		if err != nil {
			return nil, fmt.Errorf("assemble the packet filter: %w", err)
		}
		proto, cfg.Filter = etherIPv6, filter
	}

	var conn *packet.Conn
	err := nlconn.In(int(s.ns), func() (err error) {
		conn, err = packet.Listen(&net.Interface{Index: l.index, Name: l.name, HardwareAddr: l.mac}, packet.Raw, proto, cfg)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", l.name, err)
	}
	return conn, nil
}

// retire closes a socket without making the caller wait: the kernel first sees
// every processor forget it, which can take tens of milliseconds.
func (s *Set) retire(conn *packet.Conn) {
	s.closing.Go(func() { _ = conn.Close() })
}

// ask asks who has ip, again after every interval, and hands what other hosts claim of it,
// with the frame in which they do, to f, until f says that it is enough, or ctx ends.
func (s *Set) ask(ctx context.Context, l link, ip netip.Addr, question []byte, again time.Duration,
	f func(c claim, frame []byte) (enough bool)) error {
	conn, err := s.listen(l, ip.Is6())
	if err != nil {
		return err
	}
	defer s.retire(conn)
	// A deadline in the past ends a read that is under way.
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()

	buf := make([]byte, 1514)
	for ctx.Err() == nil {
		err := errors.Join(s.sender.send(l.index, question), conn.SetReadDeadline(time.Now().Add(again)))
		if err != nil {
			return fmt.Errorf("ask for %s on %s: %w", ip, l.name, err)
		}
		for ctx.Err() == nil {
			n, _, err := conn.ReadFrom(buf)
			if timeout(err) {
				break
			}
			if err != nil {
				return fmt.Errorf("hear who has %s on %s: %w", ip, l.name, err)
			}
			c, ok := claimIn(buf[:n])
			if ok && c.ip == ip && c.mac.String() != l.mac.String() && f(c, buf[:n]) {
				return nil
			}
		}
	}
	return nil
}

// askOnce returns the first that somebody answers with; nil: nobody did.
func (s *Set) askOnce(ctx context.Context, l link, ip netip.Addr, question []byte,
	again time.Duration) (mac net.HardwareAddr, err error) {
	err = s.ask(ctx, l, ip, question, again, func(c claim, _ []byte) bool { mac = c.mac; return true })
	return mac, err
}

func timeout(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}
