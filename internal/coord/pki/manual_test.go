package pki_test

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
)

// TestDocs_OpenSSLCommandsCreateValidCertificate runs the commands from docs/recover.md that create
// a new certificate, in a directory with the CA from `baton init`.
func TestDocs_OpenSSLCommandsCreateValidCertificate(t *testing.T) {
	page, err := os.ReadFile("../../../docs/recover.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^ {4}openssl req (?:.*\n {4,})+.*$`).FindString(string(page))
	if strings.Count(commands, "openssl") != 2 {
		t.Fatalf("docs/recover.md no longer contains the two openssl commands: %q", commands)
	}

	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "ca"), 0o700); err != nil {
		t.Fatal(err)
	}
	authority, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	writeKeyPair(t, authority.KeyPair(), dir+"/ca/ca.crt", dir+"/ca/ca.key")

	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-c", commands)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}

	made := pki.Files{CA: dir + "/ca/ca.crt", Cert: dir + "/db2.crt", Key: dir + "/db2.key"}
	if _, err := pki.Load(made, "db2", []netip.Addr{netip.MustParseAddr("10.0.0.12")}, time.Now()); err != nil {
		t.Error(err)
	}
}
