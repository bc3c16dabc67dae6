package load

import (
	"context"
	"database/sql/driver"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
)

// A clientRoute is a client host, the address that it connects to, and the account that it uses.
type clientRoute struct {
	host, address, user string
	isLocal             bool // the route of a LocalWriter
}

// A conn is an authenticated connection that keeps the underlying network error, because the driver
// reports a reset and a timeout in the same way.
type conn struct {
	driver.Conn
	netConn *errorTrackingConn
}

// errorClass classifies an error from an operation on the connection.
func (c *conn) errorClass(err error) ErrorClass { return classifyWithNetworkError(c.netConn, err) }

func classifyWithNetworkError(w *errorTrackingConn, err error) ErrorClass {
	if err == nil {
		return OK
	}
	if class := classifyError(err); class != Closed && class != OtherError {
		return class
	}
	if cause := w.firstError(); cause != nil {
		return classifyError(cause)
	}
	return classifyError(err)
}

// connect opens a connection and logs in. Either timeout aborts the attempt, and each timeout
// restarts for every packet.
func (c *Client) connect(ctx context.Context, p clientRoute, connect, responseTimeout time.Duration) (*conn, ErrorClass) {
	w := new(errorTrackingConn)
	cfg := mysql.NewConfig()
	cfg.User, cfg.Passwd, cfg.Net, cfg.Addr, cfg.DBName = p.user, c.opts.Password, "tcp", p.address, "app"
	cfg.Timeout, cfg.ReadTimeout, cfg.WriteTimeout = connect, responseTimeout, responseTimeout
	cfg.InterpolateParams = true // needs only one round trip per write
	cfg.Logger = &mysql.NopLogger{}
	cfg.Params = c.opts.Session
	if c.opts.TLS {
		cfg.TLSConfig = "skip-verify"
	}
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		nc, err := c.opts.Dial(ctx, p.host, network, address)
		if err != nil {
			return nil, err
		}
		w.Conn = nc
		return w, nil
	}

	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		panic(fmt.Sprintf("invalid MySQL driver settings in the load generator: %v", err))
	}
	began := c.rec.now()
	dc, err := connector.Connect(ctx)
	if ctx.Err() != nil { // the load is stopping, so do not record this attempt
		if err == nil {
			dc.Close()
		}
		return nil, OtherError
	}

	class := classifyWithNetworkError(w, err)
	done := ConnectAttempt{Began: began, Took: c.rec.now() - began, Plain: connect == PlainClientTimeout, Class: class}
	if !p.isLocal {
		c.rec.update(func(j *Journal) { j.Connects = append(j.Connects, done) })
	}
	if err != nil {
		return nil, class
	}
	return &conn{Conn: dc, netConn: w}, OK
}

// An errorTrackingConn is a network connection that records its first error.
type errorTrackingConn struct {
	net.Conn
	mu  sync.Mutex
	err error
}

func (w *errorTrackingConn) firstError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

func (w *errorTrackingConn) recordError(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
	}
}

func (w *errorTrackingConn) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	w.recordError(err)
	return n, err
}

func (w *errorTrackingConn) Write(b []byte) (int, error) {
	n, err := w.Conn.Write(b)
	w.recordError(err)
	return n, err
}
