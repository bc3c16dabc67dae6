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

// TestTheManualsCommandsMakeACertificate runs what docs/recover.md has people type for a new
// certificate, where `baton init` left the authority.
func TestTheManualsCommandsMakeACertificate(t *testing.T) {
	page, err := os.ReadFile("../../../docs/recover.md")
	if err != nil {
		t.Fatal(err)
	}
	typed := regexp.MustCompile(`(?m)^ {4}openssl req (?:.*\n {4,})+.*$`).FindString(string(page))
	if strings.Count(typed, "openssl") != 2 {
		t.Fatalf("the page has no such commands any more: %q", typed)
	}

	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "ca"), 0o700); err != nil {
		t.Fatal(err)
	}
	authority, err := pki.NewAuthority("shop", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	write(t, authority.Pair(), dir+"/ca/ca.crt", dir+"/ca/ca.key")

	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-c", typed)
	cmd.Dir = dir
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, said)
	}

	made := pki.Files{CA: dir + "/ca/ca.crt", Cert: dir + "/db2.crt", Key: dir + "/db2.key"}
	if _, err := pki.Load(made, "db2", []netip.Addr{netip.MustParseAddr("10.0.0.12")}, time.Now()); err != nil {
		t.Error(err)
	}
}
