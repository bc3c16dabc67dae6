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

	"github.com/baton-db/baton/internal/api"
)

// How much whoever asks may hold: of time, of memory, of connections.
const (
	headerTime = 2 * time.Second
	readTime   = 5 * time.Second
	writeTime  = 10 * time.Second
	idleTime   = 30 * time.Second
	headerSize = 12 << 10 // with the cookies of other pages on that host; net/http adds 4 kB

	guests       = 256 // connections at a time
	residents    = 256 // beside them, that stay for as long as somebody looks at a page
	guestsOfHost = 64  // from one address
)

// Serve answers on l until ctx ends. With secure it speaks TLS, and with plain as well it
// answers also those who do not. Only HTTP/1 is spoken: nobody who checks needs more, and a
// connection of it holds little.
func Serve(ctx context.Context, l net.Listener, secure *tls.Config, plain bool, h http.Handler, log *slog.Logger) error {
	l = &crowd{Listener: l, from: map[netip.Addr]int{}, most: guests, mostFrom: guestsOfHost}
	switch {
	case secure != nil && plain:
		l = newEither(l, secure)
	case secure != nil:
		l = tls.NewListener(l, secure)
	}
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	server := &http.Server{
		Handler: h, Protocols: &protocols, DisableGeneralOptionsHandler: true,
		ReadHeaderTimeout: headerTime, ReadTimeout: readTime, WriteTimeout: writeTime,
		IdleTimeout: idleTime, MaxHeaderBytes: headerSize,
		BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: withGuest,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	return api.ServeUntilDone(ctx, server, l, func() { _ = server.Close() }) // nobody who only asks loses anything by it
}

type guestKey struct{}

func withGuest(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if heard, ok := conn.(*begun); ok {
		conn = heard.Conn
	}
	return context.WithValue(ctx, guestKey{}, conn)
}

// Stay asks for a request's connection to be one of those that stay open for long. They
// take no room from those that only ask. False: there are too many.
func Stay(r *http.Request) bool {
	g, ok := r.Context().Value(guestKey{}).(*guest)
	return ok && g.crowd.settle(g)
}

// crowd is a listener that lets in only so many at a time, in all and from one
// address: the others are sent away at once.
type crowd struct {
	net.Listener
	most, mostFrom int

	mu   sync.Mutex
	all  int
	from map[netip.Addr]int
	stay int // of those that are in neither number any more
}

// Accept implements net.Listener.
func (c *crowd) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from := addressOf(conn.RemoteAddr())
		if c.enter(from) {
			return &guest{Conn: conn, crowd: c, from: from}, nil
		}
		_ = conn.Close()
	}
}

func addressOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

func (c *crowd) enter(from netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all >= c.most || c.from[from] >= c.mostFrom {
		return false
	}
	c.all++
	c.from[from]++
	return true
}

// gone takes one out of the numbers. The caller holds the lock.
func (c *crowd) gone(from netip.Addr) {
	c.all--
	if c.from[from]--; c.from[from] == 0 {
		delete(c.from, from)
	}
}

func (c *crowd) settle(g *guest) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.place == stays {
		return true
	}
	if g.place != asks || c.stay >= residents {
		return false
	}
	c.gone(g.from)
	c.stay++
	g.place = stays
	return true
}

func (c *crowd) leave(g *guest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch g.place {
	case asks:
		c.gone(g.from)
	case stays:
		c.stay--
	}
	g.place = left
}

// place is in which number a connection counts.
type place int

const (
	asks place = iota
	stays
	left
)

// guest is a connection that has been let in.
type guest struct {
	net.Conn
	crowd *crowd
	from  netip.Addr
	place place // the crowd's lock guards it
}

// Close implements net.Conn.
func (g *guest) Close() error {
	g.crowd.leave(g)
	return g.Conn.Close()
}
