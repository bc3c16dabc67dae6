package web

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/auth"
)

// company is a provider of logins that has one person, and checks what a provider checks.
type company struct {
	*httptest.Server
	t      *testing.T
	key    *rsa.PrivateKey
	groups any
	// besides is what it tells only those who ask for more.
	besides map[string]any
	scopes  []string   // empty: it does not say which it has
	asked   url.Values // the newest login
}

func newCompany(t *testing.T) *company {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	c := &company{t: t, key: key}
	mux := http.NewServeMux()
	answer := func(w http.ResponseWriter, v any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(v)
	}
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, map[string]any{"issuer": c.URL, "authorization_endpoint": c.URL + "/auth", "token_endpoint": c.URL + "/token",
			"jwks_uri": c.URL + "/keys", "userinfo_endpoint": c.URL + "/me", "scopes_supported": c.scopes,
			"id_token_signing_alg_values_supported": []string{"RS256"}})
	})
	mux.HandleFunc("/me", func(w http.ResponseWriter, r *http.Request) {
		if c.besides == nil || r.Header.Get("Authorization") != "Bearer x" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		answer(w, c.besides)
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		answer(w, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1", Algorithm: "RS256", Use: "sig"}}})
	})
	mux.HandleFunc("/auth", func(w http.ResponseWriter, r *http.Request) {
		c.asked = r.URL.Query()
		http.Redirect(w, r, c.asked.Get("redirect_uri")+"?code=42&state="+url.QueryEscape(c.asked.Get("state")), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		sum := sha256.Sum256([]byte(r.FormValue("code_verifier")))
		id, secret, _ := r.BasicAuth()
		if r.FormValue("code") != "42" || id != "baton" || secret != "s3cret" ||
			base64.RawURLEncoding.EncodeToString(sum[:]) != c.asked.Get("code_challenge") {
			w.WriteHeader(http.StatusBadRequest)
			answer(w, map[string]string{"error": "invalid_grant"})
			return
		}
		answer(w, map[string]any{"access_token": "x", "token_type": "Bearer", "id_token": c.sign(c.asked.Get("nonce"))})
	})
	c.Server = httptest.NewServer(mux)
	t.Cleanup(c.Close)
	return c
}

func (c *company) sign(nonce string) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: c.key, KeyID: "1"}}, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	word, err := json.Marshal(map[string]any{"iss": c.URL, "sub": "7", "aud": "baton", "exp": time.Now().Add(time.Hour).Unix(),
		"iat": time.Now().Unix(), "nonce": nonce, "email": "alice@example.com", "email_verified": true, "groups": c.groups})
	if err != nil {
		c.t.Fatal(err)
	}
	signed, err := signer.Sign(word)
	if err != nil {
		c.t.Fatal(err)
	}
	text, err := signed.CompactSerialize()
	if err != nil {
		c.t.Fatal(err)
	}
	return text
}

func TestSomebodyLogsInWithTheCompanysAccount(t *testing.T) {
	for name, tt := range map[string]struct {
		groups  any
		besides map[string]any
		want    string // on the page that they end on
	}{
		"of a group that may":     {[]string{"staff", "dba"}, nil, "alice@example.com <small>operator"},
		"everybody else may look": {nil, nil, "alice@example.com <small>viewer"},
		"groups that one has to ask for": {nil, map[string]any{"sub": "7", "groups": []string{"dba"}},
			"alice@example.com <small>operator"},
		"somebody else's groups": {nil, map[string]any{"sub": "8", "groups": []string{"dba"}}, "alice@example.com <small>viewer"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompany(t)
			c.groups, c.besides = tt.groups, tt.besides
			at := withProvider(t, c, map[string]auth.Role{"dba": auth.Operator, "*": auth.Viewer})
			jar, _ := cookiejar.New(nil)
			browser := http.Client{Jar: jar, Transport: secureCookies{}}
			if text := read(t, &browser, at+"/sso"); !strings.Contains(text, `content="0;url=./"`) {
				t.Fatalf("the login ends on:\n%s", text)
			}
			if text := read(t, &browser, at+"/"); !strings.Contains(text, tt.want) {
				t.Errorf("the page lacks %q:\n%s", tt.want, text)
			}
		})
	}
}

