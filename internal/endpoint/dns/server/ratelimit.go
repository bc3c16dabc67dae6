package server

import (
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"
)

// The limits on the sustained query rate and on the burst size. The DNS server runs in the process
// that renews the primary's lease. Without a limit, a flood of queries could delay the renewal and
// make the primary lose its role. Resolvers that cache responses for a second stay far below these
// limits.
const (
	maxQueriesPerSecond = 5000
	maxQueryBurst       = 1000
)

const rejectRateLimited rejectReason = "too many at a time"

var errRateLimited = errors.New("DNS query rate limit exceeded")

func newQueryLimiter() *rate.Limiter { return rate.NewLimiter(maxQueriesPerSecond, maxQueryBurst) }

// allowQuery reports whether one more query is within the rate limit.
func (s *Server) allowQuery() bool {
	// The limiter uses only differences between times, so the clock's origin does not matter.
	return s.limiter.AllowN(time.Unix(0, int64(s.options.Now())), 1)
}

// rateLimitedReader drops queries that exceed the rate limit, before they are parsed.
type rateLimitedReader struct {
	dns.Reader
	s *Server
}

func (p rateLimitedReader) ReadUDP(conn *net.UDPConn, timeout time.Duration) ([]byte, *dns.SessionUDP, error) {
	m, from, err := p.Reader.ReadUDP(conn, timeout)
	if err != nil || p.s.allowQuery() {
		return m, from, err
	}
	p.s.rejections.recordRejection(rejectRateLimited, ipOf(from.RemoteAddr()), nil)
	return m[:0], from, nil // drop the query: the DNS library ignores an empty message and reuses its buffer
}

func (p rateLimitedReader) ReadTCP(conn net.Conn, timeout time.Duration) ([]byte, error) {
	m, err := p.Reader.ReadTCP(conn, timeout)
	if err != nil || p.s.allowQuery() {
		return m, err
	}
	p.s.rejections.recordRejection(rejectRateLimited, ipOf(conn.RemoteAddr()), nil)
	return nil, errRateLimited // returning an error makes the DNS library close the TCP connection
}

func ipOf(a net.Addr) netip.Addr {
	at, _ := netip.ParseAddrPort(a.String())
	return at.Addr().Unmap()
}
