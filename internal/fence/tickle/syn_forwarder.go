package tickle

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/fence/rawtcp"
	"github.com/baton-db/baton/internal/platform/clock"
)

// SYNForwarder captures the SYN packets of clients that try to connect while the VIPs move to
// another host. Such a client would send its SYN again only after a second. To avoid that delay,
// the forwarder keeps the packets and forwards them as soon as the new host responds.
type SYNForwarder struct {
	addrs   []netip.AddrPort
	sockets []int // packet sockets, which see incoming packets before the firewall does
}

const (
	// synBufferSize is enough kernel memory for several thousand packets. An empty buffer uses no
	// memory.
	synBufferSize = 8 << 20
	maxSYNLen     = 1500 // the length limit allows for a SYN that carries data
	loopbackIndex = 1    // the index of lo, in every network namespace
)

// NewSYNForwarder starts capturing connection attempts from other hosts to the given local
// addresses. It works in the network namespace of the calling thread, and needs CAP_NET_RAW.
func NewSYNForwarder(localAddrs []netip.AddrPort) (*SYNForwarder, error) {
	c := &SYNForwarder{addrs: localAddrs}
	for _, protocol := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6} {
		fd, err := openSYNSocket(protocol)
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("capture connection attempts to %v: %w", localAddrs, err)
		}
		c.sockets = append(c.sockets, fd)
	}
	return c, nil
}

func openSYNSocket(protocol uint16) (int, error) {
	filter, err := bpf.Assemble(synFilter(protocol))
	if err != nil {
		return 0, err
	}
	program := make([]unix.SockFilter, len(filter))
	for i, f := range filter {
		program[i] = unix.SockFilter{Code: f.Op, Jt: f.Jt, Jf: f.Jf, K: f.K}
	}

	// The socket receives nothing until it is bound.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	err = errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
			&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, synBufferSize),
	)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: protocol<<8 | protocol>>8})
	}
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, err
}

// synFilter returns a BPF program that accepts only the initial SYN of a TCP connection.
func synFilter(protocol uint16) []bpf.Instruction {
	next, header := bpf.LoadAbsolute{Off: 9, Size: 1}, bpf.Instruction(bpf.LoadMemShift{Off: 0})
	if protocol == unix.ETH_P_IPV6 {
		next, header = bpf.LoadAbsolute{Off: 6, Size: 1}, bpf.LoadConstant{Dst: bpf.RegX, Val: rawtcp.IPv6HeaderLen}
	}
	return []bpf.Instruction{
		next,
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_TCP, SkipTrue: 5},
		header,
		bpf.LoadIndirect{Off: 13, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: rawtcp.FlagSYN | rawtcp.FlagACK},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: rawtcp.FlagSYN, SkipTrue: 1},
		bpf.RetConstant{Val: maxSYNLen},
		bpf.RetConstant{Val: 0},
	}
}

// Forward sends the captured SYN packets to the host that now has the addresses, and returns their
// number. If packets cannot be sent, it returns the first error. It works in the network namespace
// of the calling thread.
func (c *SYNForwarder) Forward(ctx context.Context) (int, error) {
	return forwardSYNPackets(ctx, c.readCapturedPackets())
}

// synForwardRate is the number of packets forwarded per second. A server accepts connections at a
// limited rate, and its kernel drops the excess.
const synForwardRate = 4000

func forwardSYNPackets(ctx context.Context, packets []synPacket) (sent int, err error) {
	out := rawtcp.Sockets{}
	defer out.Close()
	p := packetPacer{packetsPerSecond: synForwardRate, startedAt: clock.Now()}
	for _, c := range packets {
		if err := p.wait(ctx); err != nil {
			return p.sentPackets, err
		}
		p.sentPackets++
		if sending := forwardSYN(out, c); sending != nil && err == nil {
			err = fmt.Errorf("forward connection attempt to %s: %w", c.destination, sending)
		}
	}
	return p.sentPackets, err
}

// synPacket is the first packet of a connection.
type synPacket struct {
	packet      []byte
	destination netip.AddrPort
}

// forwardSYN sends a packet unchanged, including its source address.
func forwardSYN(s rawtcp.Sockets, c synPacket) error {
	from := netip.IPv6Unspecified()
	if c.destination.Addr().Is4() {
		from = netip.IPv4Unspecified()
	}
	if err := s.Open(from); err != nil {
		return err
	}
	return s.Send(from, c.destination.Addr(), c.packet)
}

// readCapturedPackets returns the packets that were captured since the previous call.
func (c *SYNForwarder) readCapturedPackets() (packets []synPacket) {
	b := make([]byte, maxSYNLen)
	for _, fd := range c.sockets {
		for {
			n, from, err := unix.Recvfrom(fd, b, 0)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil {
				break // no more packets are queued
			}
			if l, ok := from.(*unix.SockaddrLinklayer); !ok || l.Pkttype != unix.PACKET_HOST || l.Ifindex == loopbackIndex {
				continue
			}
			if call, ok := parseSYN(slices.Clone(b[:n])); ok && slices.Contains(c.addrs, call.destination) {
				packets = append(packets, call)
			}
		}
	}
	return packets
}

// parseSYN parses a captured SYN packet and prepares it for forwarding. It removes the padding of a
// short Ethernet frame and computes the TCP checksum. The checksum may be missing, because the
// kernel leaves it to the network card, and omits it between two virtual hosts on the same machine.
func parseSYN(b []byte) (c synPacket, ok bool) {
	var source, target netip.Addr
	header, length := len(b), 0
	switch {
	case len(b) >= rawtcp.IPv4HeaderLen && b[0]>>4 == 4:
		source, target = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:]))
		header, length = int(b[0]&0xf)*4, int(binary.BigEndian.Uint16(b[2:]))
	case len(b) >= rawtcp.IPv6HeaderLen && b[0]>>4 == 6:
		source, target = netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:]))
		header, length = rawtcp.IPv6HeaderLen, rawtcp.IPv6HeaderLen+int(binary.BigEndian.Uint16(b[4:]))
	}

	if length > len(b) || length < header+rawtcp.TCPHeaderLen {
		return c, false
	}
	segment := b[header:length]
	binary.BigEndian.PutUint16(segment[16:], 0)
	binary.BigEndian.PutUint16(segment[16:], rawtcp.Checksum(source, target, segment))
	return synPacket{b[:length], netip.AddrPortFrom(target, binary.BigEndian.Uint16(segment[2:]))}, true
}

// Close closes the packet sockets. It may take tens of milliseconds, because the kernel waits until
// no CPU uses them any more.
func (c *SYNForwarder) Close() {
	if c == nil {
		return
	}
	for _, fd := range c.sockets {
		_ = unix.Close(fd)
	}
}
