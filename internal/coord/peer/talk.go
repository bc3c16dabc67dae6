package peer

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A conversation is for what must be said within milliseconds, again and again: small messages,
// each of which is answered at once, over a connection of their own. Package http would cost twice
// the processor time for each.

// talks is the protocol's name in the handshake.
const talks = "baton-talk/1"

const (
	header      = 8        // of a message: its length and its number
	maxMessage  = 64 << 10 // without the header
	quietTalk   = 30 * time.Second
	dialsAtMost = 8 // tries at a time for one node
)

// Talk has the small messages of other nodes answered. It must be called before Serve.
func (l *Link) Talk(answer func(from cluster.NodeName, message []byte) []byte) { l.answer = answer }

// protocols are those that the link speaks besides HTTP/1.1. That one ends its connection when a call is
// ended: a frozen peer then cannot hold the calls after it.
func (l *Link) protocols(ctx context.Context) map[string]func(*http.Server, *tls.Conn, http.Handler) {
	all := map[string]func(*http.Server, *tls.Conn, http.Handler){}
	if l.answer != nil {
		all[talks] = func(_ *http.Server, conn *tls.Conn, _ http.Handler) { l.listen(ctx, conn) }
	}
	return all
}

// listen answers one other node until it hangs up or ctx ends.
func (l *Link) listen(ctx context.Context, conn *tls.Conn) {
	state := conn.ConnectionState()
	from, err := l.caller(&state)
	if err != nil {
		l.o.Log.Warn("somebody who is no other node of this cluster was turned away", "from", conn.RemoteAddr(), "err", err)
		return
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for {
		_ = conn.SetDeadline(time.Now().Add(quietTalk))
		number, message, err := readMessage(conn)
		if err == nil {
			err = writeMessage(conn, number, l.answer(from, message))
		}
		if err != nil {
			return
		}
	}
}

func readMessage(r io.Reader) (number uint32, message []byte, err error) {
	var head [header]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[:4])
	if length > maxMessage {
		return 0, nil, fmt.Errorf("a message of %d bytes: %d are the most", length, maxMessage)
	}
	message = make([]byte, length)
	_, err = io.ReadFull(r, message)
	return binary.BigEndian.Uint32(head[4:]), message, err
}

func writeMessage(w io.Writer, number uint32, message []byte) error {
	all := make([]byte, header, header+len(message))
	binary.BigEndian.PutUint32(all, uint32(len(message)))
	binary.BigEndian.PutUint32(all[4:], number)
	_, err := w.Write(append(all, message...))
	return err
}

// LineOptions say how a line is kept.
type LineOptions struct {
	To cluster.NodeName
	// Patience is how long an answer may take until another connection is tried beside the
	// one that there is, and Every how often. TCP alone sends again after 200, 600 and 1400 ms, so that a network
	// that is back would not be noticed.
	Patience, Every time.Duration
	// Up is called when there is a new connection: what was said before may have been lost.
	Up func()
}

// A Line is this node's end of the conversation with another node. What is said never waits, and may be lost.
type Line struct {
	LineOptions
	link *Link
	conf *tls.Config

	mu      sync.Mutex
	ctx     context.Context
	conn    *spoken
	number  uint32
	since   time.Time // when the oldest message was sent that has no answer, and none after it has; zero: there is none
	dialled time.Time
	dials   int
	why     error // the last failure
}

// Line makes one. It connects once there is something to say, until ctx ends.
func (l *Link) Line(ctx context.Context, o LineOptions) *Line {
	conf := l.o.Client(o.To).Clone()
	conf.NextProtos = []string{talks}
	line := &Line{LineOptions: o, link: l, conf: conf, ctx: ctx}
	context.AfterFunc(ctx, func() {
		line.mu.Lock()
		defer line.mu.Unlock()
		line.drop(line.conn, ctx.Err())
	})
	return line
}

// spoken is one connection of a line.
type spoken struct {
	conn  net.Conn
	out   chan said
	ended chan struct{}
	once  sync.Once

	mu      sync.Mutex
	waiting map[uint32]func([]byte)
}

type said struct {
	number  uint32
	message []byte
}

