// Package tickle resets the client connections of a dead host by sending "tickle ACKs", which make
// each client discover that its connection is gone.
//
// For each connection, it sends ACKs with arbitrary sequence numbers from the VIP that this host
// has taken over. The client's kernel responds with the numbers that it expects (RFC 9293, section
// 3.10.7.4; RFC 5961, section 5). This host's kernel does not know the connection and responds with
// a matching reset (section 3.5.2). An idle client gets ECONNRESET within milliseconds instead of
// waiting forever.
//
// Working connections are never affected, because this host's kernel sends the reset only for
// connections that it does not have. A new connection to this host survives, even from the same
// client port: the client's response is just a duplicate ACK. The package must never send from an
// address that this host does not have, or after the caller has withdrawn permission.
//
// A stateful firewall on the path drops an ACK above the window as invalid, and passes one below
// the window as a late duplicate. With unknown sequence numbers, one ACK in four passes. The second
// packet is therefore a SYN-ACK. The Linux firewall passes it regardless of its numbers, because it
// may know less about the connection than the two ends do, and the client responds as it does to
// the ACK (RFC 5961, section 4.2). Three more ACKs follow. Together with the first one they cover
// the numbers {0, 2³¹}², so one of them is always below both windows. The SYN-ACK is not sent
// first, because a client's kernel may limit its responses to SYNs per second.
//
// For clients that connect while the VIPs move and get no response from the old host, see
// SYNForwarder.
package tickle

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/clock"
)

// A Connection is a client's TCP connection to the old host.
type Connection struct {
	Local, Remote netip.AddrPort // the VIP and the client's address
}

// ErrNotAllowed reports that sending stopped because Options.IsAllowed returned false.
var ErrNotAllowed = errors.New("this host is no longer allowed to send from the VIPs")

// Options configures Send.
type Options struct {
	// Rate is the number of packets per second. The default is 100,000, which is 54 Mbit/s and
	// covers 10,000 connections, with five packets each, in half a second.
	Rate int
	// IsAllowed reports whether this host may still send from the VIPs. It is called before every
	// burst, that is, every few milliseconds.
	IsAllowed func() bool
}

const (
	defaultPacketsPerSecond = 100_000
	burstSize               = 64 // packets that are sent or skipped between two checks of the rate limit
	// sendTimeout limits the wait for space in the socket's send buffer.
	sendTimeout = 10 * time.Millisecond
)

// Result is the outcome of Send.
type Result struct {
	Connections int   // connections for which all necessary packets were handed to the kernel
	Failed      int   // connections for which a packet could not be sent
	FirstErr    error // the error of the first failed connection
}

// Send sends tickle packets to all connections. Every connection gets its first packet before any
// gets its second, because most need only one. A client that has responded gets no more packets.
// Send works in the network namespace of the calling thread, and needs CAP_NET_RAW.
//
// It returns an error if it stops early: because ctx ended, with ErrNotAllowed, or because this
// host does not have one of the addresses.
func Send(ctx context.Context, all []Connection, o Options) (Result, error) {
	sockets := rawSockets{}
	defer sockets.closeAll()
	for _, c := range all {
		if err := sockets.open(c.Local.Addr()); err != nil {
			return Result{}, err
		}
	}

	responses, err := newResponseTracker(all, sockets)
	if err != nil {
		return Result{}, err
	}
	defer responses.closeSockets()
	done := make([]bool, len(all)) // the client has responded, or sending to it failed
	var sent Result
	p := packetPacer{packetsPerSecond: o.Rate, startedAt: clock.Now()}
	if p.packetsPerSecond == 0 {
		p.packetsPerSecond = defaultPacketsPerSecond
	}
	for round, n := range tickleACKSegments() {
		for i, c := range all {
			if (round*len(all)+i)%burstSize == 0 {
				if err := p.wait(ctx); err != nil {
					return sent, err
				}
				if o.IsAllowed != nil && !o.IsAllowed() {
					return sent, ErrNotAllowed
				}
				responses.pollResponses(func(i int) { done[i] = true })
			}

			if done[i] {
				continue
			}
			p.sentPackets++
			if err := sockets.send(c, n); err != nil {
				done[i] = true
				sent.Failed++
				if sent.FirstErr == nil {
					sent.FirstErr = fmt.Errorf("send from %s to %s: %w", c.Local, c.Remote, err)
				}
			}
		}
	}

	sent.Connections = len(all) - sent.Failed
	return sent, nil
}

// segmentFields holds the sequence number, the acknowledgement number and the flags of a TCP
// segment.
type segmentFields struct {
	seq, ack uint32
	flags    byte
}

func tickleACKSegments() []segmentFields {
	const half = 1 << 31
	return []segmentFields{{0, 0, ackFlag}, synAck(), {half, half, ackFlag}, {0, half, ackFlag}, {half, 0, ackFlag}}
}

func synAck() segmentFields { return segmentFields{0, 0, synFlag | ackFlag} }

// packetPacer limits the packet rate, so that no network switch or neighbour table on the path has
// to drop packets.
type packetPacer struct {
	packetsPerSecond, sentPackets int
	startedAt                     cluster.Instant
}

// wait blocks until the packets sent so far are within the rate limit.
func (p *packetPacer) wait(ctx context.Context) error {
	due := time.Duration(p.sentPackets) * time.Second / time.Duration(p.packetsPerSecond)
	ahead := due - clock.Now().Sub(p.startedAt)
	if ahead >= time.Millisecond {
		clock.Sleep(ctx, ahead)
	}
	return ctx.Err()
}

// rawSockets maps each source address to its raw socket. The kernel binds a socket only to an
// address that this host has.
type rawSockets map[netip.Addr]int

func (s rawSockets) open(from netip.Addr) error {
	if _, is := s[from]; is {
		return nil
	}
	fd, err := unix.Socket(familyOf(from), unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	s[from] = fd
	if err := unix.Bind(fd, sockaddr(from)); err != nil {
		return fmt.Errorf("bind a raw socket to %s: %w", from, err)
	}
	wait := unix.NsecToTimeval(sendTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &wait); err != nil {
		return fmt.Errorf("set the send timeout: %w", err)
	}
	return nil
}

func (s rawSockets) send(c Connection, n segmentFields) error {
	b := buildPacket(c.Local, c.Remote, n)
	for {
		err := unix.Sendto(s[c.Local.Addr()], b, 0, sockaddr(c.Remote.Addr()))
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func (s rawSockets) closeAll() {
	for _, fd := range s {
		_ = unix.Close(fd)
	}
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func sockaddr(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16()}
}
