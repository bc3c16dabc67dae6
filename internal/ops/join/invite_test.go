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

func word() join.Word {
	w := join.Word{Secret: join.NewSecret(), At: []netip.AddrPort{
		netip.MustParseAddrPort("10.0.0.11:7481"), netip.MustParseAddrPort("[fd00::12]:7481"),
		netip.MustParseAddrPort("10.0.0.13:9000"), netip.MustParseAddrPort("[fd00::14]:9000")}}
	for i := range w.Authority {
		w.Authority[i] = byte(i * 9)
	}
	return w
}

func TestAWordIsReadAsItWasWritten(t *testing.T) {
	w := word()
	text := w.String()
	for name, typed := range map[string]string{
		"as it is": text, "with spaces around": "  " + text + "\r\n", "in quotes": "'" + text + "'",
		"broken into lines": text[:40] + "\n  " + text[40:],
	} {
		if got, err := join.Parse(typed); err != nil || !reflect.DeepEqual(got, w) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if strings.ContainsAny(text, " $&;|<>*?()#!~'\"\\`{}") {
		t.Errorf("a shell reads more in it than a word: %s", text)
	}
}

func TestADamagedWordIsNamed(t *testing.T) {
	text := word().String()
	for typed, want := range map[string]string{
		"": "addresses", "db4": "addresses", text[:30]: "addresses", text[5:]: "first part",
		strings.Replace(text, "@", "x@", 1):          "before the @",
		strings.Replace(text, "10.0.0.11", "db1", 1): `"db1" is no address`, text + ",": `"" is no address`,
	} {
		if _, err := join.Parse(typed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", typed, err, want)
		}
	}
}

func TestOnlyTheWordOpensAnInvitation(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	secret, pair := join.NewSecret(), join.Pair{Cert: []byte("cert"), Key: []byte("the key")}
	made, err := join.New(secret, cluster.Node{Name: "db4", Role: cluster.DataRole}, netip.MustParseAddr("10.0.0.14"), pair,
		"alice", now, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := made.Open(secret); err != nil || !reflect.DeepEqual(got, pair) {
		t.Errorf("%+v, %v", got, err)
	}
	other := join.NewSecret()
	if _, err := made.Open(other); err == nil || made.Is(other) || !made.Is(secret) {
		t.Errorf("another word opens it: %v", err)
	}
	stolen := made
	stolen.Node.Name = "db5"
	if _, err := stolen.Open(secret); err == nil {
		t.Error("it opens under another node's name")
	}
	if made.Expired(now.Add(59*time.Minute)) || !made.Expired(now.Add(time.Hour)) || !(join.Invitation{}).Expired(now) {
		t.Error("its time is not what was said")
	}
}

func TestABundleIsReadAsItWasWritten(t *testing.T) {
	b := join.Bundle{Schema: 1, Cluster: "shop", Node: "db4", Word: "w", Lacks: []string{"/etc/ssl/x"},
		Files: []join.File{{Path: "baton.yaml", Content: []byte("node: db4\n")}, {Path: "p", Mode: 0o600, Content: []byte("s")}}}
	text, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := join.ReadBundle(text); err != nil || !reflect.DeepEqual(got, b) {
		t.Errorf("%+v, %v", got, err)
	}
	for typed, want := range map[string]string{"node: db4\n": "no file of", "{}": "another version",
		`{"schema":1,"node":"db4"}`: "no configuration"} {
		if _, err := join.ReadBundle([]byte(typed)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", typed, err, want)
		}
	}
}
