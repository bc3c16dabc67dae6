package config

import (
	"fmt"
	"net"
	"net/mail"
	"strings"
	"time"
)

// Notify configures the notifications about problems and about changes of the primary.
type Notify struct {
	Hold    time.Duration  `key:"hold"`
	Targets []NotifyTarget `key:"targets"`
}

// NotifyTarget is one recipient of notifications.
type NotifyTarget struct {
	Name         string   `key:"name"`
	Kind         string   `key:"kind"`
	MinSeverity  string   `key:"least"`
	URL          string   `key:"url"`
	URLFile      string   `key:"url_file"`
	SecretFile   string   `key:"secret_file"`
	Server       string   `key:"server"`
	Security     string   `key:"security"`
	From         string   `key:"from"`
	To           []string `key:"to"`
	User         string   `key:"user"`
	PasswordFile string   `key:"password_file"`
	TLS          TLS      `key:"tls"`
}

// mailKind is the only kind of target that does not use HTTP.
const mailKind = "mail"

// NotifySecrets holds the contents of the secret files of one notification target.
type NotifySecrets struct{ URL, Secret, Password Secret }

func notifyKeys() []Key {
	return append([]Key{
		newKey("notify.hold", Duration).withDefault("5s").withRange("0s", "10m").
			withDoc("How long a problem must persist, or stay resolved, before a notification is sent. This suppresses conditions that appear and clear during a failover or switchover. Failovers and switchovers themselves are reported immediately."),
		newKey("notify.targets", BlockList).
			withDoc("The recipients of notifications. They are notified when a problem appears or clears on a node or in the cluster, and when a failover or switchover starts and ends (docs/operate/monitoring.md). One node sends the notifications, and no operation waits for their delivery."),
		newKey("notify.targets[].name", Text).asRequiredWithHint("give the target a name").withExample("dba-chat").asListEntryName("a", "target").
			withDoc("The target's name in the log and for `baton notify test`."),
		newChoiceKey("notify.targets[].kind", "target kind", "webhook", "slack", "dingtalk", "feishu", "wecom",
			mailKind).asRequiredWithHint("use webhook, slack, dingtalk, feishu, wecom or mail").
			withDoc("The kind of target: a webhook that receives JSON, a chat bot, or email."),
		newChoiceKey("notify.targets[].least", "severity", "notice", "warning", "critical").withDefault("notice").
			withDoc("The minimum severity that is sent to this target. The start of a failover is critical and its end is a warning. A switchover is a notice."),
		newKey("notify.targets[].url", Text).withExample("https://alerts.example.com/baton").
			withDoc("The URL of a webhook. For a chat bot, whose URL is a secret, use url_file."),
		newKey("notify.targets[].url_file", File).withExample("/etc/baton/dingtalk.url").
			withDoc("The file that contains the URL on one line, as provided by the chat service."),
		newKey("notify.targets[].secret_file", File).
			withDoc("The file that contains the signing secret for dingtalk (加签), feishu (签名校验) or a webhook (X-Baton-Signature). The other kinds of targets use no secret."),
		newKey("notify.targets[].server", Text).withExample("smtp.example.com:587").withDoc("The mail server, with its port."),
		newChoiceKey("notify.targets[].security", "mail security mode", "starttls", "implicit", "none").withDefault("starttls").
			withDoc("The encryption of the SMTP connection: starttls (usually port 587 or 25), implicit TLS (usually port 465), or none for a server on this host."),
		newKey("notify.targets[].from", Text).withExample("baton@example.com").withDoc("The sender's address."),
		newKey("notify.targets[].to", StringList).withExample("[dba@example.com]").withDoc("The email addresses of the recipients."),
		newKey("notify.targets[].user", Text).withExample("baton").withDoc("The user name for the mail server. If empty, Baton does not authenticate."),
		newKey("notify.targets[].password_file", File).withDoc("The file that contains the user's password."),
	}, tlsKeys("notify.targets[]")...)
}

func (l *loader) validateNotify() {
	for i, t := range l.cfg.Notify.Targets {
		block := listEntryPath("notify.targets", i, "")
		switch t.Kind {
		case "":
		case mailKind:
			l.validateMailTarget(block, t)
		default:
			l.validateHTTPTarget(block, t)
		}
		l.validateTLSPair(block, t.TLS)
	}
}

func (l *loader) validateHTTPTarget(block string, t NotifyTarget) {
	l.rejectKeys(block, "applies only to mail targets, and this is a "+t.Kind+" target", []string{"server", "security", "from", "to", "user", "password_file"})
	switch {
	case t.URL == "" && t.URLFile == "":
		l.reportError(block+".url_file", "is missing", "store the URL in a file that only root can read, and specify that file here")
	case t.URL != "" && t.URLFile != "":
		l.reportError(block+".url", "cannot be used together with url_file", "keep only one of them")
	case t.URL != "" && t.Kind != "webhook":
		l.reportError(block+".url", fmt.Sprintf("the URL of a %s bot is a secret, because it allows posting to the chat", t.Kind),
			"store it in a file that only root can read, and specify that file in url_file")
	case t.URL != "":
		l.applyValidator(block+".url", t.URL, urlValidator("a webhook", "https://alerts.example.com/baton"))
	}
	if t.SecretFile != "" && (t.Kind == "slack" || t.Kind == "wecom") {
		l.reportError(block+".secret_file", t.Kind+" does not support signatures", "remove this key: the URL itself is the secret")
	}
}

func isEmailAddress(text string) bool {
	a, err := mail.ParseAddress(text)
	return err == nil && a.Name == ""
}

func (l *loader) validateMailTarget(block string, t NotifyTarget) {
	l.rejectKeys(block, "does not apply to mail targets", []string{"url", "url_file", "secret_file"})
	if !isHostPort(t.Server) {
		l.reportError(block+".server", fmt.Sprintf("%q is not a valid mail server address", t.Server),
			"include the port, such as smtp.example.com:587")
	}
	if !isEmailAddress(t.From) {
		l.reportError(block+".from", fmt.Sprintf("%q is not a valid email address", t.From), "use a value such as baton@example.com")
	}
	if len(t.To) == 0 {
		l.reportError(block+".to", "is missing", "specify the recipients, such as [dba@example.com]")
	}
	for i, to := range t.To {
		if !isEmailAddress(to) {
			l.reportError(listEntryPath(block+".to", i, ""), fmt.Sprintf("%q is not a valid email address", to), "use a value such as dba@example.com")
		}
	}

	l.validateLogin(block, t.User, t.PasswordFile)
	host, _, _ := net.SplitHostPort(t.Server)
	if local := host == "localhost" || strings.HasPrefix(host, "127.") || host == "::1"; t.Security == "none" && !local {
		if t.User != "" {
			l.reportError(block+".security", "the password would be sent over the network in plain text", "set security: starttls or implicit")
		} else {
			l.reportWarning(block+".security", "mail sent to "+host+" can be read in transit",
				"set security: starttls or implicit, or use a server on this host")
		}
	}
}

// rejectKeys reports an error for each of the given keys that is set in block.
func (l *loader) rejectKeys(block, why string, keys []string) {
	for _, k := range keys {
		if l.isKeySet(block + "." + k) {
			l.reportError(block+"."+k, why, "remove it")
		}
	}
}
