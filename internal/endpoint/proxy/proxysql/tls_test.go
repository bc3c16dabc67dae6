package proxysql_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/proxy/proxysql"
)

// testCA is a certificate authority like the one that ProxySQL generates at its first start.
type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) testCA {
	t.Helper()
	s := testCA{cert: &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ProxySQL_Auto_Generated_CA_Certificate"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}}
	var err error
	if s.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		t.Fatal(err)
	}
	s.cert.Raw = s.sign(t, s.cert, s.key)
	if s.cert, err = x509.ParseCertificate(s.cert.Raw); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s testCA) sign(t *testing.T, what *x509.Certificate, key *ecdsa.PrivateKey) []byte {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, what, s.cert, key.Public(), s.key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// issueServerCert returns a server certificate for the given addresses. Without addresses, it
// resembles ProxySQL's auto-generated certificate.
func (s testCA) issueServerCert(t *testing.T, addresses ...string) tls.Certificate {
	t.Helper()
	what := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "ProxySQL_Auto_Generated_Server_Certificate"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	for _, a := range addresses {
		what.IPAddresses = append(what.IPAddresses, net.ParseIP(a))
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{s.sign(t, what, key)}, PrivateKey: key}
}

func (s testCA) clientConfig() *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(s.cert)
	return &tls.Config{RootCAs: pool}
}

func TestAdminInterface_ConnectsWithTLS(t *testing.T) {
	own, other := newTestCA(t), newTestCA(t)
	for name, tt := range map[string]struct {
		serverCert *tls.Certificate // nil: the server does not offer TLS
		clientTLS  *tls.Config      // nil: the client does not request TLS
		anyName    bool
		wantErr    string // empty if no error is expected
	}{
		"certificate with the correct address": {serverCert: certPtr(own.issueServerCert(t, "127.0.0.1")), clientTLS: own.clientConfig()},
		"auto-generated certificate with any_name": {serverCert: certPtr(own.issueServerCert(t)),
			clientTLS: own.clientConfig(), anyName: true},
		"auto-generated certificate without any_name": {serverCert: certPtr(own.issueServerCert(t)), clientTLS: own.clientConfig(),
			wantErr: "set any_name: true to accept any certificate signed by tls.ca"},
		"certificate with another address": {serverCert: certPtr(own.issueServerCert(t, "127.0.0.2")), clientTLS: own.clientConfig(),
			wantErr: "127.0.0.2, not 127.0.0.1"},
		"untrusted CA with the correct address": {serverCert: certPtr(other.issueServerCert(t, "127.0.0.1")), clientTLS: own.clientConfig(),
			wantErr: "signed by unknown authority"},
		"untrusted CA with any_name": {serverCert: certPtr(other.issueServerCert(t)), clientTLS: own.clientConfig(),
			anyName: true, wantErr: "signed by unknown authority"},
		"server without TLS": {clientTLS: own.clientConfig(), wantErr: "SET mysql-have_ssl='true'"},
		"client without TLS": {serverCert: certPtr(own.issueServerCert(t))},
	} {
		t.Run(name, func(t *testing.T) {
			s := startProxySQL(t)
			if tt.serverCert != nil {
				s.EnableTLS(*tt.serverCert)
			}
			o := testOptions(s)
			o.TLS, o.SkipHostnameCheck = tt.clientTLS, tt.anyName
			e := proxysql.Open("proxysql", o)
			err := e.Set(t.Context(), targetOf("db2", 1))
			if tt.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tt.wantErr) {
					t.Errorf("got %v, want an error containing %q", err, tt.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got, err := e.Observe(t.Context()); err != nil || got.Node != "db2" {
				t.Errorf("Observe() = %s, %v", got, err)
			}
			if inClear := s.PlaintextLogins() > 0; inClear != (tt.clientTLS == nil) {
				t.Errorf("%d connections did not use TLS", s.PlaintextLogins())
			}
		})
	}
}

func certPtr(c tls.Certificate) *tls.Certificate { return &c }
