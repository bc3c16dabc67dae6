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

	"github.com/baton-db/baton/internal/platform/clock"
)

// Callers are clients that try to connect while nobody answers them. Each would try again
// only after a second; so the first packet of each is remembered, and sent on once somebody
// answers.
type Callers struct {
	at      []netip.AddrPort
	sockets []int // packet sockets, which see what arrives before a firewall does
}

const (
	// callersRoom is for some thousands of packets, in the memory of the kernel. They
	// take none while there are none.
	callersRoom = 8 << 20
	longest     = 1500 // a SYN may carry data
	loopback    = 1    // the index of lo, in every network namespace
)

// Hear begins to remember who tries to connect to one of those addresses of this host from
// another one. It works in the network namespace of the calling thread, and needs
// CAP_NET_RAW.
func Hear(at []netip.AddrPort) (*Callers, error) {
	c := &Callers{at: at}
	for _, protocol := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6} {
		fd, err := hearSYNs(protocol)
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("hear who connects to %v: %w", at, err)
		}
		c.sockets = append(c.sockets, fd)
	}
	return c, nil
}

func hearSYNs(protocol uint16) (int, error) {
	filter, err := bpf.Assemble(onlySYNs(protocol))
	if err != nil {
		return 0, err
	}
	program := make([]unix.SockFilter, len(filter))
	for i, f := range filter {
		program[i] = unix.SockFilter{Code: f.Op, Jt: f.Jt, Jf: f.Jf, K: f.K}
	}

	// It hears nothing until it is bound.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	err = errors.Join(
		unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
			&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, callersRoom),
	)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: protocol<<8 | protocol>>8})
	}
	if err != nil {
		_ = unix.Close(fd)
	}
	return fd, err
}

// onlySYNs lets the first packets of TCP connections pass.
func onlySYNs(protocol uint16) []bpf.Instruction {
	next, header := bpf.LoadAbsolute{Off: 9, Size: 1}, bpf.Instruction(bpf.LoadMemShift{Off: 0})
	if protocol == unix.ETH_P_IPV6 {
		next, header = bpf.LoadAbsolute{Off: 6, Size: 1}, bpf.LoadConstant{Dst: bpf.RegX, Val: ipv6Len}
	}
	return []bpf.Instruction{
		next,
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_TCP, SkipTrue: 5},
		header,
		bpf.LoadIndirect{Off: 13, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: synFlag | ackFlag},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: synFlag, SkipTrue: 1},
		bpf.RetConstant{Val: longest},
		bpf.RetConstant{Val: 0},
	}
}

// Forward sends on what has been remembered, to wherever the addresses lead from here by
// now, and returns how many tried to connect. It works in the network namespace of the
// calling thread. The error is of the first that could not be sent on.
func (c *Callers) Forward(ctx context.Context) (int, error) { return forward(ctx, c.take()) }

// callersRate is how many are sent on in a second: a server takes in only so many, and its
// kernel drops the others.
const callersRate = 4000

func forward(ctx context.Context, calls []call) (sent int, err error) {
	out := sockets{}
	defer out.close()
	p := pace{rate: callersRate, begun: clock.Now()}
	for _, c := range calls {
		if err := p.wait(ctx); err != nil {
			return p.sent, err
		}
		p.sent++
		if sending := out.forward(c); sending != nil && err == nil {
			err = fmt.Errorf("send on who connects to %s: %w", c.to, sending)
		}
	}
	return p.sent, err
}

// A call is the first packet of a connection.
type call struct {
	packet []byte
	to     netip.AddrPort
}

// forward sends a packet as it is, its sender's address included.
func (s sockets) forward(c call) error {
	from := netip.IPv6Unspecified()
	if c.to.Addr().Is4() {
		from = netip.IPv4Unspecified()
	}
	if err := s.open(from); err != nil {
		return err
	}
	return unix.Sendto(s[from], c.packet, 0, sockaddr(c.to.Addr()))
}

// take returns the calls that have been heard since the last time.
func (c *Callers) take() (calls []call) {
	b := make([]byte, longest)
	for _, fd := range c.sockets {
		for {
			n, from, err := unix.Recvfrom(fd, b, 0)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil {
				break // there is nothing more
			}
			if l, ok := from.(*unix.SockaddrLinklayer); !ok || l.Pkttype != unix.PACKET_HOST || l.Ifindex == loopback {
				continue
			}
			if call, ok := readCall(slices.Clone(b[:n])); ok && slices.Contains(c.at, call.to) {
				calls = append(calls, call)
			}
		}
	}
	return calls
}

// readCall takes the padding of a short frame away, and gives the packet its checksum: the
// kernel leaves that to the network card, or, between two hosts on one machine, to nobody.
func readCall(b []byte) (c call, ok bool) {
	var source, target netip.Addr
	header, length := len(b), 0
	switch {
	case len(b) >= ipv4Len && b[0]>>4 == 4:
		source, target = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:]))
		header, length = int(b[0]&0xf)*4, int(binary.BigEndian.Uint16(b[2:]))
	case len(b) >= ipv6Len && b[0]>>4 == 6:
		source, target = netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:]))
		header, length = ipv6Len, ipv6Len+int(binary.BigEndian.Uint16(b[4:]))
	}

	if length > len(b) || length < header+tcpLen {
		return c, false
	}
	segment := b[header:length]
	binary.BigEndian.PutUint16(segment[16:], 0)
	binary.BigEndian.PutUint16(segment[16:], checksum(source, target, segment))
	return call{b[:length], netip.AddrPortFrom(target, binary.BigEndian.Uint16(segment[2:]))}, true
}

// Close ends it. It may take tens of milliseconds: the kernel first sees every processor
// forget the sockets.
func (c *Callers) Close() {
	if c == nil {
		return
	}
	for _, fd := range c.sockets {
		_ = unix.Close(fd)
	}
}