func (s *spoken) end() {
	s.once.Do(func() {
		close(s.ended)
		_ = s.conn.Close()
	})
}

// Say sends a message. answered is called with the answer, if one comes.
func (l *Line) Say(message []byte, answered func([]byte)) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil || !l.since.IsZero() && now.Sub(l.since) > l.Patience {
		l.connect(now)
	}
	if l.conn == nil {
		return
	}
	if l.since.IsZero() {
		l.since = now
	}
	l.number++
	l.conn.mu.Lock()
	l.conn.waiting[l.number] = answered
	l.conn.mu.Unlock()
	select {
	case l.conn.out <- said{l.number, message}:
	default: // the other end has taken nothing for long
	}
}

// Why says why the other node does not answer; nil if it does.
func (l *Line) Why() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.conn == nil && l.why == nil:
		return errors.New("there is no connection yet")
	case l.conn == nil || !l.since.IsZero() && time.Since(l.since) > l.Patience:
		return errors.Join(l.why, fmt.Errorf("%s does not answer", l.To))
	}
	return nil
}

// connect tries another connection beside those that are being tried. A node that has been away for long is tried less
// often.
func (l *Line) connect(now time.Time) {
	every := l.Every
	if !l.since.IsZero() {
		every = min(max(every, now.Sub(l.since)/32), time.Second)
	} else {
		l.since = now
	}
	if l.ctx.Err() != nil || l.dials >= dialsAtMost || now.Sub(l.dialled) < every {
		return
	}
	l.dialled = now
	l.dials++
	go func() {
		conn, err := l.dial(every * (dialsAtMost - 2))
		l.mu.Lock()
		l.dials--
		if err != nil {
			l.why = err
			l.mu.Unlock()
			return
		}
		l.drop(l.conn, nil)
		l.conn, l.since, l.why = &spoken{conn: conn, out: make(chan said, 16), ended: make(chan struct{}),
			waiting: map[uint32]func([]byte){}}, time.Time{}, nil
		s := l.conn
		if l.ctx.Err() != nil {
			l.drop(s, l.ctx.Err())
		}
		l.mu.Unlock()

		go s.speak()
		go l.hear(s)
		if l.Up != nil {
			l.Up()
		}
	}()
}

// dial connects. A try that takes longer than a second has been overtaken by others. One whose first
// packet has no answer within that time makes room for the next: the kernel would send it again after a second.
func (l *Line) dial(answer time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, time.Second)
	defer cancel()
	at := l.link.o.Nodes[l.To]
	plain, err := (&net.Dialer{KeepAlive: -1, Timeout: answer}).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return nil, fmt.Errorf("speak with %s: %w", l.To, err)
	}

	conn := tls.Client(plain, l.conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, fmt.Errorf("speak with %s: %w", l.To, err)
	}
	if spoken := conn.ConnectionState().NegotiatedProtocol; spoken != talks {
		_ = conn.Close()
		return nil, fmt.Errorf("speak with %s: its agent is of a version that does not know how", l.To)
	}
	return conn, nil
}

// drop ends a connection. The caller holds the lock.
func (l *Line) drop(s *spoken, why error) {
	if s == nil {
		return
	}
	s.end()
	if l.conn == s {
		l.conn, l.why = nil, why
	}
}

// speak sends what is to be said.
func (s *spoken) speak() {
	for {
		select {
		case <-s.ended:
			return
		case m := <-s.out:
			if err := writeMessage(s.conn, m.number, m.message); err != nil {
				s.end()
				return
			}
		}
	}
}

// hear takes in the answers.
func (l *Line) hear(s *spoken) {
	for {
		number, answer, err := readMessage(s.conn)
		if err != nil {
			l.mu.Lock()
			l.drop(s, fmt.Errorf("speak with %s: %w", l.To, err))
			l.mu.Unlock()
			return
		}
		s.mu.Lock()
		answered := s.waiting[number]
		for n := range s.waiting {
			if n <= number {
				delete(s.waiting, n) // answers come in order
			}
		}
		s.mu.Unlock()
		l.mu.Lock()
		if l.conn == s {
			l.since = time.Time{}
		}
		l.mu.Unlock()
		if answered != nil {
			answered(answer)
		}
	}
}
