// Package nlconn hands requests to the kernel over netlink, and answers what it says.
//
// It knows no routes, firewalls and connections: what is in a message is its callers'
// business. The rule: an answer that came too late is not taken for that to the next question.
package nlconn

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// answerWait bounds the wait for an answer of the kernel. It answers inside
// the send; only a kernel that is out of memory stays silent.
const answerWait = 2 * time.Second

// Conn is one netlink socket with one request in flight.
//
// The libraries' connections are not used for requests because a table with
// the owner flag belongs to one socket, whose port number the caller must know
// and which must outlive an error; and because one answer for a whole batch,
// instead of one for each message, is half of the cost of a renewal.
type Conn struct {
	Port uint32 // the kernel's name for this socket, in every message's header
	fd   int
	seq  uint32
	buf  []byte
}

// Dial opens a socket in the network namespace of the calling thread.
func Dial(protocol int) (*Conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return nil, fmt.Errorf("open netlink socket, protocol %d: %w", protocol, err)
	}
	c := &Conn{fd: fd, buf: make([]byte, 256<<10)}
	if err := c.prepare(); err != nil {
		c.Close()
		return nil, fmt.Errorf("prepare netlink socket, protocol %d: %w", protocol, err)
	}
	return c, nil
}

func (c *Conn) prepare() error {
	if err := unix.Bind(c.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("bind: %w", err)
	}
	name, err := unix.Getsockname(c.fd)
	if err != nil {
		return fmt.Errorf("read own port: %w", err)
	}
	sa, ok := name.(*unix.SockaddrNetlink)
	if !ok {
		return fmt.Errorf("read own port: the socket's name is a %T", name)
	}
	c.Port = sa.Pid
	wait := unix.NsecToTimeval(answerWait.Nanoseconds())
	if err := unix.SetsockoptTimeval(c.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &wait); err != nil {
		return fmt.Errorf("bound the wait for answers: %w", err)
	}

	// Larger buffers and short errors with a text are a convenience: a kernel
	// without them works as well.
	_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20)
	_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 4<<20)
	_ = unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1)
	_ = unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_EXT_ACK, 1)

	// Strictly, dumps of routes are of the table that was asked for; before 4.20 of all.
	_ = unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	return nil
}

// Close ends the connection.
func (c *Conn) Close() error { return unix.Close(c.fd) }

// number gives the messages consecutive sequence numbers and returns their
// wire form. Only the last one asks for an acknowledgement; errors come for any.
func (c *Conn) number(msgs []netlink.Message) ([]byte, error) {
	var wire []byte
	for i := range msgs {
		c.seq++
		msgs[i].Header.Sequence = c.seq
		msgs[i].Header.PID = c.Port
		msgs[i].Header.Length = uint32(unix.SizeofNlMsghdr + (len(msgs[i].Data)+3)&^3)
		b, err := msgs[i].MarshalBinary()
		if err != nil {
			return nil, fmt.Errorf("encode netlink message: %w", err)
		}
		wire = append(wire, b...)
	}
	return wire, nil
}

