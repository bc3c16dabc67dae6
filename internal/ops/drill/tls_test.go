package drill

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/db/dbtest"
)

func TestOpenDBClient_VerifiesServerCertificateWithCA(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"right", "wrong"} {
		authority, err := pki.NewAuthority(name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		pair, err := authority.IssueNodeCert("db1", []netip.Addr{netip.MustParseAddr("127.0.0.1")}, time.Now())
		if err := errors.Join(err, pair.Write(file(name+".crt"), file(name+".key")),
			authority.KeyPair().Write(file(name+".ca"), file(name+".ca.key"))); err != nil {
			t.Fatal(err)
		}
	}
	s := dbtest.Start(t, dbtest.Options{Args: []string{"--ssl-cert=" + file("right.crt"), "--ssl-key=" + file("right.key")}})
	s.Exec(t, "SET GLOBAL read_only = 0", "CREATE USER app@'127.0.0.1'")

	o := Options{Address: fmt.Sprintf("127.0.0.1:%d", s.Port), User: "app", CA: file("right.ca")}
	w, err := openDBClient(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	w.pool.Close()
	o.CA = file("wrong.ca")
	if _, err := openDBClient(t.Context(), o); err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("with the wrong CA: %v", err)
	}
}
