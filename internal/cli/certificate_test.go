package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
)

var db2Addresses = []netip.Addr{netip.MustParseAddr("10.0.0.12")}

// writeExpiredCertificates writes a CA and the files of db2, and returns the CA's directory.
func writeExpiredCertificates(t *testing.T) (authority string, node pki.Files) {
	t.Helper()
	authority, dir, then := t.TempDir(), t.TempDir(), time.Now().Add(-pki.CertLifetime-time.Hour)
	node = pki.Files{CA: dir + "/ca.crt", Cert: dir + "/db2.crt", Key: dir + "/db2.key"}
	ca, err := pki.NewAuthority("shop", then)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.IssueNodeCert("db2", db2Addresses, then)
	if err := errors.Join(err, pair.Write(node.Cert, node.Key), os.WriteFile(node.CA, ca.KeyPair().Cert, 0o644),
		ca.KeyPair().Write(authority+"/ca.crt", authority+"/ca.key")); err != nil {
		t.Fatal(err)
	}
	return authority, node
}

// writeForeignCertificates writes the certificates of a company's CA and of db2 into a directory.
func writeForeignCertificates(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "Example Root"}, IsCA: true, BasicConstraintsValid: true}
	for name, template := range map[string]*x509.Certificate{"ca.crt": ca, "db2.crt": {Subject: pkix.Name{CommonName: "db2"}}} {
		der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), key)
		if err := errors.Join(err, os.WriteFile(filepath.Join(dir, name), pki.EncodeCertificate(&x509.Certificate{Raw: der}), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestCertificateRenew_RenewsExpiredFilesOnlyWithValidInput(t *testing.T) {
	authority, node := writeExpiredCertificates(t)
	otherAuthority, _ := writeExpiredCertificates(t)
	renew := func(want exitCode, text string, flags ...string) {
		t.Helper()
		var out strings.Builder
		e := &Env{Out: &out, Err: &out}
		args := append([]string{"certificate", "renew", "--dir", filepath.Dir(node.Cert), "--authority", authority}, flags...)
		if code := exitCode(executeCommand(t.Context(), newRootCommand(e), args, e)); code != want || !strings.Contains(out.String(), text) {
			t.Errorf("%v: got exit code %d, want %d and %q:\n%s", flags, code, want, text, out.String())
		}
	}
	renew(exitUsage, "is not the key of this cluster's CA", "--authority", otherAuthority)
	renew(exitUsage, "ca.key: no such file", "--authority", t.TempDir())
	renew(exitUsage, "must contain a node's certificate", "--dir", t.TempDir())
	renew(exitUsage, `--add-name "db1" is neither`, "--add-name", "db1")
	renew(exitUsage, "--lasts must be from 90d", "--lasts", "1d")
	renew(exitRefused, `these come from "CN=Example Root"`, "--dir", writeForeignCertificates(t))
	renew(exitOK, "db2.crt: would be renewed", "--dry-run")
	if _, err := pki.LoadIdentity(node, "db2", db2Addresses, time.Now()); err == nil || strings.Count(err.Error(), "expired on") != 2 {
		t.Fatalf("a refused command or a dry run changed a file: %v", err)
	}

	renew(exitOK, "for db2 db.example.com 10.0.0.12", "--add-name", "db.example.com")
	renew(exitOK, "for db2 db.example.com 10.0.0.12", "--lasts", "825d")
	if _, err := pki.LoadIdentity(node, "db2", db2Addresses, time.Now().AddDate(0, 0, 826)); err == nil {
		t.Error("the certificate is valid for longer than --lasts")
	}
	if _, err := pki.LoadIdentity(node, "db2", db2Addresses, time.Now().AddDate(0, 0, 824)); err != nil {
		t.Error(err)
	}
	if _, err := pki.ReadAuthority(authority+"/ca.crt", authority+"/ca.key", time.Now()); err != nil {
		t.Errorf("`baton node add` cannot use the CA directory: %v", err)
	}
}
