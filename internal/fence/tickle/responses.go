package tickle

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/fence/rawtcp"
)

// responseTracker detects which clients have responded to a tickle ACK. This host's kernel answers
// such a response with a reset, so these clients need no more packets. One packet per client is
// enough unless a firewall drops it.
type responseTracker struct {
	sockets     []rawListener
	indexByConn map[Connection]int
}

// rawListener is a raw socket that receives a copy of every short TCP segment sent to one local
// address.
type rawListener struct {
	fd    int
	local netip.Addr
}

const (
	// maxResponseLen is the maximum length of a client's response to a tickle ACK, including
	// headers. RFC 9293 allows 40 bytes of TCP options.
	maxResponseLen = rawtcp.IPv4HeaderLen + rawtcp.TCPHeaderLen + 40
	// maxReadsPerBurst limits how many TCP segments are read between two bursts of sent packets.
	maxReadsPerBurst = 4 * burstSize
	// responseBufferSize is a socket buffer size that is large enough for the responses to several
	// bursts of packets.
	responseBufferSize = 1 << 20
)

// newResponseTracker starts listening for client responses on the local addresses from which the
// tickle ACKs are sent.
func newResponseTracker(all []Connection, from rawtcp.Sockets) (*responseTracker, error) {
	a := &responseTracker{indexByConn: make(map[Connection]int, len(all))}
	for i, c := range all {
		a.indexByConn[c] = i
	}
	for local := range from {
		l, err := newRawListener(local)
		if err != nil {
			a.closeSockets()
			return nil, fmt.Errorf("listen for client responses on %s: %w", local, err)
		}
		a.sockets = append(a.sockets, l)
	}
	return a, nil
}

func newRawListener(local netip.Addr) (rawListener, error) {
	fd, err := unix.Socket(rawtcp.AddressFamily(local), unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
	if err != nil {
		return rawListener{}, err
	}

	// Skip segments with data. They belong to clients that this host is serving.
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_LEN},
		{Code: unix.BPF_JMP | unix.BPF_JGT | unix.BPF_K, K: maxResponseLen, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: maxResponseLen},
	}

	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err == nil {
		err = unix.Bind(fd, rawtcp.Sockaddr(local))
	}
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, responseBufferSize)
	}
	if err != nil && !errors.Is(err, unix.EPERM) { // EPERM is harmless: the buffer stays small, so some clients get extra packets
		_ = unix.Close(fd)
		return rawListener{}, err
	}
	return rawListener{fd, local}, nil
}

// pollResponses calls responded for each connection that has responded since the previous call. It
// does not block.
func (a *responseTracker) pollResponses(responded func(i int)) {
	var b [maxResponseLen]byte
	for _, l := range a.sockets {
		for range maxReadsPerBurst {
			n, from, err := unix.Recvfrom(l.fd, b[:], 0)
			if errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil {
				break // no more segments are queued
			}
			if c, ok := l.parseConnection(b[:n], from); ok {
				if i, known := a.indexByConn[c]; known {
					responded(i)
				}
			}
		}
	}
}

// parseConnection returns the connection that a segment belongs to. An IPv4 segment starts with its
// IP header.
func (l rawListener) parseConnection(segment []byte, from unix.Sockaddr) (c Connection, ok bool) {
	var remote netip.Addr
	switch from := from.(type) {
	case *unix.SockaddrInet4:
		if len(segment) == 0 {
			return c, false
		}
		remote, segment = netip.AddrFrom4(from.Addr), segment[min(len(segment), int(segment[0]&0xf)*4):]
	case *unix.SockaddrInet6:
		remote = netip.AddrFrom16(from.Addr)
	}

	if len(segment) < rawtcp.TCPHeaderLen || segment[13]&rawtcp.FlagACK == 0 {
		return c, false
	}
	return Connection{
		Local:  netip.AddrPortFrom(l.local, binary.BigEndian.Uint16(segment[2:])),
		Remote: netip.AddrPortFrom(remote, binary.BigEndian.Uint16(segment)),
	}, true
}

func (a *responseTracker) closeSockets() {
	for _, l := range a.sockets {
		_ = unix.Close(l.fd)
	}
}
