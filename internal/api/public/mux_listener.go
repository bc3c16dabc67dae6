package public

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"
)

// tlsHandshakeByte is the first byte of every TLS connection. No HTTP method starts with it.
const tlsHandshakeByte = 0x16

// muxListener accepts both TLS and plain HTTP on one port, so that load balancers can keep their
// plain health checks while users log in over TLS.
type muxListener struct {
	net.Listener
	tlsConfig *tls.Config

	startOnce     sync.Once
	acceptedConns chan net.Conn
	done          chan struct{}
	err           error // the error that ended the accept loop; set before done is closed
}

func newMuxListener(l net.Listener, tlsConfig *tls.Config) *muxListener {
	return &muxListener{Listener: l, tlsConfig: tlsConfig, acceptedConns: make(chan net.Conn), done: make(chan struct{})}
}

// Accept implements net.Listener. A client that connects but sends nothing does not block Accept.
func (e *muxListener) Accept() (net.Conn, error) {
	e.startOnce.Do(func() { go e.acceptLoop() })
	select {
	case conn := <-e.acceptedConns:
		return conn, nil
	case <-e.done:
		return nil, e.err
	}
}

func (e *muxListener) acceptLoop() {
	defer close(e.done)
	for {
		conn, err := e.Listener.Accept()
		var temporary interface{ Temporary() bool }
		if errors.As(err, &temporary) && temporary.Temporary() {
			time.Sleep(10 * time.Millisecond) // Wait after a temporary error, such as too many open files.
			continue
		}
		if err != nil {
			e.err = err
			return
		}
		go e.detectProtocol(conn)
	}
}

// detectProtocol reads the first byte, wraps the connection in TLS if needed, and passes it to
// Accept.
func (e *muxListener) detectProtocol(conn net.Conn) {
	peeked := &peekedConn{Conn: conn}
	_ = conn.SetReadDeadline(time.Now().Add(headerTimeout)) // If the connection is closed, the Read below reports the error.
	if n, err := conn.Read(peeked.firstByte[:]); n == 0 || err != nil {
		_ = conn.Close() // a load balancer may only check that the port is open
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	var ready net.Conn = peeked
	if peeked.firstByte[0] == tlsHandshakeByte {
		ready = tls.Server(peeked, e.tlsConfig)
	}
	select {
	case e.acceptedConns <- ready:
	case <-e.done:
		_ = conn.Close()
	}
}

// peekedConn is a connection whose first byte was already read. Read returns that byte first.
type peekedConn struct {
	net.Conn
	firstByte         [1]byte
	firstByteReturned bool
}

// Read implements net.Conn.
func (b *peekedConn) Read(to []byte) (int, error) {
	if b.firstByteReturned || len(to) == 0 {
		return b.Conn.Read(to)
	}
	b.firstByteReturned = true
	to[0] = b.firstByte[0]
	return 1, nil
}
