package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// greetingDialer returns a connection once the server has sent its greeting, and keeps one
// that is still waiting for the next probe.
//
// The kernel of a frozen server accepts connections. When the server resumes, it counts each
// one that was closed meanwhile toward max_connect_errors, and would block this host.
type greetingDialer struct {
	mu      sync.Mutex
	waiting *net.TCPConn
}

func (d *greetingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if conn := d.swap(nil); conn != nil {
		if err := d.awaitGreeting(ctx, conn); err == nil {
			return conn, nil
		} else if ctx.Err() != nil {
			return nil, err
		}
	}

	// Keepalive ends a waiting connection whose host has restarted or is unreachable.
	dialer := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 2}}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn)
	if err := d.awaitGreeting(ctx, tcp); err != nil {
		return nil, err
	}
	return tcp, nil
}

// awaitGreeting waits for the first byte without reading it. It keeps the connection if ctx
// ends first, and closes it on any other error.
func (d *greetingDialer) awaitGreeting(ctx context.Context, conn *net.TCPConn) error {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed
		close(interrupted)
	})
	err := peek(conn)
	if !stop() {
		<-interrupted
		if conn.SetReadDeadline(time.Time{}) == nil {
			conn = d.swap(conn)
		}
		err = ctx.Err()
	} else if err == nil {
		err = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true}) // the defaults
	}
	if err != nil && conn != nil {
		conn.Close()
	}
	return err
}

func peek(conn *net.TCPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var n int
	var failed error
	err = raw.Read(func(fd uintptr) bool {
		n, _, failed = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
		return !errors.Is(failed, unix.EAGAIN)
	})
	switch {
	case err != nil:
		return err
	case failed != nil:
		return failed
	case n == 0:
		return io.EOF
	}
	return nil
}

// swap replaces the waiting connection and returns the previous one.
func (d *greetingDialer) swap(conn *net.TCPConn) *net.TCPConn {
	d.mu.Lock()
	defer d.mu.Unlock()
	conn, d.waiting = d.waiting, conn
	return conn
}

func (d *greetingDialer) close() {
	if conn := d.swap(nil); conn != nil {
		conn.Close()
	}
}
