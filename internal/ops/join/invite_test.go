package join_test

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/ops/join"
)

func newToken() join.InvitationToken {
	w := join.InvitationToken{Secret: join.NewSecret(), Agents: []netip.AddrPort{
		netip.MustParseAddrPort("10.0.0.11:7481"), netip.MustParseAddrPort("[fd00::12]:7481"),
		netip.MustParseAddrPort("10.0.0.13:9000"), netip.MustParseAddrPort("[fd00::14]:9000")}}
	for i := range w.CAFingerprint {
		w.CAFingerprint[i] = byte(i * 9)
	}
	return w
}

func TestToken_RoundTrip(t *testing.T) {
	w := newToken()
	text := w.String()
	for name, typed := range map[string]string{
		"as it is": text, "with spaces around": "  " + text + "\r\n", "in quotes": "'" + text + "'",
		"broken into lines": text[:40] + "\n  " + text[40:],
	} {
		if got, err := join.ParseToken(typed); err != nil || !reflect.DeepEqual(got, w) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if strings.ContainsAny(text, " $&;|<>*?()#!~'\"\\`{}") {
		t.Errorf("the token contains shell metacharacters: %s", text)
	}
}

func TestParseToken_ReportsWhichPartOfTokenIsInvalid(t *testing.T) {
	text := newToken().String()
	for typed, want := range map[string]string{
		"": "addresses", "db4": "addresses", text[:30]: "addresses", text[5:]: "first part",
		strings.Replace(text, "@", "x@", 1):          "before the @",
		strings.Replace(text, "10.0.0.11", "db1", 1): "\"db1\" is not a valid address", text + ",": "\"\" is not a valid address",
	} {
		if _, err := join.ParseToken(typed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", typed, err, want)
		}
	}
}

func TestInvitation_DecryptionRequiresSecret(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	secret, pair := join.NewSecret(), join.KeyPair{Cert: []byte("cert"), Key: []byte("the key")}
	made, err := join.NewInvitation(secret, cluster.Node{Name: "db4", Role: cluster.DataRole}, netip.MustParseAddr("10.0.0.14"), pair,
		"alice", now, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := made.DecryptKeyPair(secret); err != nil || !reflect.DeepEqual(got, pair) {
		t.Errorf("%+v, %v", got, err)
	}
	other := join.NewSecret()
	if _, err := made.DecryptKeyPair(other); err == nil || made.MatchesSecret(other) || !made.MatchesSecret(secret) {
		t.Errorf("another secret matches or decrypts the invitation: %v", err)
	}
	stolen := made
	stolen.Node.Name = "db5"
	if _, err := stolen.DecryptKeyPair(secret); err == nil {
		t.Error("the invitation was decrypted under another node's name")
	}
	if made.IsExpired(now.Add(59*time.Minute)) || !made.IsExpired(now.Add(time.Hour)) || !(join.Invitation{}).IsExpired(now) {
		t.Error("IsExpired does not match the invitation's lifetime")
	}
}

func TestFileBundle_SurvivesEncodeAndParse(t *testing.T) {
	b := join.FileBundle{Schema: 1, Cluster: "shop", Node: "db4", Token: "w", MissingFiles: []string{"/etc/ssl/x"},
		Files: []join.File{{Path: "baton.yaml", Content: []byte("node: db4\n")}, {Path: "p", Mode: 0o600, Content: []byte("s")}}}
	text, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := join.ParseBundle(text); err != nil || !reflect.DeepEqual(got, b) {
		t.Errorf("%+v, %v", got, err)
	}
	for typed, want := range map[string]string{"node: db4\n": "not created by", "{}": "another version",
		`{"schema":1,"node":"db4"}`: "no configuration"} {
		if _, err := join.ParseBundle([]byte(typed)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", typed, err, want)
		}
	}
}
