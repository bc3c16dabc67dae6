package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// schema is the version of what this package stores.
const schema = 1

// marker begins every token, so that people and scanners of source code know one.
const marker = "baton_"

// Token is what the cluster keeps of a token: not the token itself.
type Token struct {
	Schema  int    `json:"schema"`
	Name    string `json:"name"`
	Role    Role   `json:"role"`
	Hash    string `json:"hash"` // SHA-256 of the token
	By      string `json:"by"`
	Created string `json:"created"`           // RFC 3339
	Expires string `json:"expires,omitempty"` // empty: never
	// Session is who logged in with a browser, and Of the token that they used for it:
	// the session ends with that.
	Session string `json:"session,omitempty"`
	Of      string `json:"of,omitempty"`
}

var goodName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

// NewToken makes a token, and what is kept of it. lasts 0: for ever.
func NewToken(name string, role Role, by string, now time.Time, lasts time.Duration) (secret string, t Token, err error) {
	if !goodName.MatchString(name) {
		return "", t, fmt.Errorf("%q is no name of a token: use up to 64 letters, digits, dots, dashes, _ and @", name)
	}
	if role, err = ParseRole(string(role)); err != nil {
		return "", t, err
	}
	if lasts < 0 {
		return "", t, fmt.Errorf("a token cannot last for %s: give a time that is to come", lasts)
	}

	secret = marker + strings.ToLower(rand.Text())
	t = Token{Schema: schema, Name: name, Role: role, Hash: hashOf(secret), By: by, Created: now.UTC().Format(time.RFC3339)}
	if lasts > 0 {
		t.Expires = now.Add(lasts).UTC().Format(time.RFC3339)
	}
	return secret, t, nil
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret)) // it has 130 random bits: nobody can try them all
	return hex.EncodeToString(sum[:])
}

// Expired reports whether the token has run out. One whose time cannot be read has.
func (t Token) Expired(now time.Time) bool {
	if t.Expires == "" {
		return false
	}
	end, err := time.Parse(time.RFC3339, t.Expires)
	return err != nil || !now.Before(end)
}

func decodeToken(b []byte) (Token, error) {
	var t Token
	if err := json.Unmarshal(b, &t); err != nil {
		return t, fmt.Errorf("read a token: %w", err)
	}
	if t.Schema != schema {
		return t, fmt.Errorf("read the token %s: its schema is %d, this version knows %d", t.Name, t.Schema, schema)
	}
	return t, nil
}
