package public

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/api/server"
)

// Limits on the time, memory and connections that clients can use.
const (
	headerTimeout  = 2 * time.Second
	readTimeout    = 5 * time.Second
	writeTimeout   = 10 * time.Second
	idleTimeout    = 30 * time.Second
	maxHeaderBytes = 12 << 10 // Leaves room for cookies of other web apps on the host. net/http adds 4 kB.

	maxConns          = 256 // The maximum number of concurrent connections.
	maxLongLivedConns = 256 // The maximum number of additional connections for open web UI pages.
	maxConnsPerAddr   = 64  // The maximum number of concurrent connections from one address.
)

// Serve serves HTTP on l until ctx is canceled. If tlsConfig is set, it serves TLS; if plain is
// also set, it accepts unencrypted connections on the same port. It supports only HTTP/1, which is
// enough for health checks and uses little memory per connection.
func Serve(ctx context.Context, l net.Listener, tlsConfig *tls.Config, plain bool, h http.Handler, log *slog.Logger) error {
	l = &limitListener{Listener: l, connsPerAddr: map[netip.Addr]int{}, maxTotal: maxConns, maxPerAddr: maxConnsPerAddr}
	switch {
	case tlsConfig != nil && plain:
		l = newMuxListener(l, tlsConfig)
	case tlsConfig != nil:
		l = tls.NewListener(l, tlsConfig)
	}
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	httpServer := &http.Server{
		Handler: h, Protocols: &protocols, DisableGeneralOptionsHandler: true,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout,
		IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: contextWithConn,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	return server.ServeUntilDone(ctx, httpServer, l, func() { _ = httpServer.Close() }) // closing abruptly is safe for read-only requests
}

type connContextKey struct{}

func contextWithConn(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if peeked, ok := conn.(*peekedConn); ok {
		conn = peeked.Conn
	}
	return context.WithValue(ctx, connContextKey{}, conn)
}

// MarkConnLongLived moves a request's connection to the separate quota for long-lived connections, so
// that it does not take capacity from short requests. It returns false if that quota is full.
func MarkConnLongLived(r *http.Request) bool {
	g, ok := r.Context().Value(connContextKey{}).(*limitedConn)
	return ok && g.listener.markLongLived(g)
}

// limitListener limits the number of concurrent connections, in total and per address. It closes
// excess connections immediately.
type limitListener struct {
	net.Listener
	maxTotal, maxPerAddr int

	mu             sync.Mutex
	totalConns     int
	connsPerAddr   map[netip.Addr]int
	longLivedConns int // Long-lived connections do not count toward the other limits.
}

// Accept implements net.Listener.
func (c *limitListener) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from := ipAddressOf(conn.RemoteAddr())
		if c.acquireConnSlot(from) {
			return &limitedConn{Conn: conn, listener: c, remoteAddr: from}, nil
		}
		_ = conn.Close()
	}
}

func ipAddressOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

func (c *limitListener) acquireConnSlot(from netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.totalConns >= c.maxTotal || c.connsPerAddr[from] >= c.maxPerAddr {
		return false
	}
	c.totalConns++
	c.connsPerAddr[from]++
	return true
}

// decrementConnCount removes one connection from the total and per-address counts. The caller must
// hold the lock.
func (c *limitListener) decrementConnCount(from netip.Addr) {
	c.totalConns--
	if c.connsPerAddr[from]--; c.connsPerAddr[from] == 0 {
		delete(c.connsPerAddr, from)
	}
}

func (c *limitListener) markLongLived(conn *limitedConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn.class == connLongLived {
		return true
	}
	if conn.class != connRegular || c.longLivedConns >= maxLongLivedConns {
		return false
	}
	c.decrementConnCount(conn.remoteAddr)
	c.longLivedConns++
	conn.class = connLongLived
	return true
}

func (c *limitListener) releaseConnSlot(conn *limitedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch conn.class {
	case connRegular:
		c.decrementConnCount(conn.remoteAddr)
	case connLongLived:
		c.longLivedConns--
	}
	conn.class = connClosed
}

// connClass identifies the connection limit that a connection counts toward.
type connClass int

const (
	connRegular connClass = iota
	connLongLived
	connClosed
)

// limitedConn is a connection that a limitListener has accepted.
type limitedConn struct {
	net.Conn
	listener   *limitListener
	remoteAddr netip.Addr
	class      connClass // The listener's mutex guards this field.
}

// Close implements net.Conn.
func (g *limitedConn) Close() error {
	g.listener.releaseConnSlot(g)
	return g.Conn.Close()
}
