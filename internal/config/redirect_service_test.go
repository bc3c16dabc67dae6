package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSecretLeakCheck_CoversServiceHealthChecks(t *testing.T) {
	c, _ := mustLoad(t, writeHostConfig(t, serviceConfig+`    - {name: plain, http: "http://127.0.0.1/"}
    - {name: login, http: "https://127.0.0.1/", tls: {cert: c.pem, key: k.pem}}
`))
	text, err := c.SharedSettingsText()
	if err != nil {
		t.Fatal(err)
	}
	for changes, want := range map[string][]string{
		"page].http=http://127.0.0.1:81/":   {"service.checks[page].http"},
		"page].host=other.example":          {"service.checks[page].host"},
		"login].http=https://127.0.0.1:81/": {"service.checks[login].http"},
		"plain].json=/a plain].equals=b":    {"service.checks[plain].http"},
		"page].equals=up":                   nil,
		"plain].http=http://127.0.0.1:81/":  nil,
	} {
		changed := text
		for change := range strings.FieldsSeq(changes) {
			key, value, _ := strings.Cut(change, "=")
			if changed, err = SetSharedKey(changed, "service.checks["+key, value); err != nil {
				t.Fatal(err)
			}
		}
		next, found := LoadWithSettings(c.File, Shared{Text: changed})
		if next == nil {
			t.Fatal(found)
		}
		if diff := cmp.Diff(want, c.KeysSendingSecretsToNewHosts(next)); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", changes, diff)
		}
	}
}
