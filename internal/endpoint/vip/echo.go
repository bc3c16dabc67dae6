package vip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/internal/platform/nlconn"
)

// A host cannot resolve a VIP by ARP if the VIP is in another network or on loopback, because
// routers are in between. Instead, the host sends an ICMP echo request (RFC 792, RFC 4443 section
// 4) with a token to the VIP. The host that has the VIP reports whether that request has arrived.

// echoTimeout limits how long echo requests are sent to a VIP behind routers, and echoInterval is
// the time between two requests. The timeout allows for a router that is still learning the route,
// or that retries neighbour resolution only after one second.
const (
	echoTimeout  = 1500 * time.Millisecond
	echoInterval = 100 * time.Millisecond
)

// LookupRequest asks a host to find out where the listed addresses lead, as seen from that host.
type LookupRequest struct {
	IPs []netip.Addr `json:"ips"`
	// Token is sent in the echo requests. If it is empty, no echo requests are sent.
	Token string `json:"token,omitempty"`
	// Control is a permanent address (not a VIP) of the host that requested the lookup. A ping to
	// it is a control test: it shows whether ICMP echo requests can reach that host at all.
	Control netip.Addr `json:"control,omitzero"`
}

// EchoResult is the result of sending ICMP echo requests to an address.
type EchoResult struct {
	Via      string        `json:"via"` // next hop according to this host's routes
	Answered bool          `json:"answered,omitempty"`
	Latency  time.Duration `json:"after_ns,omitempty"` // time until the reply
}

// echoPayload returns the payload of an echo request to ip.
func echoPayload(token string, ip netip.Addr) []byte {
	return []byte("baton " + token + " " + ip.String())
}

// sendEchoes sends echo requests to an address until it gets a reply or times out.
func (a *LinkProber) sendEchoes(ctx context.Context, ip netip.Addr, token string) (*EchoResult, error) {
	via, err := a.describeRoute(ip)
	if err != nil {
		return nil, err
	}
	conn, err := a.set.listenICMP(ip.Is6(), false)
	if err != nil {
		return nil, fmt.Errorf("send an ICMP echo request to %s: %w", ip, err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	r := &EchoResult{Via: via}
	body := echoPayload(token, ip)
	began := clock.Now()
	for seq := 1; ctx.Err() == nil; seq++ {
		// The kernel fills in the ICMPv6 checksum.
		m := icmp.Message{Type: echoType(ip.Is6()), Body: &icmp.Echo{ID: 0xba, Seq: seq, Data: body}}
		frame, err := m.Marshal(nil)
		if err != nil {
			return nil, fmt.Errorf("send an ICMP echo request to %s: %w", ip, err)
		}
		if _, err := conn.WriteTo(frame, &net.IPAddr{IP: ip.AsSlice()}); err != nil {
			return r, fmt.Errorf("send an ICMP echo request to %s via %s: %w", ip, via, errors.Unwrap(err))
		}
		_ = conn.SetReadDeadline(time.Now().Add(echoInterval))
		if awaitEchoReply(conn, ip.Is6(), body) {
			r.Answered, r.Latency = true, clock.Now().Sub(began)
			return r, nil
		}
	}

	return r, nil
}

func echoType(v6 bool) icmp.Type {
	if v6 {
		return ipv6.ICMPTypeEchoRequest
	}
	return ipv4.ICMPTypeEcho
}

// awaitEchoReply reads until an echo reply with the given payload arrives or the read deadline
// expires.
func awaitEchoReply(conn net.PacketConn, v6 bool, body []byte) bool {
	buf := make([]byte, 1500)
	for {
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			return false
		}
		if bytes.Equal(parseEchoPayload(buf[:n], v6), body) {
			return true
		}
	}
}

// parseEchoPayload returns the payload of an echo request or reply, or nil for any other packet.
func parseEchoPayload(packet []byte, v6 bool) []byte {
	protocol := 1
	if v6 {
		protocol = protoICMPv6
	}
	m, err := icmp.ParseMessage(protocol, packet)
	if err != nil {
		return nil
	}
	e, ok := m.Body.(*icmp.Echo)
	if !ok {
		return nil
	}
	return e.Data
}

// listenICMP opens a socket that receives either echo requests to this host or echo replies.
func (s *Set) listenICMP(v6, receiveRequests bool) (conn net.PacketConn, err error) {
	network, at := "ip4:icmp", "0.0.0.0"
	if v6 {
		network, at = "ip6:ipv6-icmp", "::"
	}
	err = nlconn.RunInNamespace(int(s.ns), func() (err error) {
		conn, err = new(net.ListenConfig).ListenPacket(context.Background(), network, at)
		return err
	})
	if err != nil {
		return nil, err
	}
	kind4, kind6 := ipv4.ICMPTypeEchoReply, ipv6.ICMPTypeEchoReply
	if receiveRequests {
		kind4, kind6 = ipv4.ICMPTypeEcho, ipv6.ICMPTypeEchoRequest
	}
	if v6 {
		var f ipv6.ICMPFilter
		f.SetAll(true)
		f.Accept(kind6)
		err = ipv6.NewPacketConn(conn).SetICMPFilter(&f)
	} else {
		var f ipv4.ICMPFilter
		f.SetAll(true)
		f.Accept(kind4)
		err = ipv4.NewPacketConn(conn).SetICMPFilter(&f)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("set the ICMP filter: %w", err), conn.Close())
	}
	return conn, nil
}

