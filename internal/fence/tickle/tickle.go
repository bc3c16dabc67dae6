// Package tickle resets the client connections of a dead host by sending "tickle ACKs", which make
// each client discover that its connection is gone.
//
// For each connection, the package sends ACKs with arbitrary sequence numbers from the VIP that
// this host has taken over. The client's kernel responds with the numbers that it expects (RFC
// 9293, section 3.10.7.4; RFC 5961, section 5). This host's kernel does not know the connection and
// responds with a matching reset (section 3.5.2). An idle client gets ECONNRESET within
// milliseconds instead of waiting forever.
//
// Working connections are never affected, because this host's kernel sends the reset only for
// connections that it does not have. A new connection to this host survives, even from the same
// client port: the client's response is just a duplicate ACK. The package must never send from an
// address that this host does not have, or after Options.IsAllowed has returned false.
//
// A stateful firewall on the path drops an ACK above the TCP window as invalid, and passes an ACK
// below the window as a late duplicate. With unknown sequence numbers, only one ACK in four passes.
// The second packet is therefore a SYN-ACK. The Linux firewall passes a SYN-ACK regardless of its
// numbers, because the firewall may know less about the connection than the two ends do. The client
// responds to the SYN-ACK as it does to an ACK (RFC 5961, section 4.2). Three more ACKs follow. The
// four ACKs use every combination of 0 and 2³¹ as the sequence and acknowledgement numbers, so one
// of them is always below both windows. The SYN-ACK is not sent first, because a client's kernel
// may limit how many SYNs it responds to per second.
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

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fence/rawtcp"
	"github.com/baton-db/baton/internal/platform/clock"
)

// A Connection is a client's TCP connection to the host that had the VIP before.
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
)

// Result is the outcome of Send.
type Result struct {
	Connections int   // connections for which all necessary packets were handed to the kernel
	Failed      int   // connections for which a packet could not be sent
	FirstErr    error // the error of the first failed connection
}

// Send sends tickle ACKs for all given connections. Every connection gets its first packet before
// any connection gets its second, because most need only one. A client that has responded gets no
// more packets. Send works in the network namespace of the calling thread, and needs CAP_NET_RAW.
//
// Send stops early and returns an error if ctx ends, if Options.IsAllowed returns false
// (ErrNotAllowed), or if this host does not have one of the local addresses.
func Send(ctx context.Context, conns []Connection, o Options) (Result, error) {
	sockets := rawtcp.Sockets{}
	defer sockets.Close()
	for _, c := range conns {
		if err := sockets.Open(c.Local.Addr()); err != nil {
			return Result{}, err
		}
	}

	responses, err := newResponseTracker(conns, sockets)
	if err != nil {
		return Result{}, err
	}
	defer responses.closeSockets()
	done := make([]bool, len(conns)) // the client has responded, or sending to it failed
	var sent Result
	p := packetPacer{packetsPerSecond: o.Rate, startedAt: clock.Now()}
	if p.packetsPerSecond == 0 {
		p.packetsPerSecond = defaultPacketsPerSecond
	}
	for round, n := range tickleACKSegments() {
		for i, c := range conns {
			if (round*len(conns)+i)%burstSize == 0 {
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
			if err := sendSegment(sockets, c, n); err != nil {
				done[i] = true
				sent.Failed++
				if sent.FirstErr == nil {
					sent.FirstErr = fmt.Errorf("send from %s to %s: %w", c.Local, c.Remote, err)
				}
			}
		}
	}

	sent.Connections = len(conns) - sent.Failed
	return sent, nil
}

func tickleACKSegments() []rawtcp.SegmentFields {
	const half, ack = 1 << 31, rawtcp.FlagACK
	return []rawtcp.SegmentFields{{Flags: ack}, synAck(), {Seq: half, Ack: half, Flags: ack}, {Ack: half, Flags: ack}, {Seq: half, Flags: ack}}
}

func synAck() rawtcp.SegmentFields {
	return rawtcp.SegmentFields{Flags: rawtcp.FlagSYN | rawtcp.FlagACK}
}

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

func sendSegment(s rawtcp.Sockets, c Connection, n rawtcp.SegmentFields) error {
	return s.Send(c.Local.Addr(), c.Remote.Addr(), rawtcp.BuildPacket(c.Local, c.Remote, n))
}
