package wholeagent

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/baton-db/baton/internal/platform/clock"
)

const linkDelay = 300 * time.Microsecond

// network implements peer.Network. As with TCP, data waits while a link is cut.
type network struct{ p *process }

func (n network) Listen(context.Context, netip.AddrPort) (net.Listener, error) {
	l := newListener(n.p)
	n.p.listener.Store(l)
	return l, nil
}

func (n network) Dial(ctx context.Context, d *net.Dialer, to netip.AddrPort) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, time.Minute))
	defer cancel()
	from, w := n.p, n.p.w
	h := w.findHost(func(h *host) bool { return h.address == to.Addr() })
	if err := from.transmit(ctx, h); err != nil {
		return nil, err
	}
	remote := read(w, func() *process { return h.agent })
	if remote == nil || !remote.isRunning() || remote.listener.Load() == nil {
		return nil, syscall.ECONNREFUSED
	}
	l := remote.listener.Load()
	client, clientLink := net.Pipe()
	server, serverLink := net.Pipe()
	if !send(l.open, l.accepted, server) {
		return nil, syscall.ECONNREFUSED
	}
	go forward(from, remote, clientLink, serverLink)
	go forward(remote, from, serverLink, clientLink)
	return client, nil
}

// transmit waits until a packet of the agent has reached a host.
func (p *process) transmit(ctx context.Context, to *host) error {
	_, err := withFaults(ctx, p, peerCalls, func(ctx context.Context) (bool, error) {
		return clock.Sleep(ctx, linkDelay) && p.w.await(ctx, func() bool { return p.h.IsConnectedTo(to.ModelHost) }), ctx.Err()
	})
	return err
}

// forward carries one direction of a connection. The receiver learns of its end only over a working link.
func forward(from, to *process, in, out net.Conn) {
	defer context.AfterFunc(from.lifetime, func() { _ = in.Close() })()
	segments := make(chan []byte, 4096) // a writer never waits, because it may hold a sync.Mutex
	go func() {
		defer close(segments)
		for buffer := make([]byte, 1<<14); ; {
			n, err := in.Read(buffer)
			if err != nil {
				return
			}
			segments <- bytes.Clone(buffer[:n])
		}
	}()
	for segment := range segments {
		if from.transmit(from.lifetime, to.h) != nil {
			break
		}
		if _, err := out.Write(segment); err != nil {
			break
		}
	}
	_ = in.Close()
	from.w.await(to.lifetime, func() bool { return from.h.IsConnectedTo(to.h.ModelHost) })
	_ = out.Close()
}

// listener implements net.Listener.
type listener struct {
	open     context.Context
	close    context.CancelFunc
	accepted chan net.Conn
}

func newListener(p *process) *listener {
	l := &listener{accepted: make(chan net.Conn)}
	l.open, l.close = context.WithCancel(p.lifetime)
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error { l.close(); return nil }
func (*listener) Addr() net.Addr { return &net.TCPAddr{} }
