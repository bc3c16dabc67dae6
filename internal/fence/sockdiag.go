package fence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/platform/nlconn"
)

// Message types of linux/sock_diag.h.
const (
	sockDiagByFamily = 20
	sockDestroy      = 21
)

// Sizes and offsets of linux/inet_diag.h.
const (
	diagReqLen   = 56 // struct inet_diag_req_v2
	diagIDLen    = 48 // struct inet_diag_sockid
	diagReqID    = 8  // its offset in a request
	diagMsgID    = 4  // its offset in an answer, struct inet_diag_msg
	diagMsgLen   = 72
	diagBytecode = 1 // INET_DIAG_REQ_BYTECODE
	diagInfo     = 2 // INET_DIAG_INFO: a struct tcp_info comes along
)

// Offsets in struct tcp_info of linux/tcp.h; times are in milliseconds.
const (
	infoLastData   = 52
	infoLastAck    = 56
	infoReceived   = 128 // bytes
	infoSegmentsIn = 140
	infoDataIn     = 152
	infoDataOut    = 156
	infoLen        = 160 // up to there
)

// diagSide says which of a socket's two ports is looked at.
type diagSide byte

const (
	diagLocal  diagSide = 7 // INET_DIAG_BC_S_COND
	diagRemote diagSide = 8 // INET_DIAG_BC_D_COND
)

// diagSocket is one answer of a dump.
type diagSocket struct {
	Socket
	family  byte
	id      [diagIDLen]byte // goes back as it came, with the cookie that makes it unique
	timer   Clock
	repeats bool   // it has sent something again and still has no acknowledgement
	expires uint32 // of the timer, in milliseconds
	unread  uint32 // bytes that have arrived
	info    []byte // struct tcp_info, if it was asked for; good until the next answer
}

// heard is how long ago a connection last received something, or was opened; 0
// if the kernel does not say.
func (s diagSocket) heard() time.Duration {
	if len(s.info) < infoLastData+4 {
		return 0
	}
	return time.Duration(binary.NativeEndian.Uint32(s.info[infoLastData:])) * time.Millisecond
}

// diagQuery says which TCP sockets are listed.
type diagQuery struct {
	in     Stage
	filter []byte // the kernel's
	info   bool   // a struct tcp_info comes along with each
	only6  bool   // IPv4 ones of a [::] listener are among those
}

