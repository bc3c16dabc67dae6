//go:build lab

package e2e_test

import (
	"crypto/ed25519"
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/baton-db/baton/test/lab"
)

// openIDAddress is the address of the mock OpenID Connect provider, on the loopback interface of
// db1.
const openIDAddress = "127.0.0.1:8090"

// serveOpenID runs a mock OpenID Connect provider that logs in the user alice as a member of the
// group dba.
func serveOpenID(t *testing.T, l *lab.Lab) {
	const issuer = "http://" + openIDAddress
	public, private, err := ed25519.GenerateKey(nil)
	noError(t, err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	noError(t, err)
	reply := func(w http.ResponseWriter, v any) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(v) // an error here makes the login fail
	}

	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, map[string]any{"issuer": issuer, "authorization_endpoint": issuer + "/auth", "token_endpoint": issuer + "/token",
			"jwks_uri": issuer + "/keys", "id_token_signing_alg_values_supported": []string{"EdDSA"}})
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		reply(w, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})
	})
	// The authorization code is the nonce, so that the provider needs no state.
	mux.HandleFunc("/auth", func(w http.ResponseWriter, r *http.Request) {
		back := url.Values{"code": {r.FormValue("nonce")}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+back.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		if _, secret, _ := r.BasicAuth(); secret != secretMarker+"-login" {
			http.Error(w, "wrong client secret", http.StatusUnauthorized)
			return
		}
		token, err := jwt.Signed(signer).Claims(map[string]any{"iss": issuer, "sub": "alice", "aud": "baton",
			"exp": time.Now().Add(time.Hour).Unix(), "nonce": r.FormValue("code"), "groups": []string{"dba"}}).Serialize()
		if err != nil {
			t.Error(err)
		}
		reply(w, map[string]any{"access_token": "unused", "token_type": "Bearer", "id_token": token})
	})

	listener, err := l.Network.Listen("db1", openIDAddress)
	noError(t, err)
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	t.Cleanup(func() { server.Close() })
}
