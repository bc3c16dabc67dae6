// Package nlconn sends requests to the kernel over netlink and reads the responses.
//
// It does not interpret the messages; routes, firewall rules and connections are handled by its
// callers. A late response is never mistaken for the response to a later request.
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

// responseTimeout limits the wait for a response. The kernel responds during the send call, so it
// fails to respond only when it is out of memory.
const responseTimeout = 2 * time.Second

// Conn is a netlink socket with at most one request in flight.
//
// Baton uses it instead of the netlink libraries' connections for two reasons. First, an nftables
// table with the owner flag belongs to one socket. The caller must therefore know the socket's port
// ID, and the socket must stay open after errors. Second, Conn requests one acknowledgement per
// batch instead of one per message, which halves the cost of renewing the primary's lease.
type Conn struct {
	Port uint32 // netlink port ID of this socket, sent in every message header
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
	if err := c.configure(); err != nil {
		c.Close()
		return nil, fmt.Errorf("prepare netlink socket, protocol %d: %w", protocol, err)
	}
	return c, nil
}

func (c *Conn) configure() error {
	if err := unix.Bind(c.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("bind the netlink socket: %w", err)
	}
	name, err := unix.Getsockname(c.fd)
	if err != nil {
		return fmt.Errorf("read the netlink port ID: %w", err)
	}
	sa, ok := name.(*unix.SockaddrNetlink)
	if !ok {
		return fmt.Errorf("read the netlink port ID: unexpected address type %T", name)
	}
	c.Port = sa.Pid
	wait := unix.NsecToTimeval(responseTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(c.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &wait); err != nil {
		return fmt.Errorf("set the receive timeout of the netlink socket: %w", err)
	}

	// Larger buffers and short, descriptive error messages are optional. The connection also works
	// if the kernel does not support them.
	_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4<<20)
	_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 4<<20)
	_ = unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1)
	_ = unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_EXT_ACK, 1)

	// With strict checking, a route dump contains only the requested table. Kernels before 4.20
	// dump all tables.
	_ = unix.SetsockoptInt(c.fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	return nil
}

// Close closes the socket.
func (c *Conn) Close() error { return unix.Close(c.fd) }

// encodeBatch assigns consecutive sequence numbers to the messages and returns their wire format.
// Only one message of a batch requests an acknowledgement, but the kernel reports errors for any of
// them.
func (c *Conn) encodeBatch(msgs []netlink.Message) ([]byte, error) {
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

// receive passes each received message to f, until f reports that the message was the last one.
func (c *Conn) receive(f func(unix.NlMsghdr, []byte) (last bool, err error)) error {
	for {
		n, _, err := unix.Recvfrom(c.fd, c.buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if errors.Is(err, unix.EAGAIN) {
			return fmt.Errorf("the kernel did not respond within %v: %w", responseTimeout, err)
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
				return fmt.Errorf("invalid netlink message length %d in a datagram of %d bytes", h.Len, len(m))
			}
			last, err := f(h, m[unix.SizeofNlMsghdr:h.Len])
			if last || err != nil {
				return err
			}
			m = m[min(int(h.Len+3)&^3, len(m)):]
		}
	}
}

// discardUnread discards the rest of a netlink response. The kernel has queued all of it before the
// send call returns.
func (c *Conn) discardUnread() {
	for {
		if _, _, err := unix.Recvfrom(c.fd, c.buf, unix.MSG_DONTWAIT); err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// Exchange sends the messages in one datagram and passes each response to f, until f reports that
// the response was the last one.
func (c *Conn) Exchange(ctx context.Context, msgs []netlink.Message,
	f func(unix.NlMsghdr, []byte) (last bool, err error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	wire, err := c.encodeBatch(msgs)
	if err != nil {
		return err
	}
	c.discardUnread()
	if err := c.send(wire); err != nil {
		return fmt.Errorf("send a netlink message to the kernel: %w", err)
	}
	if err = c.receive(f); err != nil {
		c.discardUnread()
	}
	return err
}

// SendBatch sends a batch of changes and waits for the acknowledgement of msgs[ackIndex]. It
// returns the first error that the kernel reports.
func (c *Conn) SendBatch(ctx context.Context, msgs []netlink.Message, ackIndex int) error {
	msgs[ackIndex].Header.Flags |= netlink.Acknowledge
	return c.Exchange(ctx, msgs, func(h unix.NlMsghdr, body []byte) (bool, error) {
		if h.Type != unix.NLMSG_ERROR || h.Seq < msgs[0].Header.Sequence {
			return false, nil
		}
		err := DecodeError(h, body)
		return err != nil || h.Seq == msgs[ackIndex].Header.Sequence, err
	})
}

// Query sends a request and passes each response to f. The request either lists all objects of a
// kind (flag Dump) or gets one object by name (flag Acknowledge). Concurrent changes can interrupt
// only a dump. After ErrDumpInterrupted, the results passed to f may be incomplete.
func (c *Conn) Query(ctx context.Context, request netlink.Message, f func(body []byte) error) error {
	request.Header.Flags |= netlink.Request
	var interrupted error
	return c.Exchange(ctx, []netlink.Message{request}, func(h unix.NlMsghdr, body []byte) (bool, error) {
		if h.Seq != c.seq {
			return false, nil
		}
		if h.Flags&unix.NLM_F_DUMP_INTR != 0 {
			interrupted = ErrDumpInterrupted
		}
		if h.Type == unix.NLMSG_DONE || h.Type == unix.NLMSG_ERROR {
			return true, cmp.Or(DecodeError(h, body), interrupted)
		}
		return false, f(body)
	})
}

// ErrDumpInterrupted means that the data changed during a dump. The caller should repeat the dump.
var ErrDumpInterrupted = errors.New("the netlink dump was interrupted by a concurrent change")

// DecodeError decodes the body of an NLMSG_ERROR or NLMSG_DONE message. It returns nil if the
// kernel reports success. The error includes the kernel's message text, if there is one.
func DecodeError(h unix.NlMsghdr, body []byte) error {
	if len(body) < 4 {
		return errors.New("truncated netlink acknowledgement")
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

// RunInNamespace runs f on a thread in the network namespace with the given file descriptor. If
// namespace is not positive, it calls f directly. Use it for sockets that can be opened only in the
// thread's namespace; they remain in that namespace afterwards.
func RunInNamespace(namespace int, f func() error) error {
	if namespace <= 0 {
		return f()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread is never unlocked, so it ends with the goroutine
		if err := unix.Setns(namespace, unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("enter the network namespace: %w", err)
			return
		}
		done <- f()
	}()
	return <-done
}
