package server

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/baton-db/baton/internal/core/cluster"
)

// The sustained query rate and the burst size. The DNS server runs in the process that renews the
// lease, so a flood of queries must not make the primary lose its role. Resolvers that cache
// responses for a second send far fewer queries.
const (
	maxQueriesPerSecond = 5000
	maxQueryBurst       = 1000
)

const rejectRateLimited rejectReason = "too many at a time"

var errRateLimited = errors.New("DNS query rate limit exceeded")

// rateLimiter is a token bucket that allows maxQueriesPerSecond queries per second.
type rateLimiter struct {
	mu        sync.Mutex
	tokens    float64
	updatedAt cluster.Instant // when tokens was last updated; 0 before the first query
}

func (p *rateLimiter) allow(now cluster.Instant) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.updatedAt == 0 {
		p.tokens = maxQueryBurst
	} else if now > p.updatedAt {
		p.tokens = min(maxQueryBurst, p.tokens+now.Sub(p.updatedAt).Seconds()*maxQueriesPerSecond)
	}
	p.updatedAt = max(p.updatedAt, now)
	if p.tokens < 1 {
		return false
	}
	p.tokens--
	return true
}

// rateLimitedReader drops queries that exceed the rate limit, before they are parsed.
type rateLimitedReader struct {
	dns.Reader
	s *Server
}

func (p rateLimitedReader) ReadUDP(conn *net.UDPConn, timeout time.Duration) ([]byte, *dns.SessionUDP, error) {
	m, from, err := p.Reader.ReadUDP(conn, timeout)
	if err != nil || p.s.limiter.allow(p.s.o.Now()) {
		return m, from, err
	}
	p.s.rejections.count(rejectRateLimited, ipOf(from.RemoteAddr()), nil)
	return m[:0], from, nil // an empty message is ignored, and its buffer is reused
}

func (p rateLimitedReader) ReadTCP(conn net.Conn, timeout time.Duration) ([]byte, error) {
	m, err := p.Reader.ReadTCP(conn, timeout)
	if err != nil || p.s.limiter.allow(p.s.o.Now()) {
		return m, err
	}
	p.s.rejections.count(rejectRateLimited, ipOf(conn.RemoteAddr()), nil)
	return nil, errRateLimited // the error closes the connection
}

func ipOf(a net.Addr) netip.Addr {
	at, _ := netip.ParseAddrPort(a.String())
	return at.Addr().Unmap()
}
