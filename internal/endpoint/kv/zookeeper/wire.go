package zookeeper

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// This file implements the part of the ZooKeeper protocol that reads and writes one znode. Every
// message is a frame with a four-byte length prefix. Numbers are big-endian. Strings and buffers
// start with their length, which is -1 for null. See zookeeper.jute, which is the same for these
// messages in ZooKeeper 3.4 and later.

// Operation codes, and the fixed ID of the authentication request.
const (
	opCreate  = 1
	opGetData = 4
	opSetData = 5
	opSync    = 9
	opAuth    = 100
	opClose   = -11

	authRequestID = -4
)

// noNodeVersion is the version of a znode that does not exist.
const noNodeVersion int64 = -1

// errorCode is a ZooKeeper error code.
type errorCode int32

const (
	errNoNode     errorCode = -101
	errNoAuth     errorCode = -102
	errBadVersion errorCode = -103
	errNodeExists errorCode = -110
	errAuthFailed errorCode = -115
)

func (c errorCode) Error() string {
	text := map[errorCode]string{
		-1: "system error", -4: "connection lost", -7: "timed out", -9: "bad protocol version",
		errNoNode: "the znode does not exist", errNoAuth: "not permitted (NoAuth)", errBadVersion: "the znode was modified concurrently",
		-108: "an ephemeral znode cannot have children", errNodeExists: "the znode already exists",
		-112: "the session has expired", errAuthFailed: "authentication failed: wrong user name or password",
		-118: "the session has moved to another server", -119: "the server is read-only",
	}[c]
	if text == "" {
		text = "unknown error"
	}
	return fmt.Sprintf("ZooKeeper error: %s (%d)", text, int32(c))
}

// packet is the payload of an outgoing frame.
type packet []byte

func (p packet) putInt(n int32) packet     { return binary.BigEndian.AppendUint32(p, uint32(n)) }
func (p packet) putLong(n int64) packet    { return binary.BigEndian.AppendUint64(p, uint64(n)) }
func (p packet) putString(s string) packet { return append(p.putInt(int32(len(s))), s...) }

// writeFrames writes each packet as a frame, in a single write.
func writeFrames(to io.Writer, all ...packet) error {
	var b packet
	for _, p := range all {
		b = append(b.putInt(int32(len(p))), p...)
	}
	_, err := to.Write(b)
	return err
}

// maxFrameSize limits the size of a response. By default a znode holds at most 1 MiB.
const maxFrameSize = 4 << 20

// readFrame reads one frame.
func readFrame(from io.Reader) (*frameReader, error) {
	var size [4]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > maxFrameSize {
		return nil, errors.New("the server does not use the ZooKeeper protocol")
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(from, b); err != nil {
		return nil, err
	}
	return &frameReader{unread: b}, nil
}

// frameReader decodes a received frame. A read past the end of the frame sets the field truncated,
// which then stays set.
type frameReader struct {
	unread    []byte
	truncated bool
}

func (a *frameReader) readBytes(n int) []byte {
	if n < 0 || n > len(a.unread) {
		a.truncated = true
		return make([]byte, max(0, min(n, 8)))
	}
	b := a.unread[:n]
	a.unread = a.unread[n:]
	return b
}

func (a *frameReader) readInt() int32  { return int32(binary.BigEndian.Uint32(a.readBytes(4))) }
func (a *frameReader) readLong() int64 { return int64(binary.BigEndian.Uint64(a.readBytes(8))) }

// readBuffer reads a length-prefixed buffer. It returns nil for a null buffer.
func (a *frameReader) readBuffer() []byte {
	n := a.readInt()
	if n == -1 {
		return nil
	}
	return a.readBytes(int(n))
}

// readVersion reads the data version from the Stat structure that follows a znode's data. It skips
// the two transaction IDs and the two timestamps that precede the version.
func (a *frameReader) readVersion() int64 {
	a.readBytes(4 * 8)
	return int64(a.readInt())
}

func (a *frameReader) checkNotTruncated() error {
	if a.truncated {
		return errors.New("the response is truncated: it is not a valid ZooKeeper message")
	}
	return nil
}