func (c *Conn) send(wire []byte) error {
	for {
		err := unix.Sendto(c.fd, wire, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// receive hands each waiting message to f, until f says that it was the last.
func (c *Conn) receive(f func(unix.NlMsghdr, []byte) (last bool, err error)) error {
	for {
		n, _, err := unix.Recvfrom(c.fd, c.buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if errors.Is(err, unix.EAGAIN) {
			return fmt.Errorf("the kernel did not answer within %v: %w", answerWait, err)
		}
		if err != nil {
			return err
		}
		for m := c.buf[:n]; len(m) >= unix.SizeofNlMsghdr; {
			h := unix.NlMsghdr{
				Len:   binary.NativeEndian.Uint32(m),
				Type:  binary.NativeEndian.Uint16(m[4:]),
				Flags: binary.NativeEndian.Uint16(m[6:]),
				Seq:   binary.NativeEndian.Uint32(m[8:]),
				Pid:   binary.NativeEndian.Uint32(m[12:]),
			}
			if h.Len < unix.SizeofNlMsghdr || int(h.Len) > len(m) {
				return fmt.Errorf("netlink message of %d bytes in a datagram of %d", h.Len, len(m))
			}
			last, err := f(h, m[unix.SizeofNlMsghdr:h.Len])
			if last || err != nil {
				return err
			}
			m = m[min(int(h.Len+3)&^3, len(m)):]
		}
	}
}

// drain throws away what is left of an answer. The kernel has queued all of it
// before the send returned.
func (c *Conn) drain() {
	for {
		if _, _, err := unix.Recvfrom(c.fd, c.buf, unix.MSG_DONTWAIT); err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// Exchange sends messages in one datagram and hands each answer to f, until f says that it
// was the last.
func (c *Conn) Exchange(ctx context.Context, msgs []netlink.Message,
	f func(unix.NlMsghdr, []byte) (last bool, err error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	wire, err := c.number(msgs)
	if err != nil {
		return err
	}
	c.drain()
	if err := c.send(wire); err != nil {
		return fmt.Errorf("send to the kernel: %w", err)
	}
	if err = c.receive(f); err != nil {
		c.drain()
	}
	return err
}

// Change sends a batch, reads until the acknowledgement of message acked, and returns
// the first error that the kernel reports.
func (c *Conn) Change(ctx context.Context, msgs []netlink.Message, acked int) error {
	msgs[acked].Header.Flags |= netlink.Acknowledge
	return c.Exchange(ctx, msgs, func(h unix.NlMsghdr, body []byte) (bool, error) {
		if h.Type != unix.NLMSG_ERROR || h.Seq < msgs[0].Header.Sequence {
			return false, nil
		}
		err := Refusal(h, body)
		return err != nil || h.Seq == msgs[acked].Header.Sequence, err
	})
}

// Ask hands each answer to a question to f. It is for everything of a kind (flag Dump), or
// for one thing by its name (Acknowledge), which no change of others interrupts. What was
// given may have holes where the error is ErrInterrupted.
func (c *Conn) Ask(ctx context.Context, question netlink.Message, f func(body []byte) error) error {
	question.Header.Flags |= netlink.Request
	var interrupted error
	return c.Exchange(ctx, []netlink.Message{question}, func(h unix.NlMsghdr, body []byte) (bool, error) {
		if h.Seq != c.seq {
			return false, nil
		}
		if h.Flags&unix.NLM_F_DUMP_INTR != 0 {
			interrupted = ErrInterrupted
		}
		if h.Type == unix.NLMSG_DONE || h.Type == unix.NLMSG_ERROR {
			return true, cmp.Or(Refusal(h, body), interrupted)
		}
		return false, f(body)
	})
}

// ErrInterrupted says that what was dumped changed meanwhile: dump again.
var ErrInterrupted = errors.New("the dump was interrupted by a change")

// Refusal decodes the body of an NLMSG_ERROR, or of the end of a dump; nil where the kernel
// refuses nothing. It has the kernel's own words, if there are any.
func Refusal(h unix.NlMsghdr, body []byte) error {
	if len(body) < 4 {
		return errors.New("netlink acknowledgement is cut short")
	}
	code := int32(binary.NativeEndian.Uint32(body))
	if code == 0 {
		return nil
	}
	errno := unix.Errno(-code)
	attrs := 4
	if h.Type == unix.NLMSG_ERROR {
		attrs += unix.SizeofNlMsghdr // with NETLINK_CAP_ACK the failed message's header comes first
	}
	if h.Flags&unix.NLM_F_ACK_TLVS == 0 || len(body) < attrs {
		return errno
	}
	ad, err := netlink.NewAttributeDecoder(body[attrs:])
	if err != nil {
		return errno
	}
	for ad.Next() {
		if ad.Type() == unix.NLMSGERR_ATTR_MSG {
			return fmt.Errorf("%s: %w", ad.String(), errno)
		}
	}
	return errno
}

// In runs f on a thread that is in the network namespace of that file descriptor, if it is
// one; for sockets that can only be opened in the namespace of the thread. They stay in it.
func In(namespace int, f func() error) error {
	if namespace <= 0 {
		return f()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // and never unlock: the thread ends with the goroutine
		if err := unix.Setns(namespace, unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("enter the network namespace: %w", err)
			return
		}
		done <- f()
	}()
	return <-done
}
