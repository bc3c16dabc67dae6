package pki_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
)

var (
	issuedAt = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	addrs    = []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")}
)

// writeNodeFiles writes the certificate files that `baton init` would create for node db1.
func writeNodeFiles(t *testing.T, now time.Time) (pki.Files, *pki.Authority) {
	t.Helper()
	dir := t.TempDir()
	f := pki.Files{CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, "db1.crt"),
		Key: filepath.Join(dir, "db1.key")}
	ca, err := pki.NewAuthority("shop", now)
	if err != nil {
		t.Fatal(err)
	}
	writeKeyPair(t, ca.KeyPair(), f.CA, filepath.Join(dir, "ca.key"))
	pair, err := ca.IssueNodeCert("db1", addrs, now)
	if err != nil {
		t.Fatal(err)
	}
	writeKeyPair(t, pair, f.Cert, f.Key)
	return f, ca
}

func writeKeyPair(t *testing.T, p pki.KeyPair, cert, key string) {
	t.Helper()
	if err := p.Write(cert, key); err != nil {
		t.Fatal(err)
	}
}

func overwrite(t *testing.T, file string, b []byte) {
	t.Helper()
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestIssueNodeCert_SetsExpectedCertificateFields(t *testing.T) {
	f, ca := writeNodeFiles(t, issuedAt)
	cert := parseCertFile(t, f.Cert)
	root := parseCertFile(t, f.CA)
	if cert.PublicKeyAlgorithm != x509.ECDSA || cert.SerialNumber.Sign() <= 0 ||
		cert.SerialNumber.Cmp(root.SerialNumber) == 0 {
		t.Errorf("algorithm %s, serial %s, authority's serial %s", cert.PublicKeyAlgorithm,
			cert.SerialNumber, root.SerialNumber)
	}

	if got := cert.NotAfter.Sub(issuedAt); got != pki.CertLifetime {
		t.Errorf("valid for %s, want %s", got, pki.CertLifetime)
	}
	for _, host := range []string{"db1", "10.0.0.1", "fd00::1"} {
		if err := cert.VerifyHostname(host); err != nil {
			t.Error(err)
		}
	}

	later, err := ca.IssueNodeCert("db2", nil, issuedAt.Add(pki.CertLifetime-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	overwrite(t, f.Cert, later.Cert)
	if late := parseCertFile(t, f.Cert); late.NotAfter.After(root.NotAfter) {
		t.Errorf("the certificate expires at %s, after its CA (%s)", late.NotAfter, root.NotAfter)
	}
}

func TestKeyPairWrite_KeepsKeyPrivateAndNeverOverwrites(t *testing.T) {
	f, ca := writeNodeFiles(t, issuedAt)
	if st, err := os.Stat(f.Key); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, err %v", st.Mode(), err)
	}
	before, _ := os.ReadFile(f.Key)
	fresh := filepath.Join(t.TempDir(), "new.key")
	if err := ca.KeyPair().Write(f.Cert, fresh); err == nil {
		t.Error("the certificate was overwritten")
	}
	if _, err := os.Stat(fresh); !os.IsNotExist(err) {
		t.Errorf("a key without its certificate was left behind: %v", err)
	}
	if err := ca.KeyPair().Write(filepath.Join(t.TempDir(), "new.crt"), f.Key); err == nil {
		t.Error("the key was overwritten")
	}
	if after, _ := os.ReadFile(f.Key); !bytes.Equal(before, after) {
		t.Error("the key has changed")
	}
}

func TestLoadIdentity_ReportsAllCertificateProblems(t *testing.T) {
	for name, tt := range map[string]struct {
		corrupt func(t *testing.T, f *pki.Files)
		node    string
		addrs   []netip.Addr
		now     time.Time
		want    []string
	}{
		"valid files": {},
		"expired certificates": {now: issuedAt.Add(pki.CertLifetime + time.Hour),
			want: []string{"ca.crt expired on 2036-02-27", "db1.crt expired on 2036-02-27"}},
		"the clock is one hour behind": {now: issuedAt.Add(-61 * time.Minute)},
		"the clock is two days behind": {now: issuedAt.Add(-48 * time.Hour),
			want: []string{"ca.crt is valid from", "db1.crt is valid from"}},
		"certificate of another node": {node: "db2", want: []string{"is the certificate of \"db1\", but this node is \"db2\""}},
		"the node's address changed": {addrs: []netip.Addr{addrs[0], netip.MustParseAddr("10.9.9.9")},
			want: []string{"does not contain this node's address 10.9.9.9"}},
		"signed by another CA": {corrupt: replaceCA, want: []string{"was not signed by the authority"}},
		"mismatched key":       {corrupt: replaceKey, want: []string{"db1.key is not the key of"}},
		"others may read the key": {corrupt: func(t *testing.T, f *pki.Files) {
			if err := os.Chmod(f.Key, 0o640); err != nil {
				t.Fatal(err)
			}
		}, want: []string{"can be read by others (mode 0640)"}},
		"missing files": {corrupt: func(_ *testing.T, f *pki.Files) {
			*f = pki.Files{CA: "/nowhere/ca.crt", Cert: "/nowhere/db1.crt", Key: "/nowhere/db1.key"}
		}, want: []string{"/nowhere/ca.crt: no such file", "/nowhere/db1.crt: no such file",
			"/nowhere/db1.key: no such file"}},
		"swapped files": {corrupt: func(_ *testing.T, f *pki.Files) { f.Cert, f.Key, f.CA = f.Key, f.Cert, f.Cert },
			want: []string{"contains a \"PRIVATE KEY\"", "contains a \"CERTIFICATE\"", "is not a CA certificate"}},
		"truncated files": {corrupt: func(t *testing.T, f *pki.Files) {
			overwrite(t, f.Cert, []byte("-----BEGIN CERTIFICATE-----\nMII"))
			overwrite(t, f.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("x")}))
		}, want: []string{"db1.crt: the file contains no PEM block", "read the key"}},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := writeNodeFiles(t, issuedAt)
			if tt.corrupt != nil {
				tt.corrupt(t, &f)
			}
			if tt.node == "" {
				tt.node = "db1"
			}
			if tt.addrs == nil {
				tt.addrs = addrs
			}
			if tt.now.IsZero() {
				tt.now = issuedAt
			}
			_, err := pki.LoadIdentity(f, tt.node, tt.addrs, tt.now)
			if err == nil {
				if tt.want != nil {
					t.Fatalf("Load succeeded, want the errors %q", tt.want)
				}
				return
			}

			if got := strings.Count(err.Error(), "\n") + 1; got != len(tt.want) {
				t.Errorf("%d findings, want %d:\n%v", got, len(tt.want), err)
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error does not contain %q:\n%v", want, err)
				}
			}
		})
	}
}

