package backfill

import (
	"bufio"
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
)

// This file implements the part of the MySQL client/server protocol that a source needs for a
// replica: packets, the handshake, and single-row results.

// The capability flags that the ReplicationSource advertises, and the commands that a replica
// sends.
const (
	capabilities     = 0x1 | 0x4 | 0x200 | 0x2000 | 0x8000 | 0x80000 // flags: long password, long flag, protocol 4.1, transactions, secure connection, auth plugin
	capabilityTLS    = 0x800
	statusAutocommit = 0x2

	commandQuit            = 0x01
	commandQuery           = 0x03
	commandPing            = 0x0e
	commandBinlogDump      = 0x12
	commandRegisterReplica = 0x15
	commandBinlogDumpGTID  = 0x1e

	maxPacketSize = 1<<24 - 1
)

// The authentication plugins of MariaDB and MySQL.
const (
	nativePasswordPlugin = "mysql_native_password"
	sha2PasswordPlugin   = "caching_sha2_password"
)

var errProtocol = errors.New("the replica sent an invalid packet")

// replicaConn is one connection from a replica.
type replicaConn struct {
	net.Conn
	reader         *bufio.Reader
	writer         *bufio.Writer
	packetSequence byte
}

func newReplicaConn(c net.Conn) *replicaConn {
	return &replicaConn{Conn: c, reader: bufio.NewReader(c), writer: bufio.NewWriterSize(c, 64<<10)}
}

// readPacket reads one packet. It rejects packets over 1 MiB, because a replica sends only short
// ones.
func (c *replicaConn) readPacket() ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.reader, head[:]); err != nil {
		return nil, err
	}
	n := int(head[0]) | int(head[1])<<8 | int(head[2])<<16
	if n > 1<<20 {
		return nil, fmt.Errorf("%w: %d bytes", errProtocol, n)
	}
	c.packetSequence = head[3] + 1
	b := make([]byte, n)
	_, err := io.ReadFull(c.reader, b)
	return b, err
}

// writePacket writes one packet to the output buffer.
func (c *replicaConn) writePacket(b []byte) error {
	return c.writePacketFrom(int64(len(b)), bytes.NewReader(b))
}

// writePacketFrom writes a payload of n bytes to the output buffer. It splits the payload if it is
// too long for one packet.
func (c *replicaConn) writePacketFrom(n int64, from io.Reader) error {
	for {
		size := min(n, maxPacketSize)
		if _, err := c.writer.Write([]byte{byte(size), byte(size >> 8), byte(size >> 16), c.packetSequence}); err != nil {
			return err
		}
		c.packetSequence++
		if _, err := io.CopyN(c.writer, from, size); err != nil {
			return err
		}
		if n -= size; size < maxPacketSize {
			return nil
		}
	}
}

func (c *replicaConn) sendOK() error {
	return c.sendPackets([]byte{0, 0, 0, statusAutocommit, 0, 0, 0})
}

func (c *replicaConn) sendPackets(packets ...[]byte) error {
	for _, p := range packets {
		if err := c.writePacket(p); err != nil {
			return err
		}
	}
	return c.writer.Flush()
}

// sendError sends an error packet with a MySQL error code and SQLSTATE.
func (c *replicaConn) sendError(code uint16, state, text string) error {
	b := binary.LittleEndian.AppendUint16([]byte{0xff}, code)
	return c.sendPackets(append(append(append(b, '#'), state...), text...))
}

// sendRow sends a result set with one row.
func (c *replicaConn) sendRow(names, values []string) error {
	packets := [][]byte{{byte(len(names))}}
	for _, n := range names {
		var b []byte
		for _, s := range []string{"def", "", "", "", n, n} {
			b = appendLengthEncoded(b, s)
		}
		b = append(b, 0x0c, 33, 0, 0, 1, 0, 0, 0xfd, 0, 0, 0, 0, 0)
		packets = append(packets, b)
	}
	eof := []byte{0xfe, 0, 0, statusAutocommit, 0}
	var b []byte
	for _, v := range values {
		b = appendLengthEncoded(b, v)
	}
	return c.sendPackets(append(packets, eof, b, eof)...)
}

