package web

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/auth"
)

// browserVar is where `make page` has put what a real browser needs.
const browserVar = "BATON_BROWSER"

// TestLoginsInARealBrowser goes to a provider of logins that others wrote, and back.
func TestLoginsInARealBrowser(t *testing.T) {
	programs := os.Getenv(browserVar)
	if programs == "" {
		t.Skip("make page tries this")
	}
	text, err := os.ReadFile("browser/login.mjs")
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(programs, "login.mjs") // Node looks for packages beside it
	if err := os.WriteFile(script, text, 0o644); err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	p := &Provider{Issuer: "http://" + freeAddress(t), ClientID: "baton", SecretFile: secret, Claim: "groups",
		Roles: map[string]auth.Role{"dba": auth.Operator, "staff": auth.Viewer}}
	shop, agent := start(t, apitest.HealthyCluster(), func(o *Options) {
		behindProxy(o)
		o.Provider = p
	})
	proxy := belowAPath(t, agent)
	p.URL = proxy.URL + "/db/shop/"
	tomorrow := http.NewServeMux()
	tomorrow.Handle("/", proxy.Config.Handler)
	tomorrow.HandleFunc("/tomorrow", func(http.ResponseWriter, *http.Request) { shop.AdvanceClock(24 * time.Hour) })
	proxy.Config.Handler = tomorrow

	out, err := exec.CommandContext(t.Context(), "node", script, proxy.URL+"/db/shop", p.Issuer, "s3cret", proxy.URL+"/tomorrow").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// freeAddress is one on this host where nobody listens.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