func replaceCA(t *testing.T, f *pki.Files) {
	ca, err := pki.NewAuthority("shop", issuedAt)
	if err != nil {
		t.Fatal(err)
	}
	overwrite(t, f.CA, ca.KeyPair().Cert)
}

func replaceKey(t *testing.T, f *pki.Files) {
	ca, err := pki.NewAuthority("shop", issuedAt)
	if err != nil {
		t.Fatal(err)
	}
	overwrite(t, f.Key, ca.KeyPair().Key)
}

func TestTLS_AcceptsOnlyClusterNodes(t *testing.T) {
	now := time.Now()
	f, ca := writeNodeFiles(t, now)
	server, err := pki.LoadIdentity(f, "db1", addrs, now)
	if err != nil {
		t.Fatal(err)
	}
	peer := issueIdentity(t, ca, "db2", now)
	other, err := pki.NewAuthority("shop", now)
	if err != nil {
		t.Fatal(err)
	}
	stranger := issueIdentity(t, other, "db2", now)

	if err := handshake(server.ServerTLS(), peer.ClientTLS("db1")); err != nil {
		t.Errorf("a node of the cluster was refused: %v", err)
	}
	if err := handshake(server.ServerTLS(), peer.ClientTLS("db3")); err == nil {
		t.Error("db1 was accepted as db3")
	}
	trusting := stranger.ClientTLS("db1")
	trusting.RootCAs = peer.ClientTLS("db1").RootCAs // now only the server can reject the connection
	if err := handshake(server.ServerTLS(), trusting); err == nil {
		t.Error("a certificate from another CA was accepted")
	}
	nameless := peer.ClientTLS("db1")
	nameless.GetClientCertificate = nil
	if err := handshake(server.ServerTLS(), nameless); err == nil {
		t.Error("a client without a certificate was accepted")
	}
}

func issueIdentity(t *testing.T, ca *pki.Authority, node string, now time.Time) *pki.Identity {
	t.Helper()
	dir := t.TempDir()
	f := pki.Files{CA: filepath.Join(dir, "ca.crt"), Cert: filepath.Join(dir, "n.crt"), Key: filepath.Join(dir, "n.key")}
	overwrite(t, f.CA, ca.KeyPair().Cert)
	pair, err := ca.IssueNodeCert(node, addrs, now)
	if err != nil {
		t.Fatal(err)
	}
	writeKeyPair(t, pair, f.Cert, f.Key)
	id, err := pki.LoadIdentity(f, node, addrs, now)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// handshake connects a TLS client to a server and returns the error that the client sees. It reads
// one byte, because in TLS 1.3 the client's handshake ends before the server has verified the
// client certificate.
func handshake(server, client *tls.Config) error {
	a, b := net.Pipe()
	go func() {
		s := tls.Server(b, server)
		if s.Handshake() == nil {
			_, _ = s.Write([]byte{1})
		}
		_ = b.Close()
	}()
	c := tls.Client(a, client)
	defer a.Close()
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

func parseCertFile(t *testing.T, file string) *x509.Certificate {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(b)
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}
