package proxysqltest

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
)

// Constants for the server side of the MySQL protocol, as far as the admin interface supports it:
// mysql_native_password, and COM_QUERY in the text protocol.

const (
	serverVersion    = "8.0.11 (ProxySQL Admin Module)"
	capabilitySSL    = 0x800                                         // a client that sets this flag switches to TLS
	capabilities     = 0x1 | 0x8 | 0x200 | 0x2000 | 0x8000 | 0x80000 // capability flags: long password, connect with database, protocol 4.1, transactions, secure connection, auth plugin
	statusAutocommit = 0x2
	authPlugin       = "mysql_native_password"

	commandQuit  = 0x01
	commandQuery = 0x03
	commandPing  = 0x0e
)

// clientConn is the connection of one client.
type clientConn struct {
	net.Conn
	in        *bufio.Reader
	seq       byte
	encrypted bool
}

func (c *clientConn) readPacket() ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return nil, err
	}
	c.seq = head[3] + 1
	b := make([]byte, int(head[0])|int(head[1])<<8|int(head[2])<<16)
	_, err := io.ReadFull(c.in, b)
	return b, err
}

// writePackets sends packets in a single write.
func (c *clientConn) writePackets(packets ...[]byte) error {
	var all []byte
	for _, p := range packets {
		n := len(p)
		all = append(append(all, byte(n), byte(n>>8), byte(n>>16), c.seq), p...)
		c.seq++
	}
	_, err := c.Write(all)
	return err
}

func (c *clientConn) writeOK() error {
	return c.writePackets([]byte{0, 0, 0, statusAutocommit, 0, 0, 0})
}

// writeError sends an error packet. Like ProxySQL, it always uses error 1045.
func (c *clientConn) writeError(text string) error {
	return c.writePackets(append(binary.LittleEndian.AppendUint16([]byte{0xff}, 1045), "#28000"+text...))
}

// appendLenEncString appends a length-encoded string to b.
func appendLenEncString(b []byte, s string) []byte {
	b = append(b, 0xfd, byte(len(s)), byte(len(s)>>8), byte(len(s)>>16))
	return append(b, s...)
}

func (c *clientConn) writeResultSet(columns []string, rows [][]string) error {
	packets := [][]byte{{byte(len(columns))}}
	for _, name := range columns {
		var b []byte
		for _, s := range []string{"def", "", "", "", name, ""} {
			b = appendLenEncString(b, s)
		}
		packets = append(packets, append(b, 0x0c, 33, 0, 0, 1, 0, 0, 0xfd, 0, 0, 0, 0, 0)) // all columns are strings
	}

	end := []byte{0xfe, 0, 0, statusAutocommit, 0}
	packets = append(packets, end)
	for _, row := range rows {
		var b []byte
		for _, v := range row {
			b = appendLenEncString(b, v)
		}
		packets = append(packets, b)
	}
	return c.writePackets(append(packets, end)...)
}

// bufferedConn is a connection that reads through a buffer, which may already hold data.
type bufferedConn struct {
	net.Conn
	in io.Reader
}

func (s bufferedConn) Read(b []byte) (int, error) { return s.in.Read(b) }

// handshake authenticates the client by its password. If a certificate is given, it offers TLS but
// does not require it, like ProxySQL.
func (c *clientConn) handshake(certificate *tls.Config) (bool, error) {
	can := uint32(capabilities)
	if certificate != nil {
		can |= capabilitySSL
	}
	nonce := []byte(rand.Text()[:20])
	b := append(append([]byte{10}, serverVersion...), 0, 1, 0, 0, 0) // connection ID
	b = append(append(b, nonce[:8]...), 0)
	b = append(b, byte(can), byte(can>>8), 33, statusAutocommit, 0, byte(can>>16), byte(can>>24), byte(len(nonce)+1))
	b = append(append(b, make([]byte, 10)...), nonce[8:]...)
	if err := c.writePackets(append(append(append(b, 0), authPlugin...), 0)); err != nil {
		return false, err
	}
	login, err := c.readPacket()
	if err == nil && certificate != nil && len(login) == 32 && binary.LittleEndian.Uint32(login)&capabilitySSL != 0 {
		c.Conn = tls.Server(bufferedConn{c.Conn, c.in}, certificate)
		c.in = bufio.NewReader(c.Conn)
		c.encrypted = true
		login, err = c.readPacket()
	}
	if err != nil || len(login) < 32 {
		return false, err
	}
	user, rest, _ := bytes.Cut(login[32:], []byte{0})
	if len(rest) > 0 && len(rest) > int(rest[0]) && string(user) == User &&
		subtle.ConstantTimeCompare(rest[1:1+int(rest[0])], nativePasswordHash(nonce)) == 1 {
		return true, c.writeOK()
	}
	return false, c.writeError("ProxySQL Error: Access denied for user '" + string(user) +
		"'@'127.0.0.1' (using password: YES)")
}

// nativePasswordHash returns the expected mysql_native_password response to nonce.
func nativePasswordHash(nonce []byte) []byte {
	once := sha1.Sum([]byte(Password))
	twice := sha1.Sum(once[:])
	with := sha1.Sum(append(nonce, twice[:]...))
	subtle.XORBytes(with[:], with[:], once[:])
	return with[:]
}

// serve handles one client until it disconnects or the server closes.
func (s *Server) serve(conn net.Conn) {
	s.mu.Lock()
	s.conns[conn] = true
	if s.closed {
		_ = conn.Close()
	}
	certificate := s.tlsConfig
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, conn)
		_ = conn.Close()
	}()

	c := &clientConn{Conn: conn, in: bufio.NewReader(conn)}
	if in, err := c.handshake(certificate); err != nil || !in {
		return
	}
	if !c.encrypted {
		s.plaintextLogins.Add(1)
	}
	for {
		b, err := c.readPacket()
		if err != nil || len(b) == 0 {
			return
		}
		switch b[0] {
		case commandQuit:
			return
		case commandPing:
			err = c.writeOK()
		case commandQuery:
			columns, rows, refused := s.execForClient(string(b[1:]))
			switch {
			case refused != nil:
				err = c.writeError(refused.Error())
			case columns == nil && bytes.HasPrefix(b[1:], []byte("SELECT ")):
				err = c.writeResultSet([]string{"nothing"}, nil) // sqlite3 prints nothing for an empty result, not even the columns
			case columns == nil:
				err = c.writeOK()
			default:
				err = c.writeResultSet(columns, rows)
			}

		default: // all other commands are rejected, including prepared statements
			err = c.writeError("Command not supported")
		}
		if err != nil {
			return
		}
	}
}
