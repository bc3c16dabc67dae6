package dbtls_test

import (
	"database/sql"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/dbtest"
	"github.com/baton-db/baton/internal/db/mariadb"
	"github.com/baton-db/baton/internal/platform/dbtls"
)

var loopback = netip.MustParseAddr("127.0.0.1")

// writeCerts writes a new CA and a certificate for the loopback address, and returns their directory.
func writeCerts(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	authority, err := pki.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.IssueNodeCert("no_name", []netip.Addr{loopback}, time.Now())
	if err == nil {
		err = pair.Write(filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key"))
	}
	if err == nil {
		err = authority.KeyPair().Write(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// login returns the cipher of a new session; it is empty for plain text.
func login(t *testing.T, s *dbtest.Server, c *dbtls.Client) (cipher string, err error) {
	t.Helper()
	cfg := mysql.NewConfig()
	cfg.User, cfg.Passwd, cfg.Net, cfg.Addr = "probe", "secret", "tcp", net.JoinHostPort(s.Host, strconv.Itoa(s.Port))
	cfg.Logger = &mysql.NopLogger{}
	connector, err := c.Connector(cfg)
	if err != nil {
		t.Fatal(err)
	}
	pool := sql.OpenDB(connector)
	defer pool.Close()
	err = pool.QueryRowContext(t.Context(), "SHOW SESSION STATUS LIKE 'Ssl_cipher'").Scan(new(string), &cipher)
	return cipher, err
}

func TestExtraPort_UsesTLS(t *testing.T) {
	dir, extra := writeCerts(t), dbtest.FreePort(t)
	s := dbtest.Start(t, dbtest.Options{Args: []string{"--ssl-cert=" + filepath.Join(dir, "server.crt"),
		"--ssl-key=" + filepath.Join(dir, "server.key"), "--extra-port=" + strconv.Itoa(extra), "--max-connections=10"}})
	s.ExecUnlogged(t, "CREATE USER app@'127.0.0.1'", "CREATE USER baton@localhost", "CREATE USER baton@'127.0.0.1' REQUIRE SSL")
	clients := s.Client(t, "app", "")
	for c, err := clients.Conn(t.Context()); err == nil; c, err = clients.Conn(t.Context()) {
		defer c.Close()
	}
	verified := &dbtls.Client{Mode: dbtls.FixedMode(dbtls.Required), CA: filepath.Join(dir, "ca.crt"), Addresses: []netip.Addr{loopback}}
	for _, tt := range []struct {
		tls  *dbtls.Client
		want db.ProbeOutcome
	}{{nil, db.VerdictTooManyConnections}, {verified, db.VerdictOK}} {
		server, err := mariadb.Open(db.Config{Socket: s.Socket, ExtraPort: extra, TLS: tt.tls, Agent: db.Account{User: "baton"},
			Writer: db.Account{User: "app"}, NodeOf: func(string, int) (cluster.NodeName, bool) { return "", false }})
		if err != nil {
			t.Fatal(err)
		}
		if got := server.ReadProbe(t.Context()); got.Verdict != tt.want {
			t.Errorf("got %+v, want %s", got, tt.want)
		}
		server.Close()
	}
}

func TestClient_AppliesEachTLSMode(t *testing.T) {
	dir := writeCerts(t)
	ca, otherCA := filepath.Join(dir, "ca.crt"), filepath.Join(writeCerts(t), "ca.crt")
	withTLS := dbtest.Start(t, dbtest.Options{Args: []string{"--ssl", "--ssl-cert=" + filepath.Join(dir, "server.crt"),
		"--ssl-key=" + filepath.Join(dir, "server.key")}})
	withoutTLS := dbtest.Start(t, dbtest.Options{Args: []string{"--skip-ssl"}})
	for _, s := range []*dbtest.Server{withTLS, withoutTLS} {
		s.ExecUnlogged(t, "CREATE USER probe@'127.0.0.1' IDENTIFIED BY 'secret'")
	}

	for name, tt := range map[string]struct {
		server    *dbtest.Server
		mode      dbtls.Mode
		ca        string
		address   string
		encrypted bool
		failure   string
	}{
		"on demand":              {withTLS, dbtls.OnDemand, "", "127.0.0.1", false, ""},
		"preferred":              {withTLS, dbtls.Preferred, otherCA, "127.0.0.1", true, ""},
		"preferred, not offered": {withoutTLS, dbtls.Preferred, "", "127.0.0.1", false, ""},
		"verified":               {withTLS, dbtls.Required, ca, "127.0.0.1", true, ""},
		"wrong CA":               {withTLS, dbtls.Required, otherCA, "127.0.0.1", false, "unknown authority"},
		"wrong address":          {withTLS, dbtls.Required, ca, "127.0.0.2", false, "neither the address 127.0.0.2"},
		"missing CA":             {withTLS, dbtls.Required, ca + ".gone", "127.0.0.1", false, "no such file"},
		"required, not offered":  {withoutTLS, dbtls.Required, "", "127.0.0.1", false, "offers no TLS"},
	} {
		c := &dbtls.Client{Mode: dbtls.FixedMode(tt.mode), CA: tt.ca, Addresses: []netip.Addr{netip.MustParseAddr(tt.address)}}
		for range 2 { // after a failure the client uses a different code path
			cipher, err := login(t, tt.server, c)
			if tt.failure != "" && (!dbtls.IsError(err) || !strings.Contains(err.Error(), tt.failure)) {
				t.Errorf("%s: got %v, want a TLS error with %q", name, err, tt.failure)
			}
			if tt.failure == "" && (err != nil || (cipher != "") != tt.encrypted) {
				t.Errorf("%s: cipher %q, %v", name, cipher, err)
			}
		}
	}

	t.Run("a failed handshake is not repeated", func(t *testing.T) {
		const completed = "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'ACCESS_DENIED_ERRORS'"
		before, err := strconv.Atoi(withTLS.QueryValue(t, completed))
		if err != nil {
			t.Fatal(err)
		}
		c := &dbtls.Client{Mode: dbtls.FixedMode(dbtls.Required), CA: otherCA, Addresses: []netip.Addr{loopback}}
		for range 4 {
			if _, err := login(t, withTLS, c); !dbtls.IsError(err) {
				t.Fatalf("got %v, want a TLS error", err)
			}
		}
		withTLS.WaitForValue(t, strconv.Itoa(before+3), completed)
		c.CA = ca
		if cipher, err := login(t, withTLS, c); err != nil || cipher == "" {
			t.Errorf("with the right CA: cipher %q, %v", cipher, err)
		}
	})

	t.Run("on demand with require_secure_transport", func(t *testing.T) {
		withTLS.Exec(t, "SET GLOBAL require_secure_transport = ON")
		c := &dbtls.Client{Mode: dbtls.FixedMode(dbtls.OnDemand)}
		if _, err := login(t, withTLS, c); err == nil {
			t.Error("the server accepted plain text")
		}
		if cipher, err := login(t, withTLS, c); err != nil || cipher == "" {
			t.Errorf("cipher %q, %v", cipher, err)
		}
	})
}