// describeRoute returns the gateway and interface that this host uses to reach ip.
func (a *LinkProber) describeRoute(ip netip.Addr) (string, error) {
	routes, err := a.set.kernel.handle.RouteGet(ip.AsSlice())
	if err != nil || len(routes) == 0 {
		return "", fmt.Errorf("there is no route to %s: %w", ip, err)
	}
	name := a.set.kernel.interfaceName(routes[0].LinkIndex)
	if gw, ok := netip.AddrFromSlice(routes[0].Gw); ok {
		return gw.Unmap().String() + " on " + name, nil
	}
	return name, nil
}

// EchoListener records the ICMP echo requests that arrive at this host.
type EchoListener struct {
	conns   []net.PacketConn
	readers sync.WaitGroup

	mu       sync.Mutex
	received map[string]bool
	updated  chan struct{} // closed when an echo request is recorded
}

// ListenForICMPEchoes starts recording the echo requests that carry one of the tokens, for the address
// families of ips. The caller must close the listener.
func (s *Set) ListenForICMPEchoes(ips []netip.Addr, tokens []string) (*EchoListener, error) {
	e := &EchoListener{received: map[string]bool{}, updated: make(chan struct{})}
	for _, v6 := range []bool{false, true} {
		if !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Is6() == v6 }) {
			continue
		}
		conn, err := s.listenICMP(v6, true)
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("listen for ICMP echo requests: %w", err)
		}
		e.conns = append(e.conns, conn)
		e.readers.Go(func() { e.readEchoes(conn, v6, tokens) })
	}
	return e, nil
}

func (e *EchoListener) readEchoes(conn net.PacketConn, v6 bool, tokens []string) {
	buf := make([]byte, 1500)
	for {
		n, _, err := conn.ReadFrom(buf)
		if err != nil {
			return
		}
		words := strings.Fields(string(parseEchoPayload(buf[:n], v6)))
		if len(words) != 3 || words[0] != "baton" || !slices.Contains(tokens, words[1]) {
			continue
		}
		e.mu.Lock()
		e.received[words[1]+" "+words[2]] = true
		close(e.updated)
		e.updated = make(chan struct{})
		e.mu.Unlock()
	}
}

// WaitForEchoRequest reports whether an echo request with the token, sent to ip, has arrived. It
// waits for the request until ctx ends.
func (e *EchoListener) WaitForEchoRequest(ctx context.Context, token string, ip netip.Addr) bool {
	for {
		e.mu.Lock()
		came, updated := e.received[token+" "+ip.String()], e.updated
		e.mu.Unlock()
		if came {
			return true
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return false
		}
	}
}

// Close stops the listener and waits for its goroutines.
func (e *EchoListener) Close() {
	for _, c := range e.conns {
		_ = c.Close()
	}
	e.readers.Wait()
}
