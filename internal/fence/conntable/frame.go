package conntable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// A Frame is one message of the connection updates that the primary sends to another node. The wire
// format is:
//
//	length                    4 bytes, big-endian, of the rest of the frame
//	flags                     1 byte
//	overflow, removed, added  the three counts, as varints
//	removed connections
//	added connections         each followed by its age in milliseconds, as a varint
//
// A connection is encoded as the IP version (4 or 6), the two addresses and the two ports. Frames
// carry ages instead of timestamps, because hosts do not share a clock.
type Frame struct {
	StartsSnapshot bool // the frame starts a full snapshot, which replaces all earlier data
	HasMoreFrames  bool // more frames of the same scan follow
	Overflow       int
	Removed        []Connection
	Added          []ConnectionWithAge
}

// ConnectionWithAge is a connection and the time since it was first seen.
type ConnectionWithAge struct {
	Connection
	Age time.Duration
}

const (
	flagFullSnapshot = 1 << iota
	flagMoreFrames
)

// maxFrameConnections is the maximum number of connections per frame. maxFrameSize is the resulting
// maximum frame size in bytes.
const (
	maxFrameConnections = 4096
	maxFrameSize        = 64 + maxFrameConnections*(maxConnectionSize+binary.MaxVarintLen64)

	maxConnectionSize = 1 + 2*16 + 2*2
)

// SplitIntoFrames splits the changes of one scan into frames, with connection ages computed at the
// time now. If isSnapshot is true, c.Added must contain all connections.
func SplitIntoFrames(isSnapshot bool, c ScanChanges, now cluster.Instant) []Frame {
	var all []Frame
	gone, added := c.Removed, c.Added
	for first := true; first || len(gone)+len(added) > 0; first = false {
		f := Frame{StartsSnapshot: isSnapshot && first, Overflow: c.Overflow}
		n := min(len(gone), maxFrameConnections)
		f.Removed, gone = gone[:n], gone[n:]
		m := min(len(added), maxFrameConnections-n)
		for _, e := range added[:m] {
			f.Added = append(f.Added, ConnectionWithAge{Connection: e.Connection, Age: now.Sub(e.FirstSeen)})
		}
		added = added[m:]
		f.HasMoreFrames = len(gone)+len(added) > 0
		all = append(all, f)
	}
	return all
}

// AppendEncoded appends the wire encoding of the frame to b.
func (f Frame) AppendEncoded(b []byte) []byte {
	begin := len(b)
	b = append(b, 0, 0, 0, 0)
	var flags byte
	if f.StartsSnapshot {
		flags |= flagFullSnapshot
	}
	if f.HasMoreFrames {
		flags |= flagMoreFrames
	}
	b = append(b, flags)
	b = binary.AppendUvarint(b, uint64(f.Overflow))
	b = binary.AppendUvarint(b, uint64(len(f.Removed)))
	b = binary.AppendUvarint(b, uint64(len(f.Added)))
	for _, c := range f.Removed {
		b = appendConnection(b, c)
	}
	for _, a := range f.Added {
		b = appendConnection(b, a.Connection)
		b = binary.AppendUvarint(b, uint64(max(a.Age, 0).Milliseconds()))
	}
	binary.BigEndian.PutUint32(b[begin:], uint32(len(b)-begin-4))
	return b
}

func appendConnection(b []byte, c Connection) []byte {
	family := byte(6)
	if c.Local.Addr().Is4() && c.Remote.Addr().Is4() {
		family = 4
	}
	b = append(b, family)
	for _, a := range []netip.Addr{c.Local.Addr(), c.Remote.Addr()} {
		if sixteen := a.As16(); family == 6 {
			b = append(b, sixteen[:]...)
		} else {
			b = append(b, a.AsSlice()...)
		}
	}
	b = binary.BigEndian.AppendUint16(b, c.Local.Port())
	return binary.BigEndian.AppendUint16(b, c.Remote.Port())
}

// ReadFrame reads one frame. It returns io.EOF only at a frame boundary.
func ReadFrame(r io.Reader) (Frame, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Frame{}, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxFrameSize {
		return Frame{}, fmt.Errorf("connection list frame has %d bytes, want no more than %d", n, maxFrameSize)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return Frame{}, fmt.Errorf("read a frame of %d bytes: %w", n, toUnexpectedEOF(err))
	}
	return decodeFrame(body)
}

// toUnexpectedEOF converts io.EOF to io.ErrUnexpectedEOF, so that a truncated frame does not look
// like the normal end of the stream.
func toUnexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

var errTruncatedFrame = errors.New("connection list frame is truncated")

func decodeFrame(b []byte) (f Frame, err error) {
	if len(b) == 0 {
		return f, errTruncatedFrame
	}
	if b[0]&^(flagFullSnapshot|flagMoreFrames) != 0 {
		return f, fmt.Errorf("connection list frame has unknown flags %#x: the sender runs another version", b[0])
	}
	f.StartsSnapshot, f.HasMoreFrames = b[0]&flagFullSnapshot != 0, b[0]&flagMoreFrames != 0
	b = b[1:]
	var counts [3]uint64
	for i := range counts {
		if counts[i], b, err = decodeVarint(b); err != nil {
			return f, err
		}
	}

	if counts[0] > 1<<31 || counts[1] > maxFrameConnections || counts[2] > maxFrameConnections {
		return f, fmt.Errorf("connection list frame has invalid counts: %d connections removed, %d added and %d omitted", counts[1], counts[2], counts[0])
	}
	f.Overflow = int(counts[0])
	for range counts[1] {
		var c Connection
		if c, b, err = decodeConnection(b); err != nil {
			return f, err
		}
		f.Removed = append(f.Removed, c)
	}

	for range counts[2] {
		var a ConnectionWithAge
		var age uint64
		if a.Connection, b, err = decodeConnection(b); err != nil {
			return f, err
		}
		if age, b, err = decodeVarint(b); err != nil {
			return f, err
		}
		a.Age = time.Duration(min(age, maxAgeMs)) * time.Millisecond
		f.Added = append(f.Added, a)
	}

	if len(b) > 0 {
		return f, fmt.Errorf("connection list frame has %d trailing bytes", len(b))
	}
	return f, nil
}

// maxAgeMs limits a decoded age to 100 years, in milliseconds.
const maxAgeMs = 100 * 365 * 24 * 3600 * 1000

func decodeVarint(b []byte) (uint64, []byte, error) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, nil, errTruncatedFrame
	}
	return v, b[n:], nil
}

func decodeConnection(b []byte) (c Connection, rest []byte, err error) {
	if len(b) == 0 {
		return c, nil, errTruncatedFrame
	}
	size := 4
	switch b[0] {
	case 4:
	case 6:
		size = 16
	default:
		return c, nil, fmt.Errorf("connection has unknown address family %d", b[0])
	}

	if b = b[1:]; len(b) < 2*size+4 {
		return c, nil, errTruncatedFrame
	}
	at := func(i int) netip.AddrPort {
		a, _ := netip.AddrFromSlice(b[i*size : (i+1)*size])
		return netip.AddrPortFrom(a.Unmap(), binary.BigEndian.Uint16(b[2*size+2*i:]))
	}
	return Connection{Local: at(0), Remote: at(1)}, b[2*size+4:], nil
}
