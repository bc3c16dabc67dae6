package dbtest

import (
	"io"
	"net"
	"sync"
	"testing"
)

// byteLimitProxy is a TCP proxy that can limit how many bytes it forwards from the server to the
// client.
type byteLimitProxy struct {
	port int

	mu             sync.Mutex
	cond           *sync.Cond
	remainingBytes int64 // bytes that may still be forwarded; negative means no limit
	closed         bool
	conns          []net.Conn
}

// newByteLimitProxy starts a proxy to a server, initially without a limit.
func newByteLimitProxy(t testing.TB, n *testNode) *byteLimitProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &byteLimitProxy{port: l.Addr().(*net.TCPAddr).Port, remainingBytes: -1}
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
			p.trackConns(client, server)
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

func (p *byteLimitProxy) trackConns(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conns...)
}

// allowBytes sets how many more bytes the proxy forwards. A negative value removes the limit.
func (p *byteLimitProxy) allowBytes(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remainingBytes = bytes
	p.cond.Broadcast()
}

func (p *byteLimitProxy) shutdown() {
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
	proxy *byteLimitProxy
}

func (r *limitedConn) Read(b []byte) (int, error) {
	p := r.proxy
	p.mu.Lock()
	for p.remainingBytes == 0 && !p.closed {
		p.cond.Wait()
	}
	closed := p.closed
	if p.remainingBytes > 0 {
		b = b[:min(int64(len(b)), p.remainingBytes)]
	}
	p.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	n, err := r.Conn.Read(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.remainingBytes > 0 {
		p.remainingBytes -= min(p.remainingBytes, int64(n))
	}
	return n, err
}
