//go:build lab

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

// browserEnvVar is set by `make test-browser`, which installs the browser test's dependencies.
const browserEnvVar = "BATON_BROWSER"

// TestSSO_WorksWithRealBrowserAndProvider logs in with a real browser through a third-party identity
// provider.
func TestSSO_WorksWithRealBrowserAndProvider(t *testing.T) {
	if os.Getenv(browserEnvVar) == "" {
		t.Skip("run `make test-browser` for this test")
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	p := &OIDCProvider{Issuer: "http://" + freeAddress(t), ClientID: "baton", SecretFile: secret, Claim: "groups",
		Roles: map[string]auth.Role{"dba": auth.Operator, "staff": auth.Viewer}}
	shop, agent := startSite(t, apitest.HealthyCluster(), func(o *Options) {
		trustLocalProxy(o)
		o.Provider = p
	})
	proxy := newPrefixProxy(t, agent)
	p.URL = "https://" + proxy.Listener.Addr().String() + "/db/shop/"
	tomorrow := http.NewServeMux()
	tomorrow.Handle("/", proxy.Config.Handler)
	tomorrow.HandleFunc("/tomorrow", func(http.ResponseWriter, *http.Request) { shop.AdvanceClock(24 * time.Hour) })
	proxy.Config.Handler = tomorrow
	proxy.StartTLS() // last, because its goroutines read the settings above

	out, err := exec.CommandContext(t.Context(), "node", "browser/login.mjs", proxy.URL+"/db/shop", p.Issuer, "s3cret", proxy.URL+"/tomorrow").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// freeAddress returns an unused loopback address and port.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
