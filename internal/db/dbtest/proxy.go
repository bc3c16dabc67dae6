package dbtest

import (
	"io"
	"net"
	"sync"
	"testing"
)

// limitProxy is a TCP proxy that can limit how many bytes it forwards from the server to the
// client.
type limitProxy struct {
	port int

	mu        sync.Mutex
	cond      *sync.Cond
	remaining int64 // bytes that may still be forwarded; negative means no limit
	closed    bool
	conns     []net.Conn
}

// newLimitProxy starts a proxy to a server, initially without a limit.
func newLimitProxy(t testing.TB, n *testNode) *limitProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &limitProxy{port: l.Addr().(*net.TCPAddr).Port, remaining: -1}
	p.cond = sync.NewCond(&p.mu)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", n.address())
			if err != nil {
				client.Close()
				continue
			}
			p.track(client, server)
			running.Go(func() { defer server.Close(); _, _ = io.Copy(server, client) })
			running.Go(func() { defer client.Close(); _, _ = io.Copy(client, &limitedConn{server, p}) })
		}
	})

	t.Cleanup(func() {
		l.Close()
		p.shutdown()
		running.Wait()
	})

	return p
}

func (p *limitProxy) track(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conns...)
}

// allowBytes sets how many more bytes the proxy forwards. A negative value removes the limit.
func (p *limitProxy) allowBytes(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remaining = bytes
	p.cond.Broadcast()
}

func (p *limitProxy) shutdown() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.cond.Broadcast()
	for _, c := range p.conns {
		c.Close()
	}
}

// limitedConn reads from the server and blocks when the proxy's byte limit is reached.
type limitedConn struct {
	net.Conn
	proxy *limitProxy
}

func (r *limitedConn) Read(b []byte) (int, error) {
	p := r.proxy
	p.mu.Lock()
	for p.remaining == 0 && !p.closed {
		p.cond.Wait()
	}
	closed := p.closed
	if p.remaining > 0 {
		b = b[:min(int64(len(b)), p.remaining)]
	}
	p.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	n, err := r.Conn.Read(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.remaining > 0 {
		p.remaining -= min(p.remaining, int64(n))
	}
	return n, err
}
