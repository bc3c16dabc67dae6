package preflight

import (
	"bytes"
	"context"
	"net"
	"sync"
)

// greeting is the first packet of a server, which names its version to whoever connects:
// one that is too old for Baton's accounts can be told by nothing else.
type greeting struct {
	mu     sync.Mutex
	packet []byte
}

func (g *greeting) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &heard{Conn: conn, by: g}, nil
}

// version is empty if there was no greeting.
func (g *greeting) version() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	const header, protocol = 4, 10
	if len(g.packet) <= header || g.packet[header] != protocol {
		return ""
	}
	version, _, _ := bytes.Cut(g.packet[header+1:], []byte{0})
	return string(version)
}

// heard is a connection of which the first packet is kept.
type heard struct {
	net.Conn
	by *greeting
}

func (h *heard) Read(b []byte) (int, error) {
	n, err := h.Conn.Read(b)
	h.by.mu.Lock()
	defer h.by.mu.Unlock()
	if h.by.packet == nil && n > 0 {
		h.by.packet = bytes.Clone(b[:n])
	}
	return n, err
}
