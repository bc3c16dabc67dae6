package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// An agent can start with every file in this test. want lists the findings of `config check`.
func TestValidateEncryption_ReportsUnusedTLSSettingsAndUnencryptedConnections(t *testing.T) {
	const login = "client_id: b, secret_file: s, url: 'https://db1:7482', roles: ['*=viewer']"
	for text, want := range map[string]string{
		"endpoints: [{name: e, consul: {urls: ['http://127.0.0.1:8500'], key: k}}]":                     "",
		"endpoints: [{name: e, consul: {urls: ['https://c:8500'], key: k, tls: {ca: ca}}}]":             "",
		"endpoints: [{name: e, consul: {urls: ['http://c:8500'], key: k}}]":                             "warning endpoints[0].consul.urls",
		"endpoints: [{name: e, consul: {urls: ['http://c:8500'], key: k, tls: {ca: ca}}}]":              "error endpoints[0].consul.tls",
		"endpoints: [{name: e, etcd: {endpoints: ['https://a:1', 'http://b:1'], key: k}}]":              "warning endpoints[0].etcd.endpoints",
		"endpoints: [{name: e, etcd: {endpoints: ['http://b:1'], key: k, tls: {ca: ca}}}]":              "error endpoints[0].etcd.tls",
		"endpoints: [{name: e, webhook: {url: 'https://a/', then: [{url: 'http://b/{{.Epoch}}'}]}}]":    "warning endpoints[0].webhook",
		"endpoints: [{name: e, webhook: {url: 'http://a/', tls: {ca: ca}}}]":                            "error endpoints[0].webhook.tls",
		"endpoints: [{name: e, webhook: {url: 'https://a/?token=abc'}}]":                                "warning endpoints[0].webhook.url",
		"endpoints: [{name: e, zookeeper: {servers: ['z:2181'], node: /n, user: u, password_file: p}}]": "warning endpoints[0].zookeeper.user",
		"notify: {targets: [{name: t, kind: webhook, url: 'http://a/', tls: {ca: ca}}]}":                "error notify.targets[0].tls",
		"http: {login: {issuer: 'http://id', " + login + "}}":                                           "warning http.login.issuer",
		"http: {login: {issuer: 'https://accounts.google.com', " + login + "}}":                         "warning http.login.roles",
		"http: {listen: ['10.77.0.11:7482'], tls: {cert: c, key: k}, certificates: [ci=operator]}":      "error http.certificates",
		"hooks: [{name: h, command: [h], before: [handoff], on: old, wait: true, limit: 2m}]":           "warning hooks[0].limit",
		"health: {prometheus: [{name: p, url: 'https://u:pw@p', query: up, below: 1}]}":                 "warning health.prometheus[0].url",
	} {
		c, found := Parse("baton.yaml", []byte(validConfig+text))
		var got []string
		for _, f := range found.WithStrictSeverity() {
			got = append(got, fmt.Sprint(f.Severity, " ", f.Key))
		}
		if c == nil || strings.Join(got, "; ") != want {
			t.Errorf("%s\nstarts: %t; got %q, want %q", text, c != nil, found, want)
		}
	}
}

func TestNotifyURLFile_ReportsUnusedTLSSettings(t *testing.T) {
	file := writeHostConfig(t, validConfig+"notify: {targets: [{name: t, kind: slack, url_file: url, tls: {ca: ca}}]}\n")
	writeTestFile(t, filepath.Join(filepath.Dir(file), "url"), "http://chat/hunter2", 0o600)
	c, _ := mustLoad(t, file)
	found := c.checkNotifyURLEncryption()
	if len(found.Errors()) != 0 || len(found.WithStrictSeverity().Errors()) != 1 || strings.Contains(found.String(), "hunter2") {
		t.Errorf("got %q", found)
	}
}

func TestInlineCredentials_AreNeverShown(t *testing.T) {
	c := mustParse(t, validConfig+`
health: {prometheus: [{name: p, url: 'https://u:hunter2@p', query: up, below: 1}]}
endpoints: [{name: e, webhook: {url: 'https://a/?token=hunter3', headers: ['Authorization: Bearer hunter4']}}]`)
	_, invalid := Parse("baton.yaml", []byte(validConfig+"health: {prometheus: [{name: p, url: 'ftp://u:hunter2@p', query: up, below: 1}]}"))
	other := mustParse(t, validConfig)
	for _, shown := range []any{c.KeyValueRows(), c.String(), Diff(other, c), Diff(c, other), other.warnOverriddenKeys(c), invalid} {
		if text := fmt.Sprint(shown); strings.Contains(text, "hunter") {
			t.Errorf("a credential is shown in %s", text)
		}
	}
	if passwords, _ := c.Passwords(); !slices.Contains(passwords.ValuesToRedact(), "hunter2") {
		t.Error("the Prometheus password is not redacted from command output")
	}
}

func TestValuesToRedact_IncludesSecretOfCloudAccessKey(t *testing.T) {
	if got := (Passwords{Endpoints: []Secret{NewSecret("ID: hunter2")}}).ValuesToRedact(); !slices.Contains(got, "hunter2") {
		t.Errorf("got %q", got)
	}
}

func TestSecretLeakCheck_ReportsSecretsSentToNewDestinations(t *testing.T) {
	c, _ := mustLoad(t, writeHostConfig(t, validConfig+`endpoints:
  - {name: hook, webhook: {url: 'https://a/', secret_file: s}}
  - {name: open, consul: {urls: ['https://a'], key: k}}
  - {name: sql, proxysql: {admins: ['10.0.0.1:6032'], user: u, password_file: p, encrypted: true}}
`))
	text, err := c.SharedSettingsText()
	if err != nil {
		t.Fatal(err)
	}
	for change, want := range map[string][]string{
		"endpoints[hook].webhook.url=https://b/":         {"endpoints[hook].webhook.url"},
		"endpoints[hook].webhook.observe.url=https://b/": {"endpoints[hook].webhook.observe.url"},
		"endpoints[sql].proxysql.encrypted=false":        {"endpoints[sql].proxysql.encrypted"},
		"nodes[db2].address=10.77.0.99":                  {"nodes[db2].address"},
		"endpoints[hook].timeout=5s":                     nil,
		"endpoints[open].consul.urls=[https://b]":        nil,
	} {
		key, value, _ := strings.Cut(change, "=")
		changed, err := SetSharedKey(text, key, value)
		if err != nil {
			t.Fatal(err)
		}
		next, found := LoadWithSettings(c.File, Shared{Text: changed})
		if next == nil {
			t.Fatal(found)
		}
		if diff := cmp.Diff(want, c.KeysSendingSecretsToNewHosts(next)); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", change, diff)
		}
		if back := next.KeysSendingSecretsToNewHosts(c); len(back) > 0 {
			t.Errorf("%s: going back to the host's file redirects %q", change, back)
		}
	}
}

func TestSecretDestinationKeys_ExistInKeyTable(t *testing.T) {
	for _, path := range destinationKeys {
		if _, ok := sharedKeyTable()["endpoints[]."+path]; !ok {
			t.Errorf("there is no key %s", path)
		}
	}
}