// list hands the sockets of a query to f, in no order. IPv4 connections of a [::]
// listener appear in the IPv6 dump only, as IPv4-mapped addresses; here they come back as
// IPv4.
func list(ctx context.Context, c *nlconn.Conn, q diagQuery, f func(diagSocket)) error {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		if family == unix.AF_INET && q.only6 {
			continue
		}
		err := c.Ask(ctx, q.message(family), func(body []byte) error {
			s, err := readDiag(body, q.info)
			if err == nil {
				f(s)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sockets is list over a connection to the kernel of its own.
func sockets(ctx context.Context, q diagQuery, f func(diagSocket)) error {
	c, err := nlconn.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer c.Close()
	return list(ctx, c, q, f)
}

// message is an inet_diag_req_v2 for the sockets of one family.
func (q diagQuery) message(family byte) netlink.Message {
	b := make([]byte, diagReqLen, diagReqLen+4+len(q.filter))
	b[0], b[1] = family, unix.IPPROTO_TCP
	if q.info {
		b[2] = 1 << (diagInfo - 1) // idiag_ext
	}
	binary.NativeEndian.PutUint32(b[4:], uint32(q.in))
	b = binary.NativeEndian.AppendUint16(b, uint16(4+len(q.filter)))
	b = binary.NativeEndian.AppendUint16(b, diagBytecode)
	return netlink.Message{Header: netlink.Header{Type: sockDiagByFamily, Flags: netlink.Dump}, Data: append(b, q.filter...)}
}

// onPorts is the kernel's filter for sockets that have one of the ports on one of those
// sides. One filter for all of them: for each dump the kernel goes through its whole table
// of connections, which takes it milliseconds.
func onPorts(ports []uint16, sides ...diagSide) []byte {
	var conditions [][]byte
	for _, side := range sides {
		for _, port := range ports {
			conditions = append(conditions, diagCondition(side, port, unix.AF_UNSPEC, nil))
		}
	}
	return anyOf(conditions)
}

const (
	diagJump    = 1 // INET_DIAG_BC_JMP
	diagOpLen   = 4 // struct inet_diag_bc_op
	diagHostLen = 8 // struct inet_diag_hostcond without its address
)

// diagCondition is one of the kernel's filter; without an address any will do.
func diagCondition(side diagSide, port uint16, family byte, ip []byte) []byte {
	b := []byte{byte(side), byte(diagOpLen + diagHostLen + len(ip)), 0, 0, family, byte(8 * len(ip)), 0, 0}
	b = binary.NativeEndian.AppendUint32(b, uint32(port))
	return append(b, ip...)
}

// anyOf is the kernel's filter for sockets of which one of the conditions holds: each jumps
// to the next one if it does not hold and falls through to a jump to the end, which
// accepts. The last one jumps past the end, which refuses.
func anyOf(conditions [][]byte) []byte {
	left := 0
	for _, b := range conditions {
		left += len(b) + diagOpLen
	}
	var program []byte
	for i, b := range conditions {
		// Not matching, it goes on after the jump that follows; after the last
		// condition there is none, and it ends 4 bytes past the end.
		binary.NativeEndian.PutUint16(b[2:], uint16(len(b)+diagOpLen))
		program = append(program, b...)
		if left -= len(b) + diagOpLen; i < len(conditions)-1 {
			// All that is left, but the jump that the last condition does without.
			program = append(program, diagJump, diagOpLen)
			program = binary.NativeEndian.AppendUint16(program, uint16(left))
		}
	}
	return program
}

func readDiag(body []byte, info bool) (diagSocket, error) {
	if len(body) < diagMsgLen {
		return diagSocket{}, fmt.Errorf("socket answer of %d bytes, want %d", len(body), diagMsgLen)
	}
	// struct inet_diag_msg
	s := diagSocket{family: body[0], timer: Clock(body[2]), expires: binary.NativeEndian.Uint32(body[52:]),
		unread: binary.NativeEndian.Uint32(body[56:])}
	s.repeats = s.timer == Retransmission && body[3] > 0
	copy(s.id[:], body[diagMsgID:])
	addr := func(at int) netip.Addr {
		if s.family == unix.AF_INET {
			return netip.AddrFrom4([4]byte(s.id[at : at+4]))
		}
		return netip.AddrFrom16([16]byte(s.id[at : at+16])).Unmap()
	}
	s.Local = netip.AddrPortFrom(addr(4), binary.BigEndian.Uint16(s.id[0:]))
	s.Remote = netip.AddrPortFrom(addr(20), binary.BigEndian.Uint16(s.id[2:]))
	if !info {
		return s, nil
	}

	attributes, err := netlink.NewAttributeDecoder(body[diagMsgLen:])
	if err != nil {
		return s, fmt.Errorf("read the answer about a socket: %w", err)
	}
	for attributes.Next() {
		if attributes.Type() == diagInfo {
			s.info = attributes.Bytes()
		}
	}
	return s, nil
}

// destroyBatch is how many sockets go into one system call. The kernel works
// through it without giving up the processor, so it is bounded.
const destroyBatch = 128

// destroySockets destroys those sockets. A socket that ended by itself
// meanwhile is not counted, and no error.
func destroySockets(ctx context.Context, c *nlconn.Conn, socks []diagSocket) (destroyed int, err error) {
	for some := range slices.Chunk(socks, destroyBatch) {
		did, err := destroyOnce(ctx, c, some)
		destroyed += did
		if err != nil {
			return destroyed, err
		}
	}
	return destroyed, nil
}

func destroyOnce(ctx context.Context, c *nlconn.Conn, socks []diagSocket) (destroyed int, err error) {
	msgs := make([]netlink.Message, len(socks))
	for i, s := range socks {
		data := make([]byte, diagReqLen)
		data[0], data[1] = s.family, unix.IPPROTO_TCP
		binary.NativeEndian.PutUint32(data[4:], uint32(Any))
		copy(data[diagReqID:], s.id[:])
		msgs[i] = netlink.Message{Header: netlink.Header{Type: sockDestroy, Flags: netlink.Request}, Data: data}
	}

	last := &msgs[len(msgs)-1].Header
	last.Flags |= netlink.Acknowledge

	// The kernel reports each failure, and the last message in any case.
	destroyed = len(socks)
	err = c.Exchange(ctx, msgs, func(h unix.NlMsghdr, body []byte) (bool, error) {
		if h.Type != unix.NLMSG_ERROR {
			return false, nil
		}
		if ackErr := nlconn.Refusal(h, body); ackErr != nil {
			destroyed--
			if !errors.Is(ackErr, unix.ENOENT) {
				return true, ackErr
			}
		}
		return h.Seq == last.Sequence, nil
	})
	if err != nil {
		return 0, err
	}
	return destroyed, nil
}
