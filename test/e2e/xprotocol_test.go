//go:build lab

package e2e_test

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"syscall"
	"testing"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/test/lab"
)

// xPort is not MySQL's default, so the agent can learn it only from the server.
const xPort = 33070

// TestXProtocol_CannotWriteAfterLeaseExpiry freezes the primary's agent, so that its server stays
// writable and only the firewall gate stops clients. In asynchronous mode, no missing
// acknowledgement hides a write that passes.
func TestXProtocol_CannotWriteAfterLeaseExpiry(t *testing.T) {
	t.Parallel()
	l := startLab(t, lab.Options{Flavor: flavor.MySQL, Async: true, Witness: true,
		Settings: []string{"mysqlx=ON", "mysqlx_port=" + strconv.Itoa(xPort), "mysqlx_socket=mysqlx.sock"}})
	ctx, old := testContext(t), currentPrimary(t, l)
	err := l.Servers.Exec(ctx, old, "CREATE DATABASE xtest", "CREATE TABLE xtest.t (id INT PRIMARY KEY)",
		"CREATE USER xtest IDENTIFIED BY 'secret'", "GRANT INSERT ON xtest.t TO xtest")
	if err != nil {
		t.Fatal(err)
	}
	client, err := dialX(ctx, l, old)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := errors.Join(client.login("xtest", "secret"), client.execute("INSERT INTO xtest.t VALUES (1)")); err != nil {
		t.Fatalf("write through the X Protocol to the primary: %v", err)
	}

	mustInjectFault(t, l, "agent-freeze", old)
	err = lab.WaitUntil(ctx, "the replica is writable too", func(ctx context.Context) error {
		if writable := l.Servers.WritableNodes(ctx); len(writable) != 2 {
			return fmt.Errorf("the writable servers are %v", writable)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.execute("INSERT INTO xtest.t VALUES (2)"); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a write on an existing connection to the old primary returned %v, want a reset", err)
	}
	if _, err := dialX(ctx, l, old); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection to the old primary returned %v, want it refused", err)
	}
	if rows := mustQueryValue(t, l, old, "SELECT COUNT(*) FROM xtest.t"); rows != "1" {
		t.Errorf("the old primary has %s rows, want only the one from before the failover", rows)
	}
}

// xClient speaks the part of MySQL's X Protocol that a login and an INSERT need.
type xClient struct{ net.Conn }

// The message types of mysqlx.proto.
const (
	xSetCapabilities, xAuthenticate, xExecute = 2, 4, 12 // from the client
	xOK, xError, xAuthenticated, xExecuted    = 0, 1, 4, 17
)

func dialX(ctx context.Context, l *lab.Lab, node string) (*xClient, error) {
	conn, err := l.Network.DialContext(ctx, l.ClientHosts()[0], "tcp", net.JoinHostPort(l.HostAddress(node), strconv.Itoa(xPort)))
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	return &xClient{conn}, conn.SetDeadline(deadline)
}

// login changes to TLS, because the server accepts a plain password only then.
func (c *xClient) login(user, password string) error {
	const scalarTrue, anyIsScalar = "\x08\x07\x40\x01", "\x08\x01"
	capability := protobufField(1, "tls") + protobufField(2, anyIsScalar+protobufField(2, scalarTrue))
	if err := c.call(xSetCapabilities, protobufField(1, protobufField(1, capability)), xOK); err != nil {
		return err
	}
	c.Conn = tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true}) // the lab's server has a self-signed certificate
	return c.call(xAuthenticate, protobufField(1, "PLAIN")+protobufField(2, "\x00"+user+"\x00"+password), xAuthenticated)
}

func (c *xClient) execute(statement string) error {
	return c.call(xExecute, protobufField(1, statement), xExecuted)
}

// call sends a message, and skips the server's notices until the wanted response or an error.
func (c *xClient) call(kind byte, message string, want byte) error {
	frame := append(binary.LittleEndian.AppendUint32(nil, uint32(1+len(message))), kind)
	if _, err := c.Write(append(frame, message...)); err != nil {
		return err
	}
	for {
		var length uint32
		if err := binary.Read(c, binary.LittleEndian, &length); err != nil {
			return err
		}
		response := make([]byte, max(length, 1))
		if _, err := io.ReadFull(c, response); err != nil {
			return err
		}
		switch response[0] {
		case want:
			return nil
		case xError:
			return fmt.Errorf("the server returned the error %q", response[1:])
		}
	}
}

// protobufField encodes a field that holds bytes or a nested message.
func protobufField(number byte, value string) string {
	const lengthDelimited = 2
	return string(binary.AppendUvarint([]byte{number<<3 | lengthDelimited}, uint64(len(value)))) + value
}
