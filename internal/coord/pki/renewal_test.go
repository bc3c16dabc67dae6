package pki_test

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// renewFiles returns renewed certificates for the node db1 and for its CA.
func renewFiles(t *testing.T, f pki.Files, now time.Time) (cert, ca *x509.Certificate) {
	t.Helper()
	a := must(pki.RenewAuthority(parseCertFile(t, f.CA), filepath.Join(filepath.Dir(f.CA), "ca.key"), now))
	return must(a.RenewNodeCert(parseCertFile(t, f.Cert), "db1", []string{"10.0.0.50", "10.0.0.1"}, now, pki.CertLifetime)), a.Certificate()
}

func TestInstallRenewedCerts_RepairsExpiredCertificatesOfARunningNode(t *testing.T) {
	then := time.Now().Add(-pki.CertLifetime - time.Hour)
	f, _ := writeNodeFiles(t, then)
	id := must(pki.LoadIdentity(f, "db1", addrs, then))
	server, client, trusted := id.ServerTLS(), id.ClientTLS("db1"), x509.NewCertPool()
	trusted.AppendCertsFromPEM(must(pki.ReadTrustedCAs(f.CA)))
	if handshake(server, client) == nil {
		t.Fatal("an expired certificate was accepted")
	}

	cert, ca := renewFiles(t, f, time.Now())
	if err := id.InstallRenewedCerts(cert, ca, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := handshake(server, client); err != nil {
		t.Errorf("the existing TLS configurations do not use the new certificate: %v", err)
	}
	if _, err := cert.Verify(x509.VerifyOptions{Roots: trusted, DNSName: "10.0.0.50"}); err != nil || len(cert.IPAddresses) != 3 {
		t.Errorf("the certificate for %v is not valid with the CAs that were read before: %v", cert.IPAddresses, err)
	}
	if _, err := pki.LoadIdentity(f, "db1", addrs, time.Now()); err != nil {
		t.Error(err)
	}
}

func TestRenewNodeCert_OldAndNewCertificatesVerifyEachOther(t *testing.T) {
	f, _ := writeNodeFiles(t, time.Now().Add(-time.Hour))
	cert, ca := renewFiles(t, f, time.Now())
	for leaf, root := range map[*x509.Certificate]*x509.Certificate{cert: parseCertFile(t, f.CA), parseCertFile(t, f.Cert): ca} {
		roots := x509.NewCertPool()
		roots.AddCert(root)
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots}); err != nil {
			t.Error(err)
		}
	}
}

func TestInstallRenewedCerts_RefusesUnusableCertificates(t *testing.T) {
	now := time.Now()
	f, authority := writeNodeFiles(t, now.Add(-time.Hour))
	other, _ := writeNodeFiles(t, now)
	id := must(pki.LoadIdentity(f, "db1", addrs, now))
	cert, ca := renewFiles(t, f, now)
	otherCert, otherCA := renewFiles(t, other, now)
	future, futureCA := renewFiles(t, f, now.Add(48*time.Hour))
	readFiles := func() string { return string(must(os.ReadFile(f.CA))) + string(must(os.ReadFile(f.Cert))) }
	before := readFiles()
	for name, pair := range map[string][2]*x509.Certificate{
		"another CA": {cert, otherCA}, "a certificate of another CA": {otherCert, ca}, "a wrong clock": {future, futureCA},
		"another key": {must(pki.ParseCertificate(must(authority.IssueNodeCert("db1", addrs, now)).Cert)), ca},
	} {
		if err := id.InstallRenewedCerts(pair[0], pair[1], now); err == nil || readFiles() != before {
			t.Errorf("%s: got error %v, or the files were changed", name, err)
		}
	}
}

func TestRenewalTLS_RefusesAnotherCA(t *testing.T) {
	f, _ := writeNodeFiles(t, time.Now())
	other, _ := writeNodeFiles(t, time.Now())
	own, stranger := must(pki.LoadIdentity(f, "db1", addrs, time.Now())), must(pki.LoadIdentity(other, "db1", addrs, time.Now()))
	client, server := stranger.RenewalClientTLS("db1"), stranger.RenewalServerTLS()
	client.VerifyConnection, server.VerifyConnection = nil, nil // only the own side can reject the connection
	if handshake(own.RenewalServerTLS(), client) == nil || handshake(server, own.RenewalClientTLS("db1")) == nil {
		t.Error("a certificate of another CA was accepted")
	}
}
