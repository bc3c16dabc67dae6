package preflight

import (
	"bytes"
	"context"
	"net"
	"sync"
)

// serverGreetingRecorder captures a server's greeting (the initial handshake packet), which
// contains the server version. This is the only way to read the version of a server that is too old
// to have Baton's accounts.
type serverGreetingRecorder struct {
	mu     sync.Mutex
	packet []byte
}

func (g *serverGreetingRecorder) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &recordingConn{Conn: conn, recorder: g}, nil
}

// version returns the server version from the greeting, or "" if there was no greeting.
func (g *serverGreetingRecorder) version() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	const header, protocol = 4, 10
	if len(g.packet) <= header || g.packet[header] != protocol {
		return ""
	}
	version, _, _ := bytes.Cut(g.packet[header+1:], []byte{0})
	return string(version)
}

// recordingConn is a connection that saves the first packet that it reads.
type recordingConn struct {
	net.Conn
	recorder *serverGreetingRecorder
}

func (h *recordingConn) Read(b []byte) (int, error) {
	n, err := h.Conn.Read(b)
	h.recorder.mu.Lock()
	defer h.recorder.mu.Unlock()
	if h.recorder.packet == nil && n > 0 {
		h.recorder.packet = bytes.Clone(b[:n])
	}
	return n, err
}
