package client

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// trackedSocket is the TCP connection that the driver uses. It can be closed regardless of the
// driver's state, and it counts the bytes sent.
type trackedSocket struct {
	*net.TCPConn
	server     string
	forWrites  bool // A socket for writes is closed when another server becomes the primary.
	bytesSent  atomic.Int64
	unregister func()
}

// Write implements net.Conn.
func (w *trackedSocket) Write(b []byte) (int, error) {
	n, err := w.TCPConn.Write(b)
	w.bytesSent.Add(int64(n))
	return n, err
}

// Close implements net.Conn.
func (w *trackedSocket) Close() error {
	w.unregister()
	return w.TCPConn.Close()
}

// socketSet holds all open sockets.
type socketSet struct {
	deadHostTimeout time.Duration // This is the value of Options.DeadHostTimeout.

	mu      sync.Mutex
	sockets map[*trackedSocket]bool
}

// maxKeepaliveProbes is the largest number of keepalive probes that Linux accepts.
const maxKeepaliveProbes = 127

// dial opens a TCP connection that detects a dead host. While a request is being sent, TCP notices
// that the data is not acknowledged. At other times, TCP uses keepalive probes.
func (ws *socketSet) dial(ctx context.Context, server string, forWrites bool) (*trackedSocket, error) {
	d := net.Dialer{Control: ws.setSocketOptions, KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: time.Second, Interval: time.Second, Count: min(int(ws.deadHostTimeout/time.Second)-1, maxKeepaliveProbes)}}
	c, err := d.DialContext(ctx, "tcp", server)
	if err != nil {
		return nil, err
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil, errors.Join(errors.New("the connection is not a TCP connection"), c.Close())
	}

	w := &trackedSocket{TCPConn: tcp, server: server, forWrites: forWrites}
	w.unregister = sync.OnceFunc(func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(ws.sockets, w)
	})
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.sockets[w] = true
	return w, nil
}

// closeExcept closes all sockets for which keep returns false, and returns how many it closed.
func (ws *socketSet) closeExcept(keep func(*trackedSocket) bool) int {
	ws.mu.Lock()
	var closing []*trackedSocket
	for w := range ws.sockets {
		if !keep(w) {
			closing = append(closing, w)
		}
	}
	ws.mu.Unlock()

	for _, w := range closing {
		_ = w.Close()
	}
	return len(closing)
}

func isNetworkError(err error) bool {
	var network net.Error
	return errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, net.ErrClosed)
}