// appendLengthEncoded appends a length-encoded string to b.
func appendLengthEncoded(b []byte, s string) []byte {
	if n := len(s); n < 251 {
		b = append(b, byte(n))
	} else {
		b = append(b, 0xfc, byte(n), byte(n>>8)) // a two-byte length suffices: no string reaches 64 KiB
	}
	return append(b, s...)
}

// bufferedConn reads through a buffer that may already hold the start of a TLS handshake.
type bufferedConn struct {
	net.Conn
	reader io.Reader
}

func (b bufferedConn) Read(p []byte) (int, error) { return b.reader.Read(p) }

// startTLS continues the connection over TLS, and returns the first packet.
func (c *replicaConn) startTLS(config *tls.Config) ([]byte, error) {
	*c = *newReplicaConn(tls.Server(bufferedConn{c.Conn, c.reader}, config))
	return c.readPacket()
}

// handshake sends the server greeting and authenticates the replica. If tlsConfig is not nil, the
// replica must use TLS.
func (c *replicaConn) handshake(version, plugin, user, password string, nonce []byte, tlsConfig *tls.Config) error {
	offered := uint16(capabilities & 0xffff)
	if tlsConfig != nil {
		offered |= capabilityTLS
	}
	b := append([]byte{10}, version...)
	b = append(b, 0, 1, 0, 0, 0) // append a constant connection ID
	b = append(append(b, nonce[:8]...), 0)
	b = append(binary.LittleEndian.AppendUint16(b, offered), 33, statusAutocommit, 0, capabilities>>16&0xff,
		capabilities>>24&0xff, byte(len(nonce)+1))
	b = append(append(b, make([]byte, 10)...), nonce[8:]...)
	b = append(append(append(b, 0), plugin...), 0)
	c.packetSequence = 0
	if err := c.sendPackets(b); err != nil {
		return err
	}
	response, err := c.readPacket()
	if err == nil && tlsConfig != nil { // the client's first packet was a TLS request
		response, err = c.startTLS(tlsConfig)
	}
	if err != nil {
		return err
	}
	loginUser, proof, ok := parseLoginPacket(response)
	if !ok {
		return fmt.Errorf("%w: cannot parse the login request", errProtocol)
	}
	if loginUser != user || subtle.ConstantTimeCompare(proof, scramblePassword(plugin, password, nonce)) != 1 {
		return errors.Join(fmt.Errorf("access denied for user %q", loginUser), c.sendError(1045, "28000", "Access denied"))
	}
	if plugin == sha2PasswordPlugin {
		if err := c.sendPackets([]byte{1, 3}); err != nil { // caching_sha2_password's "fast auth success" packet
			return err
		}
	}

	return c.sendOK()
}

// parseLoginPacket returns the user name and the scrambled password from a handshake response.
func parseLoginPacket(b []byte) (user string, proof []byte, ok bool) {
	if len(b) < 32 {
		return "", nil, false
	}
	name, rest, ok := bytes.Cut(b[32:], []byte{0})
	if !ok || len(rest) == 0 || int(rest[0]) > len(rest)-1 {
		return "", nil, false
	}
	return string(name), rest[1 : 1+int(rest[0])], true
}

// scramblePassword computes the challenge response that proves knowledge of the password.
func scramblePassword(plugin, password string, nonce []byte) []byte {
	if plugin == nativePasswordPlugin {
		once := sha1.Sum([]byte(password))
		twice := sha1.Sum(once[:])
		with := sha1.Sum(append(bytes.Clone(nonce), twice[:]...))
		subtle.XORBytes(with[:], with[:], once[:])
		return with[:]
	}
	once := sha256.Sum256([]byte(password))
	twice := sha256.Sum256(once[:])
	with := sha256.Sum256(append(twice[:], nonce...))
	subtle.XORBytes(with[:], with[:], once[:])
	return with[:]
}
