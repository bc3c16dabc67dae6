package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// pinger sends ICMP echo requests (RFC 792, RFC 4443 section 4) over a connected raw socket, so the
// kernel delivers only packets from the target host.
type pinger struct {
	address netip.Addr
	conn    *net.IPConn
	id, seq uint16
}

func (p *pinger) isIPv4() bool { return p.address.Unmap().Is4() }

// ping sends one echo request and waits until the host replies or ctx is done.
func (p *pinger) ping(ctx context.Context) (ResultClass, string) {
	if err := p.openSocket(); err != nil {
		return classifyProbeError(err) // there may be no route to the host
	}
	class, detail := classifyProbeError(p.exchangeEcho(ctx))
	if class != ClassOK && class != ClassTimeout {
		p.closeSocket() // the next ping opens a new socket
	}
	return class, detail
}

func (p *pinger) openSocket() error {
	if p.conn != nil {
		return nil
	}
	network := "ip6:ipv6-icmp"
	if p.isIPv4() {
		network = "ip4:icmp"
	}
	to := &net.IPAddr{IP: p.address.Unmap().AsSlice(), Zone: p.address.Zone()}
	conn, err := net.DialIP(network, nil, to)
	if err != nil {
		return fmt.Errorf("open a socket to ping %s: %w", p.address, err)
	}
	p.conn, p.id = conn, uint16(rand.Uint32())
	return nil
}

func (p *pinger) closeSocket() {
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
}

func (p *pinger) exchangeEcho(ctx context.Context) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		return errors.New("cannot ping: the context has no deadline")
	}
	conn := p.conn
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}

	// Cancelling the context before its deadline also interrupts the wait.
	stop := context.AfterFunc(ctx, func() { conn.SetReadDeadline(time.Unix(1, 0)) })
	defer func() {
		if !stop() {
			p.closeSocket() // close the socket, or the cancellation callback could interrupt the next ping
		}
	}()
	p.seq++
	request := icmp.Message{Type: ipv6.ICMPTypeEchoRequest,
		Body: &icmp.Echo{ID: int(p.id), Seq: int(p.seq), Data: p.payload()}}
	reply, protocol := icmp.Type(ipv6.ICMPTypeEchoReply), 58
	if p.isIPv4() {
		request.Type, reply, protocol = ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply, 1
	}
	packet, err := request.Marshal(nil) // the kernel computes the ICMPv6 checksum
	if err != nil {
		return err
	}
	if _, err := conn.Write(packet); err != nil {
		return err
	}
	buffer := make([]byte, 1500)
	for {
		n, _, err := conn.ReadFrom(buffer)
		if err != nil {
			return err
		}
		m, err := icmp.ParseMessage(protocol, buffer[:n])
		if err != nil || m.Type != reply {
			continue
		}
		if e, ok := m.Body.(*icmp.Echo); ok && e.ID == int(p.id) && e.Seq == int(p.seq) {
			return nil
		}
	}
}

// payload returns the echo data, which distinguishes this pinger's requests from those of other
// programs.
func (p *pinger) payload() []byte {
	return binary.BigEndian.AppendUint32([]byte("baton"), uint32(p.id)<<16|uint32(p.seq))
}
