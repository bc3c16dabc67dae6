package config

import (
	"os"
	"strings"
	"testing"
)

// Each case adds one target to a valid file, on line 13.
func TestValidateNotify_ReportsInvalidTargets(t *testing.T) {
	const here = "baton.yaml:13: notify.targets[0]"
	for name, tt := range map[string]struct {
		target string
		want   []string
	}{
		"valid chat target":    {"name: chat, kind: dingtalk, url_file: u, secret_file: s, least: warning", nil},
		"valid webhook target": {"name: hook, kind: webhook, url: 'https://a.example.com/x', secret_file: s", nil},
		"valid mail target":    {"name: mail, kind: mail, server: 'smtp.example.com:587', from: b@example.com, to: [a@example.com], user: u, password_file: p", nil},
		"local mail server":    {"name: mail, kind: mail, server: '127.0.0.1:25', security: none, from: b@example.com, to: [a@example.com]", nil},
		"nothing": {"least: notice", []string{
			here + ".name: is missing; give the target a name",
			here + ".kind: is missing; use webhook, slack, dingtalk, feishu, wecom or mail",
		}},
		"an unknown kind": {"name: a, kind: pager", []string{
			here + ".kind: \"pager\" is not a valid target kind; use webhook, slack, dingtalk, feishu, wecom or mail",
		}},
		"chat target with invalid values": {"name: Chat, kind: slack, url: 'https://hooks.slack.com/services/T0/B0/hunter2', secret_file: s, to: [a@example.com]", []string{
			here + ".name: \"Chat\" is not a valid name for a target; use at most 32 lower-case letters, digits and dashes",
			here + ".url: the URL of a slack bot is a secret, because it allows posting to the chat; store it in a file that only root can read, and specify that file in url_file",
			here + ".secret_file: slack does not support signatures; remove this key: the URL itself is the secret",
			here + ".to: applies only to mail targets, and this is a slack target; remove it",
		}},
		"webhook without a URL": {"name: a, kind: webhook", []string{
			here + ".url_file: is missing; store the URL in a file that only root can read, and specify that file here",
		}},
		"mail target with invalid values": {"name: a, kind: mail, server: smtp, from: 'Baton <b@example.com>', to: [dba], user: u, url: 'http://x'", []string{
			here + ".url: does not apply to mail targets; remove it",
			here + ".server: \"smtp\" is not a valid mail server address; include the port, such as smtp.example.com:587",
			here + ".from: \"Baton <b@example.com>\" is not a valid email address; use a value such as baton@example.com",
			here + ".to[0]: \"dba\" is not a valid email address; use a value such as dba@example.com",
			here + ".user: a user and a password must be set together; set both user and password_file, or neither",
		}},
		"password without encryption": {"name: a, kind: mail, server: 'smtp.example.com:25', from: b@example.com, to: [a@example.com], user: u, password_file: p, security: none", []string{
			here + ".security: the password would be sent over the network in plain text; set security: starttls or implicit",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			wantFindings(t, validConfig+"notify:\n  targets:\n    - {"+tt.target+"}\n", tt.want...)
		})
	}
}

func TestNotifySecrets_ReadsFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"url": "https://hooks.slack.com/services/T0/B0/hunter2\n",
		"odd": "hunter2\n", "secret": "hunter2\n"} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	cfg := mustParse(t, validConfig+`notify:
  targets:
    - {name: a, kind: slack, url_file: `+dir+`/url}
    - {name: b, kind: dingtalk, url_file: `+dir+`/odd, secret_file: `+dir+`/secret}
    - {name: c, kind: wecom, url_file: `+dir+`/none}
`)

	secrets, found := cfg.NotifySecrets()
	const want = "baton.yaml:14: notify.targets[1].url_file: DIR/odd does not contain a URL; write the URL from the chat service into it, on one line\nbaton.yaml:15: notify.targets[2].url_file: read DIR/none: no such file or directory; write the password into it, on one line, with mode 0600"
	if got := strings.ReplaceAll(found.String(), dir, "DIR"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if secrets[0].URL.Reveal() != "https://hooks.slack.com/services/T0/B0/hunter2" ||
		secrets[1].Secret.Reveal() != "hunter2" {
		t.Error("the secrets do not match the contents of the files")
	}
	if hidden := (Passwords{Notify: secrets}).ValuesToRedact(); len(hidden) != 3 {
		t.Errorf("got %d values to redact from hook output, want 3", len(hidden))
	}
}
