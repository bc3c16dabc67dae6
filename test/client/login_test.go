package client_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/client"
	"github.com/baton-db/baton/internal/db/dbtest"
)

// selfSigned returns the server options for a certificate, and a pool that trusts it.
func selfSigned(t *testing.T, ip, name string) ([]string, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.ParseIP(ip)}, DNSNames: []string{name}}
	certificate, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	file := filepath.Join(t.TempDir(), "server.pem")
	if err := errors.Join(certErr, keyErr, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return []string{"--ssl-cert=" + file, "--ssl-key=" + file}, roots
}

// wrappedSource hides the concrete type of a source.
type wrappedSource struct{ client.Source }

func TestConnect_VerifiesServerCertificate(t *testing.T) {
	args, roots := selfSigned(t, "127.0.0.2", "db.test")
	s := dbtest.Start(t, dbtest.Options{Bind: "127.0.0.2", Args: args})
	s.Exec(t, "CREATE USER app@'%' IDENTIFIED BY 'secret' REQUIRE SSL", "SET GLOBAL read_only = 0")

	for name, tt := range map[string]struct {
		config *tls.Config
		want   string // expected substring of the error
	}{
		"address":       {&tls.Config{RootCAs: roots}, ""},
		"own-name":      {&tls.Config{RootCAs: roots, ServerName: "db.test"}, ""},
		"wrong-name":    {&tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}, "not 127.0.0.1"},
		"wrong-signers": {&tls.Config{RootCAs: x509.NewCertPool()}, "unknown authority"},
	} {
		if err := mysql.RegisterTLSConfig(name, tt.config); err != nil {
			t.Fatal(err)
		}
		servers, inner := &client.Servers{Addresses: []string{address(s)}}, &client.Servers{Addresses: []string{address(s)}}
		t.Cleanup(func() { _ = inner.Close() })
		for kind, source := range map[string]client.Source{"Address": client.Address(address(s)), "Servers": servers,
			"wrapped Servers": wrappedSource{inner}} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				err := openDB(t, client.Options{DSN: "app:secret@/?timeout=20s&tls=" + name, Source: source}).Ping()
				if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
				if err != nil && strings.Contains(err.Error(), "within") {
					t.Errorf("a certificate error was retried: %v", err)
				}
			})
		}
	}
}

func TestServerList_ReturnsErrorIfUsedWithoutConnector(t *testing.T) {
	s := &client.Servers{Addresses: []string{"127.0.0.1:1"}}
	_, primaryErr := s.Primary(t.Context())
	_, replicasErr := s.Replicas(t.Context())
	for _, err := range []error{primaryErr, replicasErr} {
		if err == nil || !strings.Contains(err.Error(), "use it as Options.Source") {
			t.Errorf("got %v", err)
		}
	}
}

// TestConnect_RetriesTransientLoginErrors uses a proxy that rejects its first two connections with
// errors for a missing backend, and the third with error 1045.
func TestConnect_RetriesTransientLoginErrors(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for _, code := range []uint16{2003, 9001, 1045} {
			c, err := l.Accept()
			if err != nil {
				return
			}
			payload := append([]byte{0xff, byte(code), byte(code >> 8)}, "#HY000refused"...)
			_, _ = c.Write(append([]byte{byte(len(payload)), 0, 0, 0}, payload...))
			_ = c.Close()
		}
	}()

	err = openDB(t, client.Options{DSN: dsn + "?timeout=20s", Source: client.Address(l.Addr().String())}).Ping()
	if refused, ok := err.(*mysql.MySQLError); !ok || refused.Number != 1045 {
		t.Errorf("got %v, want error 1045", err)
	}
}

func TestConnector_ReportsCurrentPrimaryAndPrimaryChanges(t *testing.T) {
	p := &serverPair{}
	p.primary.Store("127.0.0.1:1")
	var switches atomic.Int32
	var last atomic.Value
	c, err := client.NewConnector(client.Options{DSN: dsn, Source: p, Every: time.Millisecond, OnEvent: func(e client.Event) {
		if e.Kind == client.Switched {
			switches.Add(1)
			last.Store(e.From + " to " + e.To)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, primary := range []string{"127.0.0.1:1", "", "127.0.0.1:1", "", "127.0.0.1:2"} {
		p.primary.Store(primary)
		dbtest.WaitUntil(t, func() bool { return c.Primary() == primary }, func() string { return "Primary returns " + c.Primary() })
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if switches.Load() != 1 || last.Load() != "127.0.0.1:1 to 127.0.0.1:2" {
		t.Errorf("%d Switched events, the last from %v", switches.Load(), last.Load())
	}
}