func TestNobodyIsAskedForWhatTheProviderDoesNotHave(t *testing.T) {
	for want, has := range map[string][]string{
		"openid profile email groups": nil,
		"openid email":                {"openid", "email", "offline_access"},
	} {
		c := newCompany(t)
		c.scopes = has
		at := withProvider(t, c, nil)
		jar, _ := cookiejar.New(nil)
		read(t, &http.Client{Jar: jar, Transport: secureCookies{}}, at+"/sso")
		if got := c.asked.Get("scope"); got != want {
			t.Errorf("of a provider that has %q, %q is asked", has, got)
		}
	}
}

// TestALoginBeginsWhereTheProviderSendsPeopleBack: a browser shows its cookies to the host
// alone that gave them.
func TestALoginBeginsWhereTheProviderSendsPeopleBack(t *testing.T) {
	at := withProvider(t, newCompany(t), nil)
	byName := strings.Replace(at, "127.0.0.1", "localhost", 1)
	if status, to := get(t, byName+"/sso", ""); status != http.StatusSeeOther || to != at+"/sso?moved=yes" {
		t.Errorf("%d, %s", status, to)
	}
	if status, to := get(t, byName+"/sso?moved=yes", ""); status != http.StatusSeeOther || !strings.Contains(to, "/auth?") {
		t.Errorf("behind a proxy that hides the address: %d, %s", status, to)
	}
}

func TestClocksThatDifferAreNamed(t *testing.T) {
	c := newCompany(t)
	at := withProvider(t, c, nil, func(o *Options) { o.Now = func() time.Time { return time.Now().Add(2 * time.Hour) } })
	jar, _ := cookiejar.New(nil)
	if text := read(t, &http.Client{Jar: jar, Transport: secureCookies{}}, at+"/sso"); !strings.Contains(text, "one of the two clocks is wrong") {
		t.Error(text)
	}
}

func TestAProviderThatHangsKeepsNobodyFromThePages(t *testing.T) {
	c := newCompany(t)
	over := make(chan struct{})
	c.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-over })
	at := withProvider(t, c, nil)
	ended := make(chan int)
	for range mostTurns + 1 {
		go func() {
			status, _ := get(t, at+"/sso", "")
			ended <- status
		}()
	}
	if status := <-ended; status != http.StatusServiceUnavailable { // so all others wait for the provider
		t.Errorf("one more than may wait: %d", status)
	}
	if status, text := get(t, at+"/", ""); status != http.StatusOK {
		t.Errorf("meanwhile the cluster's page: %d\n%s", status, text)
	}
	close(over)
	for range mostTurns {
		<-ended
	}
}

func TestALoginThatIsNotGoodIsRefused(t *testing.T) {
	c := newCompany(t)
	at := withProvider(t, c, map[string]auth.Role{"dba": auth.Operator})
	jar, _ := cookiejar.New(nil)
	browser := http.Client{Jar: jar, Transport: secureCookies{}}
	if text := read(t, &browser, at+"/sso"); !strings.Contains(text, "in no group that may look") {
		t.Errorf("somebody of no group:\n%s", text)
	}
	if text := read(t, &browser, at+"/sso-back?code=42&state=x"); !strings.Contains(text, "did not ask for a login") {
		t.Errorf("a link that somebody sent:\n%s", text)
	}
	c.Close()
	at = withProvider(t, c, nil)
	if text := read(t, &browser, at+"/sso"); !strings.Contains(text, "does not answer") || !strings.Contains(text, "log in with a token") {
		t.Errorf("a provider that is down:\n%s", text)
	}
}

// withProvider shows a cluster whose people log in there.
func withProvider(t *testing.T, c *company, roles map[string]auth.Role, set ...func(*Options)) string {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &Provider{Issuer: c.URL, ClientID: "baton", SecretFile: secret, Claim: "groups", Roles: roles}
	_, at := start(t, apitest.HealthyCluster(), func(o *Options) {
		o.Provider = p
		for _, f := range set {
			f(o)
		}
	})
	p.URL = at
	return at
}

// secureCookies sends them to this host without TLS, as browsers do.
type secureCookies struct{}

func (secureCookies) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		for i, c := range resp.Header["Set-Cookie"] {
			resp.Header["Set-Cookie"][i] = strings.ReplaceAll(c, "; Secure", "")
		}
	}
	return resp, err
}

func read(t *testing.T, c *http.Client, address string) string {
	t.Helper()
	resp, err := c.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
